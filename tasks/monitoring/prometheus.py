"""Install Prometheus with alert rules, let it read the exporters of all hosts, and check that it does."""

import json
import re
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import (
    Node,
    RefusedError,
    Result,
    Survey,
    command,
    find_text,
    has_file,
    observe,
    read_script,
    read_text,
    settings_of,
    sh,
    write_own_file,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.monitoring.exporters import Program, exporter_ports, render_unit
from nornir_stack.tasks.monitoring.server.alert_limits import list_limits, render_rules
from nornir_stack.tasks.monitoring.server.https import CA_FILE, HTTPS_CONFIG, write_https
from nornir_stack.tasks.monitoring.server.login import PASSWORD_FILE, USER, WEB_FLAG, write_login
from nornir_stack.tasks.monitoring.server.prometheus_api import read_metric, read_page
from nornir_stack.tasks.monitoring.server.prometheus_config import (
    JOB,
    TARGETS_FILE,
    add_alertmanager,
    add_entries,
    add_logins,
    list_other_jobs,
    list_targets,
    render_targets,
    set_https,
)
from nornir_stack.tasks.monitoring.settings import FOLDER, MONITORING, PROMETHEUS_PORT, Monitoring
from nornir_stack.tasks.system.door import check_restart, drop_in_path, write_drop_in
from nornir_stack.text import format_endpoint

UNIT = "prometheus.service"
CONFIG = "/etc/prometheus/prometheus.yml"
RULES = sorted(Path(__file__).with_name("rules").glob("*.yml"))
DASHBOARDS = sorted(Path(__file__).with_name("dashboards").glob("*.json"))
_FLAG = "--config.file"
_ARGUMENTS = read_script("server/unit_arguments.sh")
_NOT_INSTALLED = 127
_OWN_LOGIN = f"{WEB_FLAG}={HTTPS_CONFIG}"
_LINK_FLAG = "--web.external-url"
_DROP_IN = "nornir-stack-login"
_DEBIAN_START = "argv[]=/usr/bin/prometheus $ARGS ;"  # as systemctl shows it


def prometheus(task: Task) -> Result[str]:
    """Install Prometheus, with HTTPS, a login and alert rules for all hosts. Return the path of its configuration.

    If others set up Prometheus, its configuration stays, and gets one entry for rules and one for targets.

    Raises:
        RefusedError: Another program has the port, Prometheus rejects the new configuration, or a login could lock out others.
    """
    node = Node(task)
    is_running = system.service_status(task, unit=UNIT).value.running
    if not is_running and node.read("ss", "-Hltn", f"sport = :{PROMETHEUS_PORT}").text:
        raise RefusedError(
            f"{node.name}: a program that is not {UNIT} listens on port {PROMETHEUS_PORT}. If it is Prometheus in a container, "
            "choose another host for the role 'monitoring'."
        )
    arguments = node.read(sh(_ARGUMENTS, UNIT, label="read the arguments of Prometheus")).lines
    config = find_config(arguments)
    node.make_directory(f"{FOLDER}/dashboards")
    system.packages(task, present=["prometheus"], no_start=True)
    text = _edit_config(node, config)
    has_login = _wants_login(node, arguments, list_other_jobs(text, path=config))
    text = set_https(text, path=f"{node.name}: {config}", is_on=has_login)
    _check_config(node, text)
    login = write_login(node)
    if has_login:
        write_https(node, login)
    write_own_file(node, TARGETS_FILE, render_targets(list_targets(task.nornir.inventory)))
    for path in DASHBOARDS:
        write_own_file(node, f"{FOLDER}/dashboards/{path.name}", path.read_text())
    limits = list_limits(task.nornir.inventory)
    files = {f"{FOLDER}/{path.name}": render_rules(path.read_text(), limits) for path in RULES} | {config: text}
    written = [write_own_file(node, path, content) for path, content in files.items()]
    _write_login_flag(node, has_login=has_login)
    if is_running and has_login != (_OWN_LOGIN in arguments):
        node.change("systemctl", "daemon-reload", idempotent=True)
        node.change("systemctl", "try-restart", UNIT, idempotent=True)
        check_restart(node, UNIT)
    elif is_running and (any(written) or _is_stale(node, tuple(files))):
        node.run_task(system.reload_service, unit=UNIT)
    if not has_login:
        node.remove_file(HTTPS_CONFIG)  # only now, because Prometheus has read it for each request
    node.run_task(system.service, unit=UNIT, state="started", enabled=True)
    return node.result(config)


def _edit_config(node: Node, config: str) -> str:
    mine, place = settings_of(node.host, Monitoring), f"{node.name}: {config}"
    text = add_entries(read_text(node, config), path=place)
    if mine.email or mine.webhook:
        text = add_alertmanager(text, path=place)
    return add_logins(text, path=place)


def _wants_login(node: Node, arguments: Sequence[str], other_jobs: Sequence[str]) -> bool:
    """Decide whether Prometheus gets our login. One that has a web configuration of others keeps that."""
    declared = settings_of(node.host, Monitoring).login
    if declared is False:
        return False
    if _OWN_LOGIN in arguments or has_file(node, drop_in_path(UNIT, _DROP_IN)):
        return True
    if any(word.startswith(WEB_FLAG) for word in arguments):
        return False
    if other_jobs and declared is None:
        raise RefusedError(
            f"{node.name}: Prometheus also has the job '{other_jobs[0]}', so a login could lock out its readers, such as Grafana."
            f" Set 'monitoring: {{login: true}}', and give them the user {USER} with the password in {PASSWORD_FILE}."
            f" Its URL then begins with https, and its CA is {CA_FILE}. To leave it open, set 'login: false'."
        )
    if arguments and _DEBIAN_START not in observe(node, "systemctl", "show", "-p", "ExecStart", UNIT).text:
        raise RefusedError(
            f"{node.name}: cannot enable the login of Prometheus, because {UNIT} has a custom ExecStart. Remove that, and put"
            " your arguments in /etc/default/prometheus. To run Prometheus without a login, set 'monitoring: {login: false}'."
        )
    return True


def _list_link_flags(node: Node) -> list[str]:
    """Let the links in alerts use HTTPS. Prometheus refuses a repeated flag, so an address of the operator wins."""
    if re.search(f"^[^#]*{_LINK_FLAG}", find_text(node, "/etc/default/prometheus") or "", re.MULTILINE):
        return []
    return [f"{_LINK_FLAG}=https://{format_endpoint(node.host.hostname or node.name, PROMETHEUS_PORT)}/"]


def _write_login_flag(node: Node, *, has_login: bool) -> None:
    if has_login:
        program = Program("prometheus", PROMETHEUS_PORT, " ".join([_OWN_LOGIN, *_list_link_flags(node)]))
        write_drop_in(node, UNIT, render_unit(program, clients=()), name=_DROP_IN)
    elif node.remove_file(drop_in_path(UNIT, _DROP_IN)):
        node.change("systemctl", "daemon-reload", idempotent=True)


def find_config(arguments: Sequence[str]) -> str:
    """Return the configuration file that a running Prometheus reads, by its arguments. Without arguments, return that of Debian."""
    for word, following in pairwise([*arguments, ""]):
        if word.startswith(f"{_FLAG}="):
            return word.partition("=")[2]
        if word == _FLAG:
            return following
    return CONFIG


def _check_config(node: Node, text: str) -> None:
    """Let promtool check a configuration that is not written yet."""
    check = command("promtool", "check", "config", "--syntax-only", "/dev/stdin", stdin=text)
    done = observe(node, check, exit_codes=None)
    if not done.ok and not (node.dry_run and done.exit_code == _NOT_INSTALLED):
        raise RefusedError(f"{node.name}: Prometheus rejects the new configuration and keeps the old one: {done.summary}")


def _is_stale(node: Node, files: Sequence[str]) -> bool:
    """Return whether a file is newer than the last reload, because an earlier run was interrupted in between."""
    loaded = read_metric(
        read_page(node, PROMETHEUS_PORT, "/metrics") or "", "prometheus_config_last_reload_success_timestamp_seconds"
    )
    newer = ("find", *files, "-maxdepth", "0", "-newermt", f"@{loaded or 0.0:.3f}")
    return bool(observe(node, *newer).text)


def target_status(task: Task) -> Result[dict[str, str]]:
    """Show which exporters Prometheus reads: `up`, or the reason why not."""
    node = Node(task)
    page = read_page(node, PROMETHEUS_PORT, "/api/v1/targets?state=active")
    return node.result(describe_targets(page, list_targets(task.nornir.inventory)))


def describe_targets(page: str | None, expected: dict[str, dict[str, str]]) -> dict[str, str]:
    """Return the state of each expected target, such as `db1 mysqld`, from Prometheus' list of targets."""
    if page is None:
        return {"prometheus": f"does not answer on port {PROMETHEUS_PORT}"}
    active = [target for target in json.loads(page)["data"]["activeTargets"] if target["scrapePool"] == JOB]
    states = {
        target["discoveredLabels"]["__address__"]: "up" if target["health"] == "up" else target["lastError"] or "not asked yet"
        for target in active
    }
    return {
        f"{labels['host']} {labels['exporter']}": states.get(address, "Prometheus does not know this target yet")
        for address, labels in expected.items()
    }


def target_problems(survey: Survey[dict[str, str]]) -> list[str]:
    """List the exporters that Prometheus cannot read."""
    return survey.missing_problems() + [
        f"{host}: {target}: {state}." for host, states in survey.items() for target, state in states.items() if state != "up"
    ]


def monitoring_ports(inventory: Inventory, host: Host) -> set[int]:
    """Return the ports at which the exporters and Prometheus listen on a host."""
    ports = set(exporter_ports(host).values()) if MONITORING.resolve(inventory) else set()
    return {*ports, PROMETHEUS_PORT} if MONITORING.matches(host) else ports
