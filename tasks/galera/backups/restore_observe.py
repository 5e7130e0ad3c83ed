"""Read what a restore needs to know about a host."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Survey, bind, read_script, sh
from nornir_stack.tasks.galera.backups.backup_plan import silent_storage_problem
from nornir_stack.tasks.galera.backups.bucket import provide_rclone
from nornir_stack.tasks.galera.backups.find_binlogs import NO_END, LiveLog, LiveLogs
from nornir_stack.tasks.galera.backups.observe import (
    OBSERVE_SECONDS,
    backup_hosts,
    observe_host,
    product_blockers,
)
from nornir_stack.tasks.galera.backups.restore_markers import PLACED, STAGED, parse_marker
from nornir_stack.tasks.galera.backups.restore_plan import RestoreInputs
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import find_datadir, get_member_settings
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.text import parse_lists

_OBSERVE = read_script("restore_observe.sh")
# The names that `stat -f` gives to file systems with FALLOC_FL_PUNCH_HOLE (fallocate(2)). It calls ext4 `ext2/ext3`.
_PUNCH_HOLES = frozenset({"ext2/ext3", "xfs", "btrfs", "zfs", "tmpfs", "overlayfs"})


def read_restore_inputs(run: Run, *, folder: str, storage_host: str) -> Survey[RestoreInputs]:
    """Read what a restore needs to know from members, load balancers and the storage host."""
    run.refuse(product_blockers(run.inventory))
    observe = bind(observe_restore, folder=folder, storage_host=storage_host).with_timeout(OBSERVE_SECONDS)
    survey = run.read(observe, backup_hosts(storage_host), name="preflight", allow_missing=True)
    if storage_host in survey.missing:
        run.refuse([silent_storage_problem(storage_host, survey.missing[storage_host])])
    if provide_rclone(run, {host: state.inputs.store for host, state in survey.items() if state.inputs.store}):
        return run.read(observe, backup_hosts(storage_host), name="preflight", allow_missing=True)
    return survey


def observe_restore(task: Task, *, folder: str, storage_host: str = "") -> Result[RestoreInputs]:
    """Read the state of a host and what an earlier restore left there."""
    node = Node(task)
    inputs = observe_host(task, folder=folder, storage_host=storage_host).value
    members = DB.resolve(task.nornir.inventory)
    if inputs.target.maintenance is None:
        return node.result(RestoreInputs(inputs, members=members, storage_host=storage_host))
    member = inputs.target.maintenance.member
    paths = (find_datadir(node), PLACED, member.files.binlog_folder, member.files.binlog_index)
    values = parse_lists(node.read(sh(_OBSERVE, *paths, label="read what an earlier restore left")).stdout)
    return node.result(
        RestoreInputs(
            inputs,
            cluster=get_member_settings(node)[0].cluster_name,
            members=members,
            storage_host=storage_host,
            binlogs=parse_live_logs(values["log"], member),
            is_mount_point="mounted" in values,
            can_punch_holes=not _PUNCH_HOLES.isdisjoint(values["filesystem"]),
            staged=parse_marker(next(iter(values["staged"]), None), f"{paths[0]}.restoring/{STAGED}"),
            placed=parse_marker(next(iter(values["placed"]), None), PLACED),
        )
    )


def parse_live_logs(lines: Sequence[str], member: Member) -> LiveLogs:
    """Parse lines with the name of a log, its size, the time of its last write, and that of its creation.

    A missing file has only a name, and an empty one lacks the last time.
    """
    logs: list[LiveLog] = []
    last_write = 0
    for name, *numbers in map(str.split, lines):
        size, written, created = [*map(int, numbers), 0, 0, 0][:3]
        last_write = written or last_write
        if created or logs:  # old logs that were deleted with `rm` are no loss
            logs.append(LiveLog(name, created, size))
    return LiveLogs(tuple(logs), end=NO_END if member.in_service else last_write, position=member.position.seqno)
