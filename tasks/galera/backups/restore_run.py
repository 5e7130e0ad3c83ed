"""Run a restore on the members: prepare the data next to the data directory, then replace that."""

from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, find_text, observe, read_script, sh, write_own_file
from nornir_stack.tasks.galera.backups.fetch import remove_staging, staging_folder
from nornir_stack.tasks.galera.backups.merge_binlogs import merge_tracks
from nornir_stack.tasks.galera.backups.replay import (
    Progress,
    plan_to_target,
    prepare_backups,
    prepare_to_target,
    read_tracks,
    replay_and_save,
)
from nornir_stack.tasks.galera.backups.replay_plan import Replay, end_with_commit, plan_replay
from nornir_stack.tasks.galera.backups.restore_markers import PLACED, STAGED, UNFINISHED_RESTORE, RestoreMarker, parse_marker
from nornir_stack.tasks.galera.backups.restore_plan import RestorePlan
from nornir_stack.tasks.galera.member.datadir import SAVED_STATES
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import find_datadir, get_member_settings, read_member
from nornir_stack.tasks.galera.member.server_unit import stop_service
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member

_SWAP = read_script("swap_datadir.sh")
_IN_PROGRESS = "restore_in_progress"  # in the data directory, so that it goes if an SST replaces the restored data
# An undefined UUID. If the operator does not continue the restore, this member takes an SST and is never bootstrapped.
_GRASTATE = """# GALERA saved state
version: 2.1
uuid:    00000000-0000-0000-0000-000000000000
seqno:   -1
safe_to_bootstrap: 0
"""


def prepare_data(task: Task, *, plan: RestorePlan) -> None:
    """Verify the backups, apply the increments, and replay the binary logs, all in the staging folder.

    Raises:
        RefusedError: The binary logs do not lead to the target.
    """
    node = Node(task)
    _mark_staged(node, plan, prepare_to_target(node, plan.recovery))


def prepare_while_serving(task: Task, *, plan: RestorePlan) -> None:
    """Prepare the data up to a recent commit of the running cluster. `catch_up` adds the rest.

    Raises:
        RefusedError: The binary logs do not lead there, or may lack a commit that the cluster has.
    """
    node = Node(task)
    recovery, backup = plan.recovery, plan.backup
    tracks = read_tracks(node, recovery)
    replay, complete = Replay((), backup.seqno), []
    if tracks:
        history = merge_tracks(tracks, backup.seqno, backup.seqno)
        if doubt := plan_replay(history, recovery.target, uuid=backup.uuid, goal=recovery.goal).doubt:
            raise RefusedError(f"{doubt} The cluster still has all rows, so run galera.backup, and then this command again.")
        replay, complete = end_with_commit(history, recovery.goal), history.complete
    prepare_backups(node, recovery.backups)
    replay_and_save(node, recovery, replay, complete)


def catch_up(task: Task, *, plan: RestorePlan, position: int) -> None:
    """Replay what the members have committed after a position, before they stopped."""
    node = Node(task)
    replay = plan_to_target(plan.recovery, read_tracks(node, plan.recovery), position)
    _mark_staged(node, plan, replay_and_save(node, plan.recovery, replay))


def _mark_staged(node: Node, plan: RestorePlan, progress: Progress) -> None:
    """Mark the data in the staging folder as ready to replace that of the member."""
    stage = staging_folder(node)
    events = "" if node.dry_run else node.read_file(f"{stage}/events.txt") or ""
    node.write_file(f"{stage}/data/grastate.dat", _GRASTATE, mode="0660", owner="mysql:mysql")
    node.write_file(f"{stage}/data/{_IN_PROGRESS}", "", mode="0660", owner="mysql:mysql")
    now = observe(node, "date", "-u", "+%Y%m%dT%H%M%SZ").text
    marker = RestoreMarker(
        plan.backup.label,
        str(plan.recovery.target),
        plan.former_uuids,
        old_data=f"{find_datadir(node)}.before-{now}",
        reached=progress.reached,
        log_ends=plan.log_ends,
        events=tuple(events.split()),
        warnings=tuple(progress.warnings),
    )
    node.write_file(f"{stage}/{STAGED}", marker.as_json(), mode="0600")


def flag_restore(task: Task) -> None:
    """Let other commands know that a restore is unfinished on this member."""
    node = Node(task)
    node.make_directory(UNFINISHED_RESTORE.rpartition("/")[0])
    node.write_file(UNFINISHED_RESTORE, "")


def forget_restore(task: Task) -> None:
    """End an unfinished restore on this member, and delete the data that it has prepared but not installed."""
    node = Node(task)
    if node.file_state(UNFINISHED_RESTORE) is not None:
        node.run_task(remove_staging)
        node.remove_file(UNFINISHED_RESTORE)


def stop_member(task: Task) -> None:
    """Stop the server. The member keeps its data and its position."""
    node = Node(task)
    stop_service(node, *get_member_settings(node)[1].units, diff=f"-{node.name} in service\n")


def swap_datadir(task: Task) -> Result[str]:
    """Replace the data directory by the prepared data.

    Returns:
        The folder with the old data.

    Raises:
        RefusedError: The server is running, or no data is prepared.
    """
    node = Node(task)
    datadir = find_datadir(node)
    now = read_member(node)
    if now.running and not node.dry_run:
        raise RefusedError(f"{describe_state(node.name, now)}. Stop it before its data is replaced.")
    stage = staging_folder(node)
    marker = parse_marker(node.read_file(f"{stage}/{STAGED}"), f"{stage}/{STAGED}")
    if marker is None and not node.dry_run:
        raise RefusedError(f"{node.name}: no data is prepared in {stage}. Run galera.restore again.")
    old_data = marker.old_data if marker else f"{datadir}.before-<now>"
    node.change(
        sh(_SWAP, stage, datadir, old_data, label=f"replace {datadir} by {stage}/data"),
        diff=f"--- {datadir}\n+++ {old_data}\n--- {stage}/data\n+++ {datadir}\n",
        idempotent=True,
    )
    write_own_file(node, f"{datadir}/grastate.dat", _GRASTATE, mode="0660", owner="mysql:mysql")
    if marker:
        node.make_directory(SAVED_STATES.rpartition("/")[0])
        node.write_file(PLACED, marker.as_json(), mode="0600")
    node.change("rm", "-rf", "--", stage, idempotent=True)
    return node.result(old_data)


def read_placed(task: Task) -> Result[RestoreMarker | None]:
    """Read the marker of the restore whose data this member has got."""
    node = Node(task)
    return node.result(parse_marker(find_text(node, PLACED), PLACED))


def mark_complete(task: Task) -> Result[Member]:
    """Save the position of the restored cluster. While it is still there, a second run changes nothing."""
    node = Node(task)
    inspect_member(task)  # it waits until this member has the last commits of the others
    now = read_member(node)
    marker = parse_marker(node.read_file(PLACED), PLACED)
    if marker and now.primary:
        node.write_file(PLACED, replace(marker, uuid=now.position.uuid, seqno=now.position.seqno).as_json(), mode="0600")
        node.remove_file(f"{find_datadir(node)}/{_IN_PROGRESS}")
    return node.result(now)
