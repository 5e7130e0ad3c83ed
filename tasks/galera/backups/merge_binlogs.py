"""Merge the binary logs of all members into one history of the cluster. No host is contacted.

One member's logs are not enough: it may be lost, and it does not log what its own clients commit with `sql_log_bin = 0`. So from each
commit, the history goes on in the logs that have the earliest next commit.

Galera also gives positions to what no log has: a transaction that lost a conflict, a failed schema change, and a member that joins or
leaves. Only one member can have left out a commit. So a position is proved to be empty if the logs of two members pass over it.
"""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from nornir_stack.tasks.galera.backups.find_binlogs import NO_END
from nornir_stack.tasks.galera.backups.log_index import Entry, Track

_NO_COMMIT = NO_END


@dataclass(frozen=True)
class Piece:
    """An entry in the history. Commits have the positions `low` to `high`. A statement has one of them."""

    entry: Entry
    low: int
    high: int


@dataclass
class History:
    """The transactions after a position, as far as they follow each other without a gap.

    Attributes:
        unproved: The first and last position of each stretch that only one member's logs cover, and that they do not explain.
        complete: The tracks that are intact, and whose transactions are all in the history.
        broken: The tracks that have a problem, or commits beyond a gap. Each comes with a sentence.
    """

    start: int
    pieces: list[Piece] = field(default_factory=list)
    unproved: list[tuple[int, int]] = field(default_factory=list)
    complete: list[Track] = field(default_factory=list)
    broken: list[tuple[Track, str]] = field(default_factory=list)

    @property
    def last(self) -> int:
        """The position of the last transaction."""
        return self.pieces[-1].high if self.pieces else self.start

    @property
    def reach(self) -> int:
        """The position up to which no transaction is missing."""
        return max([self.last, *(track.source.position for track in self.complete)])


@dataclass(frozen=True)
class _Step:
    """What a track has between its commit `after`, or -1 at its beginning, and its next commits."""

    track: Track
    after: int
    statements: tuple[Entry, ...]
    commits: Entry | None
    restarts: int

    @property
    def next(self) -> int:
        return self.commits.seqno if self.commits else _NO_COMMIT


class _Steps:
    """The steps of a track. The track of the backup begins at its position, even if that is not a commit."""

    def __init__(self, track: Track, backup_position: int) -> None:
        self.track = track
        self._steps: list[_Step] = []
        after = -1 if track.start is None else backup_position
        statements: list[Entry] = []
        for entry in track.entries[track.start :]:
            if entry.seqno and entry.last > after:
                restarts = sum(one.restarts for one in (*statements, entry))
                self._steps.append(_Step(track, after, tuple(statements), entry, restarts))
                after, statements = entry.last, []
            else:
                statements.append(replace(entry, seqno=0))
        self._ends = [step.commits.last for step in self._steps if step.commits]
        restarts = track.restarts + sum(one.restarts for one in statements)
        self._steps.append(_Step(track, after, tuple(statements), None, restarts))

    def after(self, position: int) -> _Step:
        """Return what follows a position. `after` of the result is the position itself if the track has it."""
        step = self._steps[bisect_right(self._ends, position)]
        if step.commits and step.next <= position + 1 and step.after != position:
            return _Step(self.track, position, (), step.commits.after(position), 0)
        return step


def merge_tracks(tracks: Sequence[Track], backup_position: int, start: int) -> History:
    """Return the history after the position `start`. Where several tracks have the same transactions, it uses the first of them."""
    history = History(start)
    all_steps = [_Steps(_cut_given_up(track, tracks, backup_position), backup_position) for track in tracks]
    position = start
    while True:
        steps = [track_steps.after(position) for track_steps in all_steps]
        chosen = _choose_step([step for step in steps if step.after >= 0], position)
        if chosen is None:
            break
        _add_statements(history, chosen, steps, position, is_foreign=chosen.track.source.member != tracks[0].source.member)
        if chosen.commits is None:
            break
        history.pieces.append(Piece(chosen.commits, chosen.next, chosen.commits.last))
        position = chosen.commits.last
    for step in steps:
        name = f"The binary logs of {step.track.source.member}"
        if step.track.problem:
            history.broken.append((step.track, f"{name}: {step.track.problem}."))
        elif step.commits:
            history.broken.append((step.track, f"{name} go on at position {step.next}, but no log leads there."))
        elif step.after >= 0:
            history.complete.append(step.track)
    return history


def _cut_given_up(track: Track, tracks: Sequence[Track], backup_position: int) -> Track:
    """End a track where another member has restarted and gone on without it.

    After `galera.recover lost=`, the cluster gives the positions of the lost member's last commits to other transactions. If the other
    member has caught up instead, its first commits after the restart include all the rest of this track, so nothing is lost.
    """
    end = max([track.end, *(entry.time or 0 for entry in track.entries)])
    forks = []
    for other in tracks:
        if other.source.member != track.source.member:
            forks += [position for position in _list_restarts(other, after=end) if position >= backup_position]
    if not forks or track.problem:
        return track
    fork = min(forks)
    count = max((number for number, entry in enumerate(track.entries, 1) if 0 < entry.seqno <= fork), default=0)
    entries = track.entries[: max(count, track.start or 0)]
    if count == len(entries) and entries:
        entries[-1] = entries[-1].up_to(fork)
    if entries == track.entries:
        return track
    return replace(track, entries=entries, end=0, source=replace(track.source, position=-1))


def _list_restarts(track: Track, *, after: int) -> list[int]:
    """List the last commit before each restart whose next run of commits ends after a time."""
    positions = []
    last, has_restarted = -1, False
    for entry in track.entries:
        has_restarted = has_restarted or entry.restarts > 0
        if entry.seqno:
            if has_restarted and (entry.time or 0) > after:
                positions.append(last)
            last, has_restarted = entry.last, False
    return positions


def _choose_step(steps: Sequence[_Step], position: int) -> _Step | None:
    """Choose the step with the earliest commit, and the most schema changes before it. None if the order is unknown."""
    earliest = min((step.next for step in steps), default=_NO_COMMIT)
    room = earliest - position - 1
    # The statements of a track without this position may be before or after it.
    usable = [step for step in steps if step.next == earliest and (step.after == position or not step.statements)]
    return max(usable, key=lambda step: min(sum(entry.is_ddl for entry in step.statements), room), default=None)


def _add_statements(history: History, chosen: _Step, steps: Sequence[_Step], position: int, *, is_foreign: bool) -> None:
    """Add the statements before the next commit, and note the positions that nothing explains."""
    statements = chosen.statements
    if chosen.commits:
        last = chosen.next - 1
    else:
        known = [step.track.source.position for step in steps if step.after >= 0 and not step.track.problem]
        last = max([position + len(statements), *known])
    if is_foreign and last == position:  # they changed only that member, like a write to a MyISAM table
        statements = ()
    for number, entry in enumerate(statements, 1):
        low = min(position + number, last)
        history.pieces.append(Piece(entry, low, max(low, last - len(statements) + number)))

    witnesses, departed = set(), set()
    for step in steps:
        member = step.track.source.member
        if step.track.problem and not step.commits:  # its end proves nothing
            continue
        if step.after >= 0 and (step.commits or step.track.source.position >= last):
            witnesses.add(member)
        elif step.after == position and member != chosen.track.source.member:
            departed.add(member)
    if len(witnesses) <= 1 and last - position > len(statements) + chosen.restarts + len(departed):
        history.unproved.append((position + 1, last))
