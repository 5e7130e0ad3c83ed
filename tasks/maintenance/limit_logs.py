"""`maintenance.limit_logs`: limit the journal and the log files, so that logs never fill a disk."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import Chain, Check, Node, RefusedError, Result, Size, Stage, parses_arguments, settings_of, sh, shell_hosts
from nornir_stack.tasks.maintenance.disk_usage import disk_usage, full_disk_problems
from nornir_stack.tasks.maintenance.role_hooks import upkeep_in
from nornir_stack.tasks.maintenance.rotate_logs import LogFile, configure_rotations, parse_size, rotate_logs
from nornir_stack.tasks.maintenance.settings import FULL_PERCENT, Care, Logs, Rotation
from nornir_stack.tasks.system.door import is_stale

JOURNAL = "/etc/systemd/journald.conf.d/90-nornir-stack.conf"


@parses_arguments
def limit_logs(*, percent: int = FULL_PERCENT) -> Chain:
    """Limit the size of logs on all hosts.

    The inventory has the limits (`maintenance: logs:`). The chain sets journald's limits, rotates large logs every hour, and rotates
    now what is too large. At the end it fails if the file system of /var/log is still too full, and names the largest files.

    Args:
        percent: How full the file system of /var/log may be.
    """
    until = Check(disk_usage, partial(full_disk_problems, percent=percent), shell_hosts)
    return Chain(
        "maintenance.limit_logs",
        Stage("limits", [apply_journal_limits, apply_rotations], shell_hosts),
        Stage("rotate", [rotate_large_logs], shell_hosts, after=until),
    )


def apply_journal_limits(task: Task) -> Result[Size]:
    """Set the journal's limits of the inventory."""
    care = settings_of(task.host, Care).logs
    return journal_limits(task, max_use=str(care.journal), keep_free=str(care.keep_free))


def get_rotations(task: Task) -> Mapping[str, Rotation]:
    """Return the declared rotations. The default one also gets the logs of all roles in the inventory."""
    rotations = settings_of(task.host, Care).logs.rotations
    if rotations != Logs().rotations:
        return rotations
    paths = [path for upkeep, _ in upkeep_in(task.nornir.inventory).values() for path in upkeep.logs]
    return {label: replace(rotation, paths=(*paths, *rotation.paths)) for label, rotation in rotations.items()}


def apply_rotations(task: Task) -> Result[tuple[str, ...]]:
    """Set the log rotations of the inventory."""
    return configure_rotations(task, wanted=get_rotations(task))


def rotate_large_logs(task: Task) -> Result[tuple[LogFile, ...]]:
    """Rotate the logs that are too large, and return all logs."""
    node = Node(task)
    found: list[LogFile] = []
    for label, one in get_rotations(task).items():
        logs_now: tuple[LogFile, ...] | None = node.run_task(
            rotate_logs, label=label, paths=list(one.paths), largest=str(one.largest)
        )
        found += logs_now or ()
    return node.result(tuple(found))


@parses_arguments
def journal_limits(task: Task, *, max_use: Size | str, keep_free: Size | str = "") -> Result[Size]:
    """Limit the size of the journal, and return its size.

    Args:
        max_use: The maximum size, `SystemMaxUse` in journald.conf(5).
        keep_free: The space that stays free on the disk, `SystemKeepFree`.

    Raises:
        RefusedError: A file that journald reads later has another limit.
    """
    limits = (("SystemMaxUse", max_use), ("SystemKeepFree", keep_free))
    wanted = "".join(f"{key}={parse_size(value)}\n" for key, value in limits if value)
    node = Node(task)
    # Old versions of systemd cannot print the files.
    config = node.read("systemd-analyze", "cat-config", "systemd/journald.conf", exit_codes=None).stdout
    if later := [text for text in find_later_limits(config) if text.partition(" in ")[0] not in wanted.splitlines()]:
        raise RefusedError(f"{node.name}: journald reads {'; '.join(later)} after our file {JOURNAL}. Remove these lines.")
    if node.file_state(JOURNAL.rpartition("/")[0]) is None:
        node.make_directory(JOURNAL.rpartition("/")[0])
    if node.write_file(JOURNAL, f"[Journal]\n{wanted}") or is_stale(node, "systemd-journald", [JOURNAL]):
        node.change("systemctl", "restart", "systemd-journald", idempotent=True)
        node.change("journalctl", "--rotate", f"--vacuum-size={parse_size(max_use)}", idempotent=True)
    return node.result(lambda: _journal_size(node))


def find_later_limits(config: str) -> list[str]:
    """Find limits in files that journald reads after ours, in the output of `systemd-analyze cat-config`.

    The last file decides. The order is that of the names, whatever the directory.
    """
    found, file = [], ""
    for line in config.splitlines():
        if line.startswith("# /"):
            file = line.removeprefix("# ")
        elif file.rpartition("/")[2] > JOURNAL.rpartition("/")[2] and ".conf.d/" in file:
            found += [f"{line.strip()} in {file}"] if line.startswith(("SystemMaxUse=", "SystemKeepFree=")) else []
    return found


def _journal_size(node: Node) -> Size:
    folders = node.read(sh("du -sb /var/log/journal /run/log/journal 2>/dev/null; :", label="read the size of the journal"))
    return Size(sum(int(line.split()[0]) for line in folders.lines))
