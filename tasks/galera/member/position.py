"""Read a member's position from its data (`--wsrep-recover`), and roll back prepared XA transactions."""

import re

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, read_script, sh
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member, remember_position
from nornir_stack.tasks.galera.member.server_unit import NO_PROGRESS, run_while_progressing
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import UNDEFINED, ZERO_UUID, Member, Position, with_recovered_position

_WSREP_RECOVER = read_script("wsrep_recover.sh")
UNREADABLE = f"WSREP: Recovered position: {ZERO_UUID}:-1"
_SHOWN_CHARACTERS = 600


def recover_position(task: Task) -> Result[Position]:
    """Read the position from the member's data with `--wsrep-recover`. This replays InnoDB's log, so it is a change.

    Later reads in the same run include the position (`Member.recovered_position`).
    """
    node = Node(task)
    now = read_member(node)
    if now.running:
        raise RefusedError(f"{describe_state(node.name, now)}. --wsrep-recover needs a stopped server.")
    if now.state_unsafe and now.recovered_position is None:
        return node.result(_recover_unsafe(node, now).recovered_position or UNDEFINED)
    if not now.needs_wsrep_recover:
        return node.result(now.position)
    return node.result(run_wsrep_recover(node, now).position)


def _recover_unsafe(node: Node, now: Member) -> Member:
    """Read the position of data that Galera marked as unsafe. If there is none, remember that."""
    try:
        return run_wsrep_recover(node, now)
    except RefusedError:
        remember_position(node, now, UNREADABLE)
        return with_recovered_position(now, UNREADABLE)


def run_wsrep_recover(node: Node, now: Member) -> Member:
    """Run `--wsrep-recover` and return the member with its position.

    Raises:
        RefusedError: The output has no position.
    """
    invalidate_seqno(node, now)
    arguments = get_member_settings(node)[0].vendor.recover_arguments
    recover = sh(_WSREP_RECOVER, *arguments, label="mariadbd --wsrep-recover")
    printed = run_while_progressing(node, recover, idempotent=True, check=False)
    if printed.exit_code == NO_PROGRESS:  # this says nothing about the data
        printed.check()
    try:
        known = with_recovered_position(now, printed.stdout)
    except ValueError:
        output = f"{printed.stdout}\n{printed.stderr}".strip()[-_SHOWN_CHARACTERS:]
        raise RefusedError(f"{node.name}: --wsrep-recover found no position. Its output ends with: {output}") from None
    remember_position(node, now, printed.stdout)
    return known


def invalidate_seqno(node: Node, now: Member) -> None:
    """Set an outdated seqno in grastate.dat to -1, as a crash leaves it. Do this before gvwstate.dat is removed.

    `Member.position` explains when the seqno is outdated. Galera would start from it, whatever was recovered
    (galera/src/replicator_smm.cpp), and apply write sets again that the data already have.
    """
    if now.gvwstate and now.grastate and now.grastate.position.is_known:
        path = now.files.grastate
        node.edit_lines(path, lambda lines: [re.sub(r"^(seqno:\s*)\d+", r"\g<1>-1", line) for line in lines])


def rollback_prepared_xa(task: Task) -> Result[int]:
    """Roll back the prepared XA transactions of the running server. Return their number.

    They are from a time when the server ran without Galera, which refuses XA START (ERROR 1235), so no other member has them. They
    survive restarts with their row locks, which block an applier forever. tc-heuristic-recover only handles the server's own
    transactions (measured).
    """
    node = Node(task)
    sql = MySqlClient(node)
    query = get_member_settings(node)[0].vendor.xa_query
    found = [str(row["data"]) for row in sql.read(query)] if query else []
    for xid in found:
        sql.change(f"XA ROLLBACK {xid}", idempotent=True)
    return node.result(len(found))
