"""Files of systemd units, and their drop-ins."""

import posixpath
import re
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import (
    Duration,
    Node,
    RefusedError,
    Result,
    SecretError,
    UsageError,
    continues_dry_run,
    read_script,
    sh,
    write_own_file,
)
from nornir_stack.remote_files.user_texts import has_secret
from nornir_stack.tasks.system.settings import MIN_UPTIME
from nornir_stack.tasks.system.systemd.planned_starts import note_start
from nornir_stack.tasks.system.systemd.restart_if_stale import is_stale
from nornir_stack.tasks.system.systemd.services import (
    SETTLE_SECONDS,
    UnitState,
    check_min_uptime,
    read_unit,
    run_systemctl,
    systemctl_verbs,
    wait_for_start,
)

UNIT_FOLDER = "/etc/systemd/system"
_OWN_DROP_IN = "nornir-stack"
_VERIFY = read_script("verify_units.sh")
_UNIT = re.compile(r"\w[\w:.-]*(@[\w:.\\-]+)?\.(service|timer|path)", re.ASCII)
_DROP_IN = re.compile(r"\w[\w.-]*", re.ASCII)
_CARRY_THE_LOGIN = frozenset({"ssh", "sshd", "networking", "network", "systemd-networkd", "NetworkManager"})


@continues_dry_run
def unit(
    task: Task,
    *,
    unit: str,
    text: str = "",
    drop_in: str = "",
    start: bool = False,
    present: bool = True,
    min_uptime: Duration = MIN_UPTIME,
) -> Result[UnitState | None]:
    """Write or remove the file of a systemd unit, or a drop-in. Return the unit's state, or None if a dry run would change it.

    systemd checks the text before it is written, also in a dry run. If the unit runs with an older file, it restarts in the turn of
    its host, and must stay up. Raises RefusedError for the units of sshd and of the network, which need `apply_with_rollback`.

    Args:
        unit: A service, timer or path, such as `shop.service`.
        text: The whole file. A secret is refused, because `systemctl show` prints it for all users.
        drop_in: The name of a drop-in, such as `limits`. The unit's own file then stays as it is.
        start: Also enable and start the unit.
        present: With no, remove the drop-in. Without `drop_in`: stop and disable the unit, and remove its file.
        min_uptime: Seconds for which a service must stay up after its start.
    """
    check_min_uptime(min_uptime)
    _check_arguments(unit, text, drop_in, start=start, present=present)
    if present:
        require_no_secret(task, "text", text)
    node = Node(task)
    if unit.rpartition(".")[0] in _CARRY_THE_LOGIN:
        raise RefusedError(f"{node.name}: a change of {unit} can lock you out. Make it with apply_with_rollback.")
    path = drop_in_path(unit, drop_in.removesuffix(".conf")) if drop_in else f"{UNIT_FOLDER}/{unit}"
    text = text.removesuffix("\n") + "\n"
    with node.gate.planning():
        state = read_unit(node, unit, seconds=SETTLE_SECONDS)
        if state.name != unit:
            raise RefusedError(f"{node.name}: {unit} is an alias. Use the name {state.name}.")
        if present:
            check_unit_file(node, state, path, text)
            if start and drop_in and not state.exists and not node.dry_run:
                raise RefusedError(f"{node.name}: {unit} does not exist. Check the name, or install its package.")
            if drop_in:
                node.make_directory(path.rpartition("/")[0])
            state = load_unit(node, state, has_changed=node.write_file(path, text))
            if not state.exists and not drop_in and "[Install]" not in text:  # only in a dry run
                state = replace(state, file_state="static")
            run_with_file(node, state, path, start=start, min_uptime=min_uptime)
        elif drop_in:
            state = load_unit(node, state, has_changed=node.remove_file(path))
            run_with_file(node, state, path.rpartition("/")[0], start=start, min_uptime=min_uptime)
        else:
            remove_unit(node, state)
    if not node.gate.changes:
        return node.result(state)
    return node.result(None if node.dry_run else read_unit(node, unit))


def _check_arguments(unit: str, text: str, drop_in: str, *, start: bool, present: bool) -> None:
    if not _UNIT.fullmatch(unit):
        raise UsageError(f"unit: {unit!r} is not the full name of one service, timer or path, such as shop.service.")
    if drop_in and not _DROP_IN.fullmatch(drop_in):
        raise UsageError(f"drop_in: {drop_in!r} is not a name such as `limits`.")
    if present and not text.strip():
        raise UsageError("Set text, or remove the file with present=no.")
    if start and not (present or drop_in):
        raise UsageError("A unit that is removed cannot start. Leave out start.")


