"""Find the binary logs that may continue a backup: in backups, in streams, and on the members. No host is contacted."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from nornir_stack.tasks.galera.backups.catalog import LOGS, Backup, BackupStore
from nornir_stack.tasks.galera.backups.stream_marks import Stream

NO_END = 1 << 60
"""The time up to which a serving member has all commits."""
UNKNOWN_END = NO_END - 1
"""The time of a stream whose mark cannot be read. It may have been given any commit."""
_CLOCK_SECONDS = 60  # by which the clocks of two hosts may differ


@dataclass(frozen=True)
class LiveLog:
    """A binary log on a member. `created` is in seconds since 1970, or 0 if the file is missing."""

    name: str
    created: int = 0
    size: int = 0


@dataclass(frozen=True)
class LiveLogs:
    """The binary logs that a member has now, oldest first. `end` and `position` are as in `LogSource`."""

    logs: tuple[LiveLog, ...] = ()
    end: int = 0
    position: int = -1


@dataclass(frozen=True)
class LogSource:
    """Consecutive binary logs of one member, and what is known beforehand about their end.

    Attributes:
        stored: Paths of logs that backups include.
        stream: The folder with the parts of the later logs, or ''.
        live: Or the first of the later logs on the member itself, or ''.
        begin: Other logs must lead up to this time. 0 if these begin at the backup.
        end: The logs have all commits before this time.
        position: They have all commits up to this seqno. -1 if it is unknown.
        last_log: They go on at least to this log, which has at least `last_size` bytes. '' if that is unknown.
        size: The bytes of `stream` or `live`.
        problem: Why their end is unknown, or ''.
    """

    member: str
    stored: tuple[str, ...] = ()
    stream: str = ""
    live: str = ""
    begin: int = 0
    end: int = 0
    position: int = -1
    last_log: str = ""
    last_size: int = 0
    size: int = 0
    problem: str = ""

    @property
    def labels(self) -> frozenset[str]:
        """The backups in whose folders these logs are."""
        return frozenset(path.partition("/")[0] for path in (*self.stored, self.stream) if path)


def binlog_number(name: str) -> int:
    """Return the number of a log: 13 for `mysql-bin.000013`."""
    return int(name.rpartition(".")[2])


def next_binlog(name: str) -> str:
    """Return the name of the log after this one."""
    base, _, digits = name.rpartition(".")
    return f"{base}.{int(digits) + 1:0{len(digits)}d}"


def list_sources(backup: Backup, store: BackupStore, live: Mapping[str, LiveLogs], until: int = NO_END) -> list[LogSource]:
    """List the logs of all members after a backup. Those that the backup includes are first. Without these, the list is empty.

    Args:
        store: The place of the backup.
        live: By member. These members must have the backup's cluster UUID.
        until: Later backups and their streams are not needed.
    """
    if backup.binlog not in backup.logs:
        return []
    later = [one for one in store.backups if one.uuid == backup.uuid and one.label > backup.label and one.started <= until]
    timeline = [backup, *later]
    # After an SST or a purge, the first log of a member is younger than the backup.
    complete = {member for member, state in live.items() if state.logs and 0 < state.logs[0].created < backup.finished}
    if backup.member in complete:
        own = LogSource(backup.member, _own_logs(backup), end=backup.started)
    else:
        own = _continue_backup(timeline, store, live.get(backup.member, LiveLogs()))
    sources = [own]
    for member, state in live.items():
        if state.logs and not (own.live and member == own.member):
            begin = 0 if member in complete else state.logs[0].created
            source = add_live_logs(LogSource(member, begin=begin), _first_live_log(backup, state.logs), state)
            sources.append(_with_marked_position(source, timeline, store))
    for one in timeline:
        for stream in store.list_streams(one.label):
            member = stream.member or one.member
            if member not in complete and stream.folder != own.stream and (stream.time or stream.problem):
                source = LogSource(member, () if stream.member else _own_logs(one), begin=0 if one is backup else one.finished)
                sources.append(_add_stream(source, stream))
    return sorted(sources, key=lambda source: source.member != backup.member)


def find_end(backup: Backup, sources: Iterable[LogSource]) -> int:
    """Return the time up to which a backup and these logs have all commits, as far as is known without reading them."""
    end = backup.finished
    for source in sorted(sources, key=lambda source: source.begin):
        if source.begin <= end:
            end = max(end, source.end)
    return end


def _own_logs(backup: Backup) -> tuple[str, ...]:
    names = backup.logs[backup.logs.index(backup.binlog) :] if backup.binlog in backup.logs else ()
    return tuple(f"{backup.label}/{LOGS}/{name}" for name in names)


def _first_live_log(backup: Backup, logs: Sequence[LiveLog]) -> str:
    """Return the last log that certainly began before the backup, or else the first one."""
    earlier = [log.name for log in logs if 0 < log.created < backup.started - _CLOCK_SECONDS]
    return earlier[-1] if earlier else logs[0].name


def _continue_backup(timeline: Sequence[Backup], store: BackupStore, live: LiveLogs) -> LogSource:
    """Follow the logs of the first backup's member by their names: in later backups, then on the member or in a stream."""
    backup = timeline[0]
    owners: dict[str, Backup] = {}
    for one in reversed(timeline):
        if one.member == backup.member:
            owners |= dict.fromkeys(one.logs, one)
    stored, used = [], []
    name = backup.binlog
    while name in owners:
        stored.append(f"{owners[name].label}/{LOGS}/{name}")
        used.append(owners[name])
        name = next_binlog(name)
    source = LogSource(backup.member, tuple(stored), end=used[-1].started)
    if live.logs and live.logs[0].name == name:
        return _with_marked_position(add_live_logs(source, name, live), timeline, store)
    for stream in store.list_streams(used[-1].label):
        if not stream.member and (stream.time or stream.problem):
            return _add_stream(source, stream)
    return source


def add_live_logs(source: LogSource, first: str, live: LiveLogs) -> LogSource:
    """Let a source continue with the logs on its member, from the one with the name `first` on."""
    size = sum(log.size for log in live.logs if binlog_number(log.name) >= binlog_number(first))
    last = live.logs[-1]
    return replace(source, live=first, end=live.end, position=live.position, last_log=last.name, last_size=last.size, size=size)


def _with_marked_position(source: LogSource, timeline: Sequence[Backup], store: BackupStore) -> LogSource:
    """Raise the position to what the member has copied to the store. A crashed member does not know its own."""
    positions = [source.position]
    for backup in timeline:
        streams = store.list_streams(backup.label)
        positions += [stream.position for stream in streams if (stream.member or backup.member) == source.member]
    return replace(source, position=max(positions))


def _add_stream(source: LogSource, stream: Stream) -> LogSource:
    return replace(
        source,
        stream=stream.folder,
        end=stream.time or UNKNOWN_END,
        position=stream.position,
        last_log=stream.log,
        last_size=stream.offset,
        size=stream.size,
        problem=stream.problem,
    )
