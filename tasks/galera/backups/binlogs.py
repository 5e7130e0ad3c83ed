"""Find the binary logs that extend a backup to a point in time, and check them.

Each member numbers its logs itself. Each file begins with the GTIDs of all files before it (MariaDB's Gtid_list event), which proves
that one file follows another. The logs of another member also continue a backup: in all logs, the Xid of a commit is its Galera seqno
(sql/handler.cc). So a restore applies the backup's own logs up to their last commit, and the other member's after that commit.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timezone

from nornir_stack import UsageError, read_script
from nornir_stack.tasks.galera.backups.catalog import LOGS, STREAM, Backup, BackupStore

READ_BINLOGS = read_script("read_binlogs.sh")
_TIME = re.compile(r"^#(\d{6}) +(\d+:\d+:\d+) ", re.MULTILINE)
_GTID = re.compile(r"(\d+)-\d+-(\d+)")
NO_END = 1 << 60
_CLOCK_SECONDS = 60  # by which the clocks of two hosts may differ
GtidState = dict[int, int]
"""The last sequence number of each GTID domain."""


@dataclass(frozen=True)
class Binlog:
    """A binary log.

    Attributes:
        gtids_at_offset: The GTIDs up to the offset at which the backup ends.
        last_event: Seconds since 1970.
    """

    name: str
    gtids_before: Mapping[int, int]
    gtids_after: Mapping[int, int]
    gtids_at_offset: Mapping[int, int]
    last_event: int


def parse_gtids(text: str) -> GtidState:
    """Parse GTIDs from a backup or a Gtid_list event.

    >>> parse_gtids("0-1-18,1-2-3")
    {0: 18, 1: 3}
    """
    found: GtidState = {}
    for domain, number in _GTID.findall(text):
        found[int(domain)] = max(found.get(int(domain), 0), int(number))
    return found


def parse_binlogs(text: str) -> tuple[Binlog, ...]:
    """Parse the output of read_binlogs.sh."""
    logs = []
    for block in re.split(r"^log ", text, flags=re.MULTILINE)[1:]:
        name, _, rest = block.partition("\n")
        before = parse_gtids("".join(re.findall(r"\tGtid list \[(.*?)\]", rest)))
        times = _TIME.findall(rest)
        last = 0
        if times:
            last = int(datetime.strptime(" ".join(times[-1]), "%y%m%d %H:%M:%S").replace(tzinfo=timezone.utc).timestamp())
        logs.append(Binlog(name, before, before | _gtids(rest, "after"), before | _gtids(rest, "before"), last))
    return tuple(logs)


def _gtids(text: str, word: str) -> GtidState:
    line = re.search(rf"^{word} (.*)$", text, re.MULTILINE)
    return parse_gtids(" ".join(re.findall(r"\tGTID (\d+-\d+-\d+)", line[1] if line else "")))


def binlog_number(name: str) -> int:
    """Return the number of a log: 13 for `mysql-bin.000013`."""
    return int(name.rpartition(".")[2])


def binlog_name(name: str, number: int) -> str:
    """Return the name of the log with this number, in the same series as `name`."""
    base, _, digits = name.rpartition(".")
    return f"{base}.{number:0{len(digits)}d}"


def next_binlog(name: str) -> str:
    """Return the name of the log after this one."""
    return binlog_name(name, binlog_number(name) + 1)


def binlog_gap(backup: Backup, logs: Sequence[Binlog]) -> str:
    """Return why these logs do not continue the backup, or '' if they do."""
    if not logs or logs[0].name != backup.binlog:
        return f"the binary log {backup.binlog or '(none)'} is missing, at which {backup.label} ends."
    if dict(logs[0].gtids_at_offset) != parse_gtids(backup.gtid):
        return f"{backup.binlog} is not the log at which {backup.label} ends (GTID {backup.gtid or 'none'})."
    return sequence_gap(logs)


def sequence_gap(logs: Sequence[Binlog]) -> str:
    """Return why these logs of one member do not follow each other, or '' if they do."""
    for one, following in itertools.pairwise(logs):
        is_next = binlog_number(following.name) == binlog_number(one.name) + 1
        if not is_next or dict(one.gtids_after) != dict(following.gtids_before):
            return f"{following.name} does not continue {one.name}."
    return ""


def covered_until(logs: Sequence[Binlog]) -> int:
    """Return the time of the last event in the logs, in seconds since 1970."""
    return max((one.last_event for one in logs), default=0)


def parse_time(text: str) -> int:
    """Parse a time such as `2026-11-24 18:00:00` into seconds since 1970. Without an offset such as +01:00 it is UTC."""
    try:
        when = datetime.fromisoformat(text.removesuffix("Z") + ("+00:00" if text.endswith("Z") else ""))
    except ValueError:
        raise UsageError(f"{text!r} is not a time. Use UTC, such as 2026-11-24 18:00:00, or add an offset (+01:00).") from None
    return int((when if when.tzinfo else when.replace(tzinfo=timezone.utc)).timestamp())


def format_time(when: int) -> str:
    """Format seconds since 1970 as servers write them.

    >>> format_time(0)
    '1970-01-01 00:00:00'
    """
    return datetime.fromtimestamp(when, timezone.utc).strftime("%Y-%m-%d %H:%M:%S")


@dataclass(frozen=True)
class BinlogSources:
    """Where the binary logs are.

    Attributes:
        stored: Paths of logs that backups include.
        live: The first log that comes from the member itself, or ''.
        stream: The folder with the parts of all later logs, or ''.
        other_member: The member of `live` or `stream`, if that is not the member of the backup.
        end: The time before which the logs have all commits, in seconds since 1970. `NO_END` for those of a serving member.
    """

    stored: tuple[str, ...] = ()
    live: str = ""
    stream: str = ""
    other_member: str = ""
    end: int = field(default=0, compare=False)

    @property
    def parts(self) -> str:
        """The folder with the parts of the stream."""
        return f"{self.stream}/parts.{self.other_member}" if self.other_member else f"{self.stream}/parts"

    @property
    def labels(self) -> frozenset[str]:
        """The backups that include these logs."""
        return frozenset(path.partition("/")[0] for path in self.stored)


@dataclass(frozen=True)
class LiveLogs:
    """The binary logs that a member has now.

    Attributes:
        created: The time of each log's creation, oldest first.
        end: As in `BinlogSources`.
    """

    created: Mapping[str, int] = field(default_factory=dict)
    end: int = 0


def choose_binlogs(backup: Backup, store: BackupStore, live: Mapping[str, LiveLogs], until: int = NO_END) -> BinlogSources:
    """Return the logs that reach a time, or else those that reach furthest. Prefer those of the backup's own member.

    Args:
        live: By member. These members must have the backup's cluster UUID.
    """
    own_logs = live.get(backup.member, LiveLogs())
    own = find_binlogs(backup, store, tuple(own_logs.created))
    if own.live:
        own = replace(own, end=max(own_logs.end, find_binlogs(backup, store).end))
    return max([own, *_find_others(backup, store, live)], key=lambda sources: min(sources.end, until))


def _find_others(backup: Backup, store: BackupStore, live: Mapping[str, LiveLogs]) -> list[BinlogSources]:
    if not backup.members or backup.binlog not in backup.logs:  # an old backup may have no commit in its logs
        return []
    stored = tuple(f"{backup.label}/{LOGS}/{name}" for name in backup.logs[backup.logs.index(backup.binlog) :])
    sources = []
    for member, logs in live.items():
        # After an SST, the first log of a member is younger than the backup.
        early = [name for name, created in logs.created.items() if created < backup.finished]
        before = [name for name in early if logs.created[name] < backup.started - _CLOCK_SECONDS]
        if early and member != backup.member:
            sources.append(BinlogSources(stored, live=before[-1] if before else early[0], other_member=member, end=logs.end))
    for member, end in store.standby_streams.get(backup.label, {}).items():
        sources.append(BinlogSources(stored, stream=f"{backup.label}/{STREAM}", other_member=member, end=end))
    return sources


def find_binlogs(backup: Backup, store: BackupStore, live: Sequence[str] = ()) -> BinlogSources:
    """Find the logs of a backup's own member that continue it.

    They are in later backups of the same member and cluster UUID, then on the member. If the member is lost, they are in the
    folder to which it streamed them.

    Args:
        store: The place of the backup.
        live: The logs that the member has now.
    """
    if not backup.binlog:
        return BinlogSources()
    in_backups = {
        name: f"{one.label}/{LOGS}/{name}"
        for one in reversed(store.backups)
        if (one.member, one.uuid) == (backup.member, backup.uuid) and one.label >= backup.label
        for name in one.logs
    }
    stored: list[str] = []
    name = backup.binlog
    while name in in_backups:
        stored.append(in_backups[name])
        name = next_binlog(name)
    if name in live:
        return BinlogSources(tuple(stored), name)
    return _add_stream(BinlogSources(tuple(stored)), store)


def _add_stream(found: BinlogSources, store: BackupStore) -> BinlogSources:
    """Add the stream that reaches furthest, unless later backups include more logs. Leave out the logs that it repeats."""
    used = [one for one in store.backups if one.label in found.labels]
    last = max(used, key=lambda one: store.streamed.get(one.label, 0), default=None)
    if last is None or store.streamed.get(last.label, 0) < max(one.finished for one in used):
        # A later backup includes the logs up to its start, or some more.
        return replace(found, end=max((one.started for one in used), default=0))
    last_number = binlog_number(last.logs[-1])
    stored = tuple(path for path in found.stored if binlog_number(path) <= last_number)
    return BinlogSources(stored, stream=f"{last.label}/{STREAM}", end=store.streamed[last.label])
