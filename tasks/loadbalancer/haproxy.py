"""Install HAProxy, write its configuration, and reload it. Server states and balanced connections survive a reload."""

import re
import time

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, command, has_file, observe, settings_of, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.backend_states import ending_writer_sessions, query_socket, read_socket
from nornir_stack.tasks.loadbalancer.haproxy_config import (
    CHROOT,
    CONFIG,
    STATE_FILE,
    find_port_conflicts,
    read_config_id,
    read_foreign_part,
    render_config,
)
from nornir_stack.tasks.loadbalancer.haproxy_state_file import (
    forced_states,
    parse_states,
    read_saved_states,
    save_forced_states,
)
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer
from nornir_stack.tasks.loadbalancer.single_virtual_ip import allow_nonlocal_bind, public_address, virtual_address
from nornir_stack.tasks.system.door import get_family
from nornir_stack.text import parse_pairs

TMPFILES = "/etc/tmpfiles.d/nornir-stack-haproxy.conf"
_NOT_INSTALLED = 127
_ALERT = re.compile(r"\[ALERT\]\s+\(\d+\) : (config : )?")
_RELOAD_SECONDS = 20.0


def haproxy(task: Task) -> Result[str]:
    """Install and configure HAProxy, and reload it if its configuration changed.

    HAProxy checks the new configuration before the old file is replaced, also in a dry run if HAProxy is installed. Frontends and
    backends of others stay in the file. The task also sets up the virtual IP, unless keepalived moves that between load balancers.

    Returns:
        The text of haproxy.cfg.

    Raises:
        RefusedError: HAProxy rejects the configuration, a section of others has the port of a listener, or the virtual IP is not
            usable.
    """
    node = Node(task)
    mine = settings_of(task.host, LoadBalancer)
    before = node.read_file(CONFIG) or ""
    foreign = read_foreign_part(before)
    if conflicts := find_port_conflicts(mine, foreign):
        raise RefusedError(f"{node.name}: {CONFIG}: {'; '.join(conflicts)}. Remove the section, or use another port.")
    text = render_config(task.host, task.nornir.inventory, foreign, before)
    unit = get_family(node).unit("haproxy")
    state = system.service_status(task, unit=unit).value
    if not system.packages(task, present=get_family(node).packages_of("haproxy"), no_start=True).changed and not before:
        for folder in (CONFIG.rpartition("/")[0], CHROOT):  # a cleanup may have deleted them, and left the package
            node.make_directory(folder)
    if get_family(node).name == "redhat":
        create_socket_folder(node, mine)
    info = read_socket(node, mine, "show info", ignore_pending=True)
    is_loaded = parse_pairs(info or "", ":").get("description") == read_config_id(text)
    if foreign or text != before or not is_loaded:  # otherwise HAProxy runs with this very text
        check_config(node, text)
    if mine.keepalived:
        allow_nonlocal_bind(task)
    else:
        virtual_address(task)
    public_address(task)
    states = read_socket(node, mine, "show servers state", ignore_pending=True) or read_saved_states(node)
    save_forced_states(node, keep_valid_states(states, text))
    written = write_own_file(node, CONFIG, text)
    if info is None and state.running:
        # HAProxy runs with a foreign configuration that has no socket, or a socket elsewhere.
        node.change("systemctl", "reload", unit, idempotent=True)
    elif info is not None and (written or not is_loaded):
        reload_or_restore(node, mine, unit, text, before=before)
    node.run_task(system.service, unit=unit, state="started", enabled=True)
    return node.result(text)


def install_on_new_host(task: Task) -> None:
    """Install HAProxy without starting it, if the host has no configuration for it.

    Red Hat is left out. The file of its package has a frontend, which `haproxy` would keep as one of others.
    """
    node = Node(task)
    family = get_family(node)
    if family.name == "debian" and node.file_state(CONFIG) is None:
        system.hosts_file(task)  # it may have the name of the mirror
        system.packages(task, present=family.packages_of("haproxy"), no_start=True)


def create_socket_folder(node: Node, mine: LoadBalancer) -> None:
    """Create the folder of the statistics socket, even after each reboot. Red Hat's package does not include it."""
    folder = mine.stats_socket.rpartition("/")[0]
    if not folder.startswith("/run/"):
        return
    written = write_own_file(node, TMPFILES, f"d {folder} 0755 root root -\n")
    if written or not has_file(node, folder):
        node.change("systemd-tmpfiles", "--create", TMPFILES, idempotent=True)


