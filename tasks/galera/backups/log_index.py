"""Read the summary of the binary logs of one source, which index_binlogs.sh prints.

The Xid of a commit is its Galera seqno on every member (sql/handler.cc). Other transactions, such as schema changes, have no Xid. They
are called statements here. Each log begins with the GTIDs of all logs before it, which proves that one follows another.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from nornir_stack.tasks.galera.backups.find_binlogs import NO_END, LogSource, binlog_number, next_binlog

STAMP = "%Y%m%d%H%M%S"


@dataclass(frozen=True)
class Entry:
    """Commits with consecutive positions, or one statement.

    Attributes:
        log: The path of the binary log.
        table: The path of its index. `line` is the first of `count` lines there.
        seqno: The position of the first commit, or 0 for a statement.
        time: That of the last transaction, in seconds since 1970. None if it is in the future, and so certainly wrong.
        restarts: How often the server has started since the entry before.
    """

    log: str
    table: str
    line: int
    time: int | None
    count: int = 1
    seqno: int = 0
    is_ddl: bool = False
    restarts: int = 0

    @property
    def last(self) -> int:
        """The position of the last commit."""
        return self.seqno + self.count - 1

    def after(self, position: int) -> Entry:
        """Return only the commits after a position."""
        skipped = max(position + 1 - self.seqno, 0)
        return replace(self, line=self.line + skipped, count=self.count - skipped, seqno=self.seqno + skipped)

    def up_to(self, position: int) -> Entry:
        """Return only the commits up to a position."""
        return replace(self, count=min(self.count, position + 1 - self.seqno))


@dataclass
class Track:
    """The transactions in the logs of a source, up to the first problem.

    Attributes:
        start: The number of entries that the restored data has already. None unless the logs are those of the backup.
        restarts: How often the server has started since the last entry.
        end: The logs have all commits before this time, unless they have a problem.
        next_log: The first log that may get more transactions.
    """

    source: LogSource
    entries: list[Entry] = field(default_factory=list)
    start: int | None = None
    restarts: int = 0
    end: int = 0
    next_log: str = ""
    problem: str = ""


def parse_stamp(text: str) -> int:
    """Parse a time of the index into seconds since 1970."""
    return int(datetime.strptime(text, STAMP).replace(tzinfo=UTC).timestamp())


def format_stamp(time: int) -> str:
    """Format seconds since 1970 as the index does."""
    return datetime.fromtimestamp(time, UTC).strftime(STAMP)


def parse_track(text: str, source: LogSource, folder: str) -> Track:
    """Parse the summary of a source, and check that its logs follow each other up to their known end.

    Args:
        folder: The folder of the source.
    """
    parser = _Parser(Track(source, end=0 if source.end == NO_END else source.end, next_log=source.live), folder)
    track = parser.track
    for line in text.splitlines():
        parser.add(line.split())
        if track.problem:
            break
    track.problem = track.problem or source.problem or _end_problem(source, parser.name, parser.size)
    track.entries = _demote_local_commits(track.entries)
    return track


@dataclass
class _Parser:
    """Fills a track from the lines of its summary.

    Attributes:
        future: Later times are wrong.
        path: The current log. `name` and `size` are those of this file.
        previous: The name of the log before it. `gtids` are those at its end.
    """

    track: Track
    folder: str
    future: str = ""
    path: str = ""
    name: str = ""
    size: int = 0
    previous: str = ""
    gtids: frozenset[str] = frozenset()

    def add(self, words: Sequence[str]) -> None:
        match words:
            case ["commits", line, count, seqno, stamp]:
                self._add_entry(line, stamp, count=int(count), seqno=int(seqno))
            case ["statement", line, is_ddl, stamp]:
                self._add_entry(line, stamp, is_ddl=is_ddl == "1")
            case ["future", stamp]:
                self.future = stamp
            case ["startup"]:
                self.track.restarts += 1
            case ["start"]:
                self.track.start = len(self.track.entries)
            case ["problem", *problem]:
                self.track.problem = " ".join(problem)
            case _:
                self._follow_logs(words)

    def _add_entry(self, line: str, stamp: str, *, count: int = 1, seqno: int = 0, is_ddl: bool = False) -> None:
        time = parse_stamp(stamp) if stamp <= self.future else None
        entry = Entry(self.path, f"{self.folder}.index/{self.name}", int(line), time)
        self.track.entries.append(replace(entry, count=count, seqno=seqno, is_ddl=is_ddl, restarts=self.track.restarts))
        self.track.restarts = 0

    def _follow_logs(self, words: Sequence[str]) -> None:
        match words:
            case ["log", path]:
                self.previous, self.path, self.name = self.name, path, path.rpartition("/")[2]
                self.track.next_log = self.name
                if self.previous and self.name != next_binlog(self.previous):
                    self.track.problem = f"{next_binlog(self.previous)} is missing"
            case ["before", *gtids] if self.previous and frozenset(gtids) != self.gtids:
                self.track.problem = f"{self.name} does not continue {self.previous}"
            case ["after", *gtids]:
                self.gtids = frozenset(gtids)
            case ["size", size]:
                self.size = int(size)
            case ["closed", stamp]:
                self.track.end = max(self.track.end, parse_stamp(stamp))
                self.track.next_log = next_binlog(self.name)


def _end_problem(source: LogSource, name: str, size: int) -> str:
    if not source.last_log:
        return ""
    if not name or binlog_number(name) < binlog_number(source.last_log):
        return f"{source.last_log} is missing or damaged"
    if name == source.last_log and size < source.last_size:
        return f"{name} is missing or damaged from byte {size} on"
    return ""


def _demote_local_commits(entries: Sequence[Entry]) -> list[Entry]:
    """Turn commits with `wsrep_on = OFF` into statements. Their Xid is the number of a query, so it breaks the order of positions.

    The positions are the longest increasing subsequence, found by patience sorting.
    """
    ends: list[int] = []
    tops: list[int] = []
    before: dict[int, int] = {}
    for number, entry in enumerate(entries):
        if not entry.seqno:
            continue
        length = bisect_left(ends, entry.seqno)
        before[number] = tops[length - 1] if length else -1
        if length == len(ends) or entry.last <= ends[length]:
            ends[length : length + 1] = [entry.last]
            tops[length : length + 1] = [number]
    ordered = set()
    number = tops[-1] if tops else -1
    while number >= 0:
        ordered.add(number)
        number = before[number]
    return [entry if number in ordered else replace(entry, seqno=0) for number, entry in enumerate(entries)]