def require_no_secret(task: Task, parameter: str, text: str) -> None:
    """Raise SecretError for a secret in a unit or a job. The mode of its file does not protect it."""
    if has_secret(task, text):
        raise SecretError(
            f"{parameter} has a secret, which all users of the host could read with `systemctl show` or `ps`. Write the secret"
            " to a private file. A unit reads that with EnvironmentFile= or LoadCredential=, and a job with `. FILE`."
        )


def check_unit_file(node: Node, state: UnitState, path: str, text: str) -> None:
    """Refuse a text that systemd would not follow, and a unit that must not get a file."""
    if state.masked:
        raise RefusedError(f"{node.name}: {state.name} is masked. Run system.service unit={state.name} masked=no.")
    current = node.file_state(path)
    if current and current.link:
        raise RefusedError(f"{node.name}: {path} is a link to {current.path}. Remove the link, or write a drop-in.")
    if current and current.content == text.encode():
        return
    relative = path.removeprefix(f"{UNIT_FOLDER}/")
    name = relative.partition(".d/")[0]
    if problems := node.read(sh(_VERIFY, name, relative, stdin=text, label=f"let systemd check {name}")).text:
        raise RefusedError(f"{node.name}: systemd would not follow {path}, so it was not written. Correct it:\n{problems}")


def load_unit(node: Node, state: UnitState, *, has_changed: bool) -> UnitState:
    """Let systemd read the files of a unit, even if an earlier run ended before that. Return the new state."""
    if not (has_changed or state.needs_daemon_reload):
        return state
    node.change("systemctl", "daemon-reload", idempotent=True)
    return replace(state, needs_daemon_reload=False) if node.dry_run else read_unit(node, state.name)


def run_with_file(node: Node, state: UnitState, path: str, *, start: bool, min_uptime: float = MIN_UPTIME) -> None:
    """Restart a unit that runs and is older than a file or folder. With `start`, also enable and start it."""
    verbs = list(systemctl_verbs(state, state="started", enabled=True, masked=None)) if start else []
    if state.running and (node.would_change(path) or is_stale(node, state.name, [path])):
        verbs.append("restart")
    for verb in verbs:
        run_systemctl(node, verb, state)
    if not {"start", "restart"}.intersection(verbs):
        return
    if node.dry_run:
        note_start(node, state.name, "enabled" if "enable" in verbs else state.file_state)
    else:
        wait_for_start(node, state.name, min_uptime)


def remove_unit(node: Node, state: UnitState) -> None:
    """Stop and disable a unit, and remove its file. Without a file in /etc, the unit stays as it is."""
    path = f"{UNIT_FOLDER}/{state.name}"
    current = node.file_state(path)
    has_own_file = current is not None and not current.link
    if has_own_file:
        for verb in systemctl_verbs(state, state="stopped", enabled=False, masked=None):
            run_systemctl(node, verb, state)
        if state.active_state == "failed":  # it would stay in the list of failed units
            run_systemctl(node, "reset-failed", state)
        node.remove_file(path)
    load_unit(node, state, has_changed=has_own_file)


def write_unit_file(node: Node, name: str, text: str) -> bool:
    """Write a file below /etc/systemd/system, and let systemd read it. Return whether it changed. Nothing restarts.

    This is for the fixed texts of the library, whose tasks decide themselves when a service may restart.
    """
    has_changed = write_own_file(node, f"{UNIT_FOLDER}/{name}", text)
    if has_changed:
        node.change("systemctl", "daemon-reload", idempotent=True)
    return has_changed


def drop_in_path(unit: str, name: str = _OWN_DROP_IN) -> str:
    """Return the file of a drop-in. `unit` has its type, as in `haproxy.service`."""
    return f"{UNIT_FOLDER}/{unit}.d/{name}.conf"


def write_drop_in(node: Node, unit: str, text: str, *, name: str = _OWN_DROP_IN) -> bool:
    """Add settings to a unit, which need not exist yet. Otherwise as `write_unit_file`."""
    path = drop_in_path(unit, name)
    node.make_directory(posixpath.dirname(path), ignore_pending=True)
    return write_unit_file(node, path.removeprefix(f"{UNIT_FOLDER}/"), text)