def check_config(node: Node, text: str) -> None:
    """Let HAProxy on the host check a configuration that is not written yet.

    Raises:
        RefusedError: HAProxy rejects the configuration. The error has HAProxy's alerts.
    """
    script = "command -v haproxy >/dev/null || exit 127; exec haproxy -c -f /dev/stdin"
    done = observe(node, sh(script, stdin=text), exit_codes=None)
    if done.exit_code == _NOT_INSTALLED and node.dry_run:
        return
    if not done.ok:
        alerts = "; ".join(parse_alerts(done.stderr + done.stdout))
        raise RefusedError(f"{node.name}: HAProxy rejects the new configuration and keeps the old one: {alerts}")


def parse_alerts(output: str) -> list[str]:
    """Return HAProxy's alerts without their prefixes. If there are none, return the whole output."""
    return [_ALERT.sub("", line).strip() for line in output.splitlines() if _ALERT.match(line)] or [output.strip()]


def keep_valid_states(states: str, text: str) -> str:
    """Remove backends that the new configuration changes from the output of `show servers state`.

    HAProxy loads addresses and ports from these states too. Old ones would undo the change.
    """
    lines = states.splitlines()
    rows = {(row["be_name"], row["srv_name"]): row for row in parse_states(states)}
    keep = set()
    for listener, name, address, check_port in _configured_backends(text):
        row = rows.get((listener, name))
        if row and address == f"{row['srv_addr']}:{row['srv_port']}" and row.get("srv_check_port", check_port) == check_port:
            keep.add((listener, name))
    return "\n".join([*lines[:2], *(line for line in lines[2:] if tuple(line.split()[1:4:2]) in keep), ""])


def _configured_backends(text: str) -> list[tuple[str, str, str, str]]:
    """Return listener, backend, address and check port from a configuration that `render_config` made."""
    found, listener, port = [], "", ""
    for words in (line.split() for line in text.splitlines()):
        if words[:1] == ["listen"]:
            listener = words[1]
        elif words[:3] == ["default-server", "check", "port"]:
            port = words[3]
        elif words[:1] == ["server"]:
            found.append((listener, words[1], words[2], port))
    return found


def reload_or_restore(node: Node, mine: LoadBalancer, unit: str, text: str, *, before: str) -> None:
    """Reload HAProxy. If it keeps the old configuration, restore the old file: with the new one, its next start would fail.

    `haproxy -c` does not find all errors, such as a port that another program uses.
    """

    def reload() -> None:
        with ending_writer_sessions(node, mine):
            _reload(node, mine, unit, text)

    try:
        node.gate.change(f"reload {unit} and keep server states", reload, idempotent=True)
    except RefusedError:
        if before:
            node.write_file(CONFIG, before)
        raise


def _reload(node: Node, mine: LoadBalancer, unit: str, text: str) -> None:
    def read_info() -> dict[str, str]:
        return parse_pairs(query_socket(node, mine, "show info") or "", ":")

    old_pid = read_info().get("Pid")
    states = keep_valid_states(query_socket(node, mine, "show servers state") or "", text)
    if states:
        _write_states(node, states)
    try:
        node.connection.run(command("systemctl", "reload", "--", unit), timeout=_RELOAD_SECONDS).check()
        end = time.monotonic() + _RELOAD_SECONDS
        while time.monotonic() < end:
            info = read_info()
            if info.get("description") == read_config_id(text) and info.get("Pid") != old_pid:
                return
            time.sleep(0.1)
    finally:
        if states:
            _write_states(node, forced_states(states))
    log = node.connection.run(command("journalctl", "--no-pager", "-q", "-o", "cat", "-n", "20", "-u", unit), timeout=30)
    alerts = "; ".join(parse_alerts(log.text))
    raise RefusedError(f"{node.name}: {unit} still runs with the old configuration after a reload. Its log: {alerts}")


def _write_states(node: Node, states: str) -> None:
    node.connection.run(sh('cat >"$1.new" && mv -f "$1.new" "$1"', STATE_FILE, stdin=states), timeout=30).check()
