"""Decide which transactions of a history a restore replays, and refuse if they do not reach its end. No host is contacted."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir_stack import RefusedError
from nornir_stack.tasks.galera.backups.find_binlogs import NO_END
from nornir_stack.tasks.galera.backups.log_index import Entry, Track
from nornir_stack.tasks.galera.backups.merge_binlogs import History, Piece
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.text import format_utc

_SHOWN_STRETCHES = 3


@dataclass(frozen=True)
class Replay:
    """The transactions to replay.

    Attributes:
        position: That of the last of them.
        doubt: A sentence about positions before it that may have been commits, or ''.
        damage: A sentence for each stored copy with a problem that other logs made up for.
    """

    entries: tuple[Entry, ...]
    position: int
    doubt: str = ""
    damage: tuple[str, ...] = ()


def plan_replay(history: History, target: Target, *, uuid: str, goal: int = -1) -> Replay:
    """Cut the history at the target.

    Args:
        uuid: The cluster UUID of the history.
        goal: The last position that a member or a store knows. `latest` must reach it.

    Raises:
        RefusedError: Transactions before the target are missing, or the logs do not tell which are before it.
    """
    pieces: Sequence[Piece] | None
    if target.seqno is not None:
        pieces = _cut_at_position(history, target.seqno, uuid)
    elif target.time is not None:
        pieces = _cut_at_time(history, target.time, uuid)
    else:
        pieces = history.pieces if _is_complete(history, goal) else None
    if pieces is None:
        raise RefusedError(_describe_shortfall(history, target, uuid, goal))
    position = pieces[-1].high if pieces else history.start
    limit = position + 1 if target.seqno is None else target.seqno
    unproved = [stretch for stretch in history.unproved if stretch[0] <= limit]
    doubt = _describe_doubt(unproved)
    damage = tuple(problem for track, problem in history.broken if track.problem and not track.source.live)
    if doubt and damage and target.seqno is None:  # the damaged logs may have had these commits
        raise RefusedError(
            f"{' '.join(damage)} {doubt} The latest point that can be restored is until={uuid}:{unproved[0][0] - 1}."
            f" To accept the doubt, use until={uuid}:{position}."
        )
    return Replay(tuple(piece.entry for piece in pieces), position, doubt, damage)


def end_with_commit(history: History, position: int) -> Replay:
    """Cut the history after its last commit up to a position. A later replay can continue there in the logs of any member."""
    pieces = _up_to(history.pieces, position)
    while pieces and not pieces[-1].entry.seqno:
        pieces.pop()
    return Replay(tuple(piece.entry for piece in pieces), pieces[-1].high if pieces else history.start)


def _up_to(pieces: Sequence[Piece], position: int) -> list[Piece]:
    kept = [piece for piece in pieces if piece.low <= position]
    if kept and kept[-1].entry.seqno:
        entry = kept[-1].entry.up_to(position)
        kept[-1] = Piece(entry, entry.seqno, entry.last)
    return kept


def _cut_at_position(history: History, seqno: int, uuid: str) -> list[Piece] | None:
    if history.reach < seqno:
        return None
    pieces = _up_to(history.pieces, seqno)
    if unsure := [piece for piece in pieces if piece.high > seqno]:
        raise RefusedError(
            f"A schema change has a position from {unsure[0].low} to {unsure[0].high}, and the binary logs do not tell which."
            f" Use until={uuid}:{unsure[0].low - 1} to end before it, or until={uuid}:{unsure[0].high} to include it."
        )
    return pieces


def _cut_at_time(history: History, time: int, uuid: str) -> list[Piece] | None:
    """Cut before the first transaction at or after a time. Later ones must not claim to be earlier."""
    pieces = history.pieces
    times = {number: piece.entry.time for number, piece in enumerate(pieces) if piece.entry.time is not None}
    late = [number for number, stamp in times.items() if stamp >= time]
    if not late and not any(track.end >= time for track in history.complete):
        return None
    first_late = late[0] if late else len(pieces)
    early = [number for number, stamp in times.items() if stamp < time]
    overtaken = [number for number in early if number > first_late]
    if overtaken:
        # A transaction has the time at which its last statement began. So neighbours may swap across the turn of a second.
        around = [stamp for number, stamp in times.items() if first_late <= number <= overtaken[-1]]
        if min(around) < time - 1 or max(around) > time:
            before = pieces[first_late - 1].high if first_late else history.start
            raise RefusedError(
                f"The times in the binary logs are not in order around {format_utc(time)} UTC: a clock was wrong, or a statement"
                f" ran long. Use until={uuid}:{before} to end before the first transaction with a later time, or"
                f" until={uuid}:{pieces[overtaken[-1]].high} to include all with an earlier time."
            )
    # A transaction from the future belongs to those after it.
    return pieces[: max((number + 1 for number in early if number < first_late), default=0)]


def _is_complete(history: History, goal: int) -> bool:
    """Tell whether the history has all that any source was given."""
    if any(track.source.end == NO_END for track in history.complete):
        return True
    is_covered = all(any(_covers(track, broken) for track in history.complete) for broken, _ in history.broken)
    return bool(history.complete) and is_covered and history.reach >= goal


def _covers(track: Track, broken: Track) -> bool:
    if not broken.problem:  # it has commits that the history lacks
        return False
    is_later = track.end >= broken.source.end
    if min(track.source.position, broken.source.position) < 0:
        return is_later
    # A crashed member may have more than its last known position.
    return track.source.position >= broken.source.position and (is_later or not broken.source.live)


def _describe_shortfall(history: History, target: Target, uuid: str, goal: int) -> str:
    wanted = f"position {goal}, the last known one" if target.is_latest and goal > history.reach else f"until={target}"
    times = [piece.entry.time for piece in history.pieces if piece.entry.time is not None]
    time = f", a transaction of {format_utc(times[-1])} UTC" if times else ""
    return " ".join(
        [
            f"The binary logs do not reach {wanted}.",
            *(problem for _, problem in history.broken),
            f"The latest point that can be restored is until={uuid}:{history.last}{time}.",
        ]
    )


def _describe_doubt(stretches: Sequence[tuple[int, int]]) -> str:
    if not stretches:
        return ""
    names = [str(first) if first == last else f"{first} to {last}" for first, last in stretches[:_SHOWN_STRETCHES]]
    more = " and more" if len(stretches) > _SHOWN_STRETCHES else ""
    return (
        f"Only one member's binary logs cover the positions {', '.join(names)}{more}, and these logs have no transaction for some of"
        " them. That is harmless after a failed statement or a change of the members. But rows that a client wrote there with"
        " sql_log_bin = 0 cannot be restored."
    )
