"""Tasks that save, archive and discard the files of a member's data directory."""

import re

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, RefusedError, Result, read_script, refuse, sh
from nornir_stack.tasks.galera.member.observe import (
    forget_position,
    get_member_settings,
    read_member,
    require_position,
)
from nornir_stack.tasks.galera.member.position import invalidate_seqno
from nornir_stack.tasks.galera.member.server_unit import run_while_progressing
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member, Position

SAVED_STATES = "/var/lib/nornir-stack/galera-states"
_SAVE_STATE = read_script("save_state.sh")
STOP_AND_DISCARD = read_script("stop_and_discard.sh")
ARCHIVE_DATADIR = read_script("archive_datadir.sh")


def save_state(task: Task) -> Result[str]:
    """Copy grastate.dat, gvwstate.dat, the wsrep status and the end of the journal to a new folder. Return the folder.

    This does not copy the data.
    """
    node = Node(task)
    _, product = get_member_settings(node)
    now = read_member(node)
    status = _read_wsrep_status(node) if now.wsrep else "no server answered\n"
    save = sh(
        _SAVE_STATE, SAVED_STATES, now.files.state_folder, product.unit, label=f"save the member's state in {SAVED_STATES}"
    )
    made = node.change(save, stdin=status, diff=f"+{SAVED_STATES}/<now>/", idempotent=True)
    return node.result(lambda: made.text)


def _read_wsrep_status(node: Node) -> str:
    try:
        pairs = MySqlClient(node).pairs("SHOW GLOBAL STATUS LIKE 'wsrep%'")
    except DatabaseError as error:
        return f"{error}\n"
    return "".join(f"{name}\t{value}\n" for name, value in pairs.items())


def _require_down(node: Node, now: Member) -> None:
    if now.running:
        raise RefusedError(f"{describe_state(node.name, now)}. Its files can only be changed while the server is down.")


def set_safe_to_bootstrap(node: Node, now: Member, *, safe: bool) -> None:
    """Set `safe_to_bootstrap` in grastate.dat. Galera refuses to bootstrap a member with 0."""
    if now.grastate is None or now.grastate.empty or now.grastate.safe_to_bootstrap is safe:
        return
    path = now.files.grastate
    node.edit_lines(path, lambda lines: [re.sub(r"^(safe_to_bootstrap:\s*)\d+", rf"\g<1>{safe:d}", line) for line in lines])


def clear_safe_to_bootstrap(task: Task) -> None:
    """Set `safe_to_bootstrap: 0`, so that only the planned member can be bootstrapped."""
    node = Node(task)
    now = read_member(node)
    _require_down(node, now)
    set_safe_to_bootstrap(node, now, safe=False)


def clear_bootstrap_leftovers(task: Task) -> None:
    """Remove what would make the next start bootstrap a second cluster: variables of systemd's environment, and files."""
    node = Node(task)
    now = read_member(node)
    refuse(manual_cleanup_problems(node.name, now))
    for leftover in now.bootstrap_leftovers:
        if leftover.file:
            node.remove_file(leftover.file)
        else:
            node.change("systemctl", "unset-environment", leftover.variable, idempotent=True)


def manual_cleanup_problems(name: str, member: Member) -> list[str]:
    """List the leftovers of a bootstrap that are in configuration files, which an operator must edit."""
    return [
        f"{name}: {leftover}. The next start would bootstrap a second cluster. Remove the option from the server's"
        " configuration (grep -rn wsrep /etc/my.cnf* /etc/mysql)."
        for leftover in member.bootstrap_leftovers
        if not (leftover.file or leftover.variable)
    ]


def set_aside_gvwstate(task: Task) -> None:
    """Rename gvwstate.dat. A broken file prevents the start, and a good one restores an old view."""
    node = Node(task)
    now = read_member(node)
    _require_down(node, now)
    if now.gvwstate is not None:
        invalidate_seqno(node, now)
        path = now.files.gvwstate
        node.change("mv", "--", path, f"{path}.set-aside", diff=f"--- {path}\n+++ {path}.set-aside\n")


def archive_grastate(node: Node, now: Member, *, lost: str = "") -> None:
    """Rename grastate.dat, so that this member takes an SST. `lost` describes what the SST erases."""
    path = now.files.grastate
    diff = (f"-{lost}\n" if lost else "") + f"--- {path}\n+++ {path}.given-up\n"
    node.change(
        "mv", "--", path, f"{path}.given-up", description=f"force an SST, which erases {lost}" if lost else "", diff=diff
    )


def discard_state(task: Task, *, seen: Position, keep: bool = False) -> Result[None]:
    """Make a member that is down take an SST, because the operator gave up its data.

    Args:
        seen: The planned position. The task refuses if it has changed.
        keep: Archive the whole data directory, not only grastate.dat.
    """
    node = Node(task)
    now = read_member(node)
    _require_down(node, now)
    require_position(node, now.position, seen)
    if keep and (now.has_data or now.grastate is not None):
        archive_datadir(node)
    elif now.grastate is not None:
        archive_grastate(node, now)
    forget_position(node)
    return node.result()


def stop_and_discard(task: Task, *, seen: Position, keep: bool = False) -> Result[None]:
    """Stop a member and make it take an SST, because the operator gave up its data. Both happen in one step.

    After an interruption between two steps the member would look like one that only fell behind. Refuse if the cluster UUID has
    changed since the plan was made. The arguments are those of `discard_state`.
    """
    node = Node(task)
    now = read_member(node)
    if not now.running:
        return discard_state(task, seen=now.position, keep=keep)
    if now.position.uuid != seen.uuid:
        require_position(node, now.position, seen)
    _, product = get_member_settings(node)
    diff = f"-{node.name} in service\n-{seen}\n"
    if keep:
        archive_datadir(node, *product.units, diff=diff)
        return node.result()
    label = f"stop {product.unit} and discard its state file"
    run_while_progressing(node, sh(STOP_AND_DISCARD, now.files.grastate, *product.units, label=label), diff=diff)
    return node.result()


def archive_datadir(node: Node, *units: str, diff: str = "") -> None:
    """Stop `units` and rename the data directory."""
    datadir = get_member_settings(node)[0].datadir
    label = f"{f'stop {units[0]} and ' if units else ''}archive {datadir}"
    diff += f"--- {datadir}\n+++ {datadir}.given-up-<now>\n"
    run_while_progressing(node, sh(ARCHIVE_DATADIR, datadir, *units, label=label), diff=diff)
