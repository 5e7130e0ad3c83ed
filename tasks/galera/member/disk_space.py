"""Check that a member can start and join: the other members are healthy, an SST has room, and the SST port is free."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, read_script, sh
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member
from nornir_stack.tasks.galera.planning.health import health_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.upgrade_blockers import Version, parse_version, sst_version_problems
from nornir_stack.text import format_size, join_words, parse_pairs

_SCRIPT = read_script("disk_space.sh")
_SIZE_SECONDS = 50.0
_SPARE = 1.1  # for writes while the SST runs
_LEAST_BYTES = 16 << 20  # InnoDB creates its temporary tablespace at each start (ibtmp1:12M)
# The programs that receive an SST on the joiner (wsrep_sst_mariabackup, wsrep_sst_rsync).
SST_RECEIVERS = frozenset({"socat", "rsync", "nc", "ncat", "netcat", "stunnel"})


@dataclass(frozen=True)
class DiskSpace:
    """A member with the size of its data directory and the version of its program."""

    member: Member
    data_bytes: int
    program_version: Version | None = None
    mounted: bool = False
    """Whether a disk is mounted at the data directory itself."""


def read_disk_space(task: Task) -> Result[DiskSpace]:
    """Read a member's state, the size of its data, and the version of its program."""
    node = Node(task)
    datadir = get_member_settings(node)[0].datadir
    member = read_member(node)
    script = sh(_SCRIPT, datadir, member.files.tablespace, label=f"size of {datadir}")
    found = parse_pairs(node.read(script, timeout=_SIZE_SECONDS).stdout)
    return node.result(
        DiskSpace(
            member=member,
            data_bytes=int(found.get("size") or 0) * 1024,
            program_version=parse_version(found.get("version")),
            mounted="mounted" in found,
        )
    )


def join_blockers(seen: Survey[DiskSpace], name: str) -> list[str]:
    """Say why `name` cannot join now. A member that has joined has no blockers."""
    if name not in seen:
        return [f"No answer from {name}: {seen.missing.get(name, 'it is not a member of the cluster').removesuffix('.')}."]
    mine = seen[name]
    if mine.member.synced:
        return []
    others = Survey(
        {host: one.member for host, one in seen.items() if host != name},
        {host: why for host, why in seen.missing.items() if host != name},
        tuple(host for host in seen.hosts if host != name),
        connect_reasons=seen.connect_reasons,
    )
    problems = health_problems(others)
    donors = {host: one for host, one in seen.items() if one.member.in_service}
    position = mine.member.position
    has_ist = any(one.member.wsrep and one.member.wsrep.can_send_ist(position.seqno) for one in donors.values())
    if not position.is_known or not has_ist or mine.member.uses_mariabackup:
        versions = {host: one.program_version for host, one in donors.items()}
        problems += sst_version_problems(name, mine.program_version, versions)
    return problems + start_blockers(name, mine.member) + sst_space_problems(seen, name)


def _needed_bytes(seen: Survey[DiskSpace], name: str) -> float:
    """Return the space for an SST from the largest of the other members."""
    return max((one.data_bytes for host, one in seen.items() if host != name), default=0) * _SPARE


def sst_space_problems(seen: Survey[DiskSpace], name: str) -> list[str]:
    """Say whether `name` has too little space for an SST. The SST first deletes the old data, so they count as free."""
    if name not in seen or (free := seen[name].member.free_bytes) is None:
        return []
    needed, available = _needed_bytes(seen, name), free + seen[name].data_bytes
    if available >= needed:
        return []
    sizes = f"{format_size(needed, precisely=True)}, but only {format_size(available, precisely=True)}"
    return [f"{name}: an SST needs {sizes} are available. Delete files or extend the disk."]


def start_blockers(name: str, member: Member, *, joins: bool = True) -> list[str]:
    """Say why the server of a member that is down cannot start.

    Args:
        joins: The member also needs the SST port.
    """
    problems = []
    free = member.free_bytes
    if not member.running and free is not None and free < _LEAST_BYTES:
        problems.append(
            f"{name}: only {format_size(free, precisely=True)} are free in the data directory."
            f" MariaDB needs {format_size(_LEAST_BYTES, precisely=True)} to start."
            " Delete files or extend the disk."
        )
    if joins and [program for _, program in member.stale_sst_listeners if program not in SST_RECEIVERS]:
        problems.append(f"{stale_sst_message(name, member)}, but does not belong to Galera. Stop it (ss -ltnp).")
    return problems


def stale_sst_message(name: str, member: Member) -> str:
    """Return a clause about the processes that hold the SST port although no server runs. Empty if there are none."""
    processes = [f"{program} (PID {pid})" if pid else "an unknown process" for pid, program in member.stale_sst_listeners]
    return f"{name}: the SST port 4444 is in use by {join_words(processes)}" if processes else ""


def archive_blockers(seen: Survey[DiskSpace], name: str, command: str = "galera.recover") -> list[str]:
    """Say why the data of `name` cannot be archived next to an SST from the largest of the other members."""
    if name not in seen:
        return []
    mine = seen[name]
    other = f"Or run {command} backup_first=no, which overwrites the old data."
    if mine.mounted:
        return [f"{name}: the data directory is a mount point and cannot be renamed. Back up the data by hand. {other}"]
    if outside := mine.member.files.outside:
        return [f"{name}: an archive of the data directory would miss {join_words(outside)}. Back up the data by hand. {other}"]
    needed, free = _needed_bytes(seen, name), mine.member.free_bytes
    if free is None or free >= needed:
        return []
    sizes = f"{format_size(needed, precisely=True)}, but only {format_size(free, precisely=True)}"
    return [f"{name}: the old data are archived, so an SST needs {sizes} are free. Extend the disk. {other}"]
