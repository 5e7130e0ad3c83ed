"""Edit prometheus.yml, and list the targets of the inventory. No host is contacted."""

import json
import re
from collections.abc import Callable, Mapping
from typing import Any

from nornir.core.inventory import Host, Inventory
from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from nornir_stack import RefusedError, settings_of, shell_hosts
from nornir_stack.tasks.galera.door import Galera
from nornir_stack.tasks.monitoring.exporters import exporter_ports
from nornir_stack.tasks.monitoring.server.https import CA_FILE
from nornir_stack.tasks.monitoring.server.login import PASSWORD_FILE, USER
from nornir_stack.tasks.monitoring.settings import ALERTMANAGER_PORT, FOLDER, MONITORING, PROMETHEUS_PORT
from nornir_stack.tasks.vm.door import address_for_clients
from nornir_stack.text import url_host

TARGETS_FILE = f"{FOLDER}/targets.json"
JOB = "nornir-stack"
_RULES = f"{FOLDER}/*.rules.yml"
_MARK = "# added by nornir_stack (monitoring.deploy)"
# What we add to lists of prometheus.yml, as data and as text.
_ENTRIES: Mapping[str, tuple[Any, tuple[str, ...]]] = {
    "rule_files": (_RULES, (f"- {_RULES} {_MARK}",)),
    "scrape_configs": (
        {"job_name": JOB, "file_sd_configs": [{"files": [TARGETS_FILE]}]},
        (f"- job_name: {JOB} {_MARK}", "  file_sd_configs:", f"  - files: [{TARGETS_FILE}]"),
    ),
}
_ALERTING = ("alertmanagers:", "- static_configs:", f"  - targets: ['localhost:{ALERTMANAGER_PORT}']")
_LOGIN = {"username": USER, "password_file": PASSWORD_FILE}
_LOGIN_LINE = f"basic_auth: {{username: {USER}, password_file: {PASSWORD_FILE}}} {_MARK}"
_HTTPS = {"scheme": "https", "tls_config": {"ca_file": CA_FILE}}
_HTTPS_LINES = (f"scheme: https {_MARK}", f"tls_config: {{ca_file: {CA_FILE}}} {_MARK}")
_LOCAL_TARGET = re.compile(rf"(localhost|127\.0\.0\.1|\[::1\]):({PROMETHEUS_PORT}|{ALERTMANAGER_PORT})")
_USUAL_JOBS = frozenset({JOB, "prometheus", "node"})  # ours, and those of Debian's file


def add_entries(text: str, *, path: str) -> str:
    """Let a configuration of Prometheus read our rules and targets. Everything else stays, with its comments.

    Args:
        text: The content of prometheus.yml, also one that others wrote.
        path: Its path, for errors.

    Raises:
        RefusedError: The file is not valid, or has a form to which lines cannot be added. The error has the lines.
    """
    for key, (entry, lines) in _ENTRIES.items():
        before = _parse(text, path)
        if _has_entry(before, key):
            continue
        text = _insert(text, key, lines)
        if _parse(text, path, added=lines) != {**before, key: [entry, *(before.get(key) or [])]}:
            raise RefusedError(_by_hand(path, key, lines))
    return text


def add_alertmanager(text: str, *, path: str) -> str:
    """Let a configuration of Prometheus send its alerts to the Alertmanager of its host.

    Raises:
        RefusedError: It sends them only elsewhere. The error has the lines to add.
    """
    data = _parse(text, path)
    if "alerting" not in data:
        return f"{text.rstrip()}\n\nalerting: {_MARK}\n{_indent(_ALERTING, 2)}"
    if not any(map(_is_local, _list_alertmanagers(data))):
        problem = f"{path}: the receivers of the inventory would get no alerts. Add this entry to 'alertmanagers':"
        raise RefusedError("\n".join([problem, *_ALERTING[1:]]))
    return text


def add_logins(text: str, *, path: str) -> str:
    """Let Prometheus log in wherever it calls itself, or the Alertmanager of its host.

    Raises:
        RefusedError: An entry has a form to which a line cannot be added. The error has the line.
    """
    where = f"the ports {PROMETHEUS_PORT} and {ALERTMANAGER_PORT}"
    return _extend(text, _list_callers, {"basic_auth": _LOGIN}, (_LOGIN_LINE,), path=path, where=where)


def set_https(text: str, *, path: str, is_on: bool) -> str:
    """Let Prometheus use HTTPS wherever it calls itself, or remove our lines for that.

    Raises:
        RefusedError: An entry has a form to which the lines cannot be added, or it also reads Alertmanager.
    """
    if not is_on:
        return "".join(line for line in text.splitlines(keepends=True) if line.strip() not in _HTTPS_LINES)
    for job in _list_plain_jobs(_parse(text, path)):
        if ALERTMANAGER_PORT in _list_ports(job):
            raise RefusedError(
                f"{path}: Prometheus gets HTTPS, and Alertmanager does not. Split the job '{job.get('job_name')}'."
            )
    return _extend(text, _list_plain_jobs, _HTTPS, _HTTPS_LINES, path=path, where=f"the port {PROMETHEUS_PORT}")


def _extend(
    text: str,
    select: Callable[[Mapping[str, Any]], list[Any]],
    values: Mapping[str, Any],
    added: tuple[str, ...],
    *,
    path: str,
    where: str,
) -> str:
    """Add lines at the end of the selected entries. `values` is what these lines mean."""
    expected = _parse(text, path)
    for entry in select(expected):
        entry.update(values)
    lines = text.splitlines()
    places = [(entry.lc.line, entry.lc.col) for entry in select(YAML(pure=True).load(text) or {})]
    for start, column in sorted(places, reverse=True):
        end = _find_end(lines, start, column)
        lines[end:end] = _indent(added, column).splitlines()
    new = _indent(tuple(lines), 0) if places else text
    if _parse(new, path, added=added) != expected:
        problem = f"{path} has an unusual form, so nothing was changed. Set this in each entry for {where} of localhost:"
        raise RefusedError("\n".join([problem, *added]))
    return new


def list_other_jobs(text: str, *, path: str) -> list[str]:
    """List the jobs that others have added to a configuration."""
    names = [str(job.get("job_name")) for job in _parse(text, path).get("scrape_configs") or []]
    return [name for name in names if name not in _USUAL_JOBS]


def _list_alertmanagers(data: Mapping[str, Any]) -> list[Any]:
    return list((data.get("alerting") or {}).get("alertmanagers") or [])


def _list_callers(data: Mapping[str, Any]) -> list[Any]:
    entries = [*(data.get("scrape_configs") or []), *_list_alertmanagers(data)]
    return [entry for entry in entries if _is_local(entry) and "basic_auth" not in entry and "authorization" not in entry]


def _list_plain_jobs(data: Mapping[str, Any]) -> list[Any]:
    """List the jobs in which Prometheus reads itself without HTTPS."""
    local = [job for job in data.get("scrape_configs") or [] if _is_local(job)]
    return [job for job in local if PROMETHEUS_PORT in _list_ports(job) and job.get("scheme") != "https"]


def _list_ports(entry: Mapping[str, Any]) -> list[int]:
    return [int(target.rpartition(":")[2]) for target in _list_static_targets(entry)]


def _list_static_targets(entry: Mapping[str, Any]) -> list[str]:
    return [str(target) for group in entry.get("static_configs") or [] for target in group.get("targets") or []]


def _is_local(entry: Mapping[str, Any]) -> bool:
    """Tell whether all targets of an entry are our two programs. No other target may get the password."""
    targets = _list_static_targets(entry)
    has_others = any(key.endswith("_sd_configs") or key == "relabel_configs" for key in entry)
    return bool(targets) and not has_others and all(_LOCAL_TARGET.fullmatch(target) for target in targets)


def _find_end(lines: list[str], start: int, column: int) -> int:
    """Return the index after the last line of the mapping that starts at a line and a column."""
    end = start + 1
    for index in range(start + 1, len(lines)):
        content = lines[index].lstrip()
        if not content or content.startswith("#"):
            continue
        if len(lines[index]) - len(content) < column:
            break
        end = index + 1
    return end


def _parse(text: str, path: str, *, added: tuple[str, ...] = ()) -> dict[str, Any]:
    try:
        data = YAML(typ="safe", pure=True).load(text) or {}
    except YAMLError as error:
        if added:
            return {}
        raise RefusedError(f"{path} is not valid YAML. Correct the file: {error}") from None
    if not isinstance(data, dict):
        raise RefusedError(f"{path} is not a configuration of Prometheus. Correct the file.")
    return data


def _has_entry(data: Mapping[str, Any], key: str) -> bool:
    entries = data.get(key) or []
    return any(entry == _RULES or (isinstance(entry, dict) and entry.get("job_name") == JOB) for entry in entries)


def _insert(text: str, key: str, lines: tuple[str, ...]) -> str:
    """Add an item at the begin of a list, with the indentation of the list."""
    head = re.search(rf"^{key}:[ \t]*(#.*)?$", text, re.MULTILINE)
    if head is None:
        return f"{text.rstrip()}\n\n{key}:\n{_indent(lines, 2)}" if text.strip() else f"{key}:\n{_indent(lines, 2)}"
    rest = text[head.end() :].removeprefix("\n")
    first = re.match(r"(?:[ \t]*(?:#.*)?\n)*( *)-", rest)
    return f"{text[: head.end()]}\n{_indent(lines, len(first[1]) if first else 2)}{rest}"


def _indent(lines: tuple[str, ...], width: int) -> str:
    return "".join(f"{' ' * width}{line}\n" for line in lines)


def _by_hand(path: str, key: str, lines: tuple[str, ...]) -> str:
    return f"{path}: the form of '{key}' is unusual, so nothing was changed. Add this entry to '{key}':\n" + "\n".join(lines)


def list_targets(inventory: Inventory) -> dict[str, dict[str, str]]:
    """Return what Prometheus asks: the labels of each exporter by its address. Hosts that the inventory skips are left out."""
    return {
        f"{url_host(address_for_clients(inventory, host, MONITORING))}:{port}": {
            "host": host.name,
            "exporter": exporter,
            **_cluster(host, exporter),
        }
        for host in inventory.hosts.values()
        if shell_hosts.matches(host) and not host.get("skip")
        for exporter, port in exporter_ports(host).items()
    }


def render_targets(targets: Mapping[str, Mapping[str, str]]) -> str:
    """Return the file with all targets, in the format of `file_sd_configs`."""
    return json.dumps([{"targets": [address], "labels": labels} for address, labels in targets.items()], indent=2) + "\n"


def _cluster(host: Host, exporter: str) -> dict[str, str]:
    return {"cluster": settings_of(host, Galera).cluster_name} if exporter == "mysqld" else {}
