"""Turn the files in the staging folder into a data directory: verify them, apply the increments, and replay the binary logs."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.backups.choose_backup import Recovery
from nornir_stack.tasks.galera.backups.fetch import UNIT, source_folder, staging_folder
from nornir_stack.tasks.galera.backups.log_index import Entry, Track, format_stamp, parse_stamp, parse_track
from nornir_stack.tasks.galera.backups.merge_binlogs import merge_tracks
from nornir_stack.tasks.galera.backups.replay_plan import Replay, plan_replay
from nornir_stack.tasks.galera.backups.verify_and_delete import SAME_RELEASE
from nornir_stack.tasks.storage.door import DAY_SECONDS, run_transient_unit, show_unit_transfer
from nornir_stack.text import format_utc

PREPARE = SAME_RELEASE + read_script("unpack_and_free.sh", "prepare_data.sh")
PRIVATE_SERVER = read_script("private_server.sh")
REPLAY = PRIVATE_SERVER + read_script("replay_binlogs.sh")
INDEX = read_script("join_parts.sh", "index_binlogs.sh")
_INDEX_PROGRAM = read_script("index_binlog.awk")
_PROGRESS = "progress.json"


@dataclass(frozen=True)
class Progress:
    """How far the data in the staging folder is. Only the run that wrote it reads it.

    Attributes:
        position: That of the last transaction.
        reached: The same with the cluster UUID and the time, for people.
        next_logs: For the members whose own logs were complete, the first log that may get more transactions.
    """

    position: int
    reached: str
    warnings: Sequence[str] = ()
    next_logs: Mapping[str, str] = field(default_factory=dict)


def prepare_backups(node: Node, backups: Sequence[Backup]) -> None:
    """Verify the files of a full backup and its increments in the staging folder, and make one data directory of them."""
    stage = staging_folder(node)
    labels = [one.label for one in backups]
    checksums = "".join(f"{one.checksum} " for one in backups)
    what = f"prepare {', '.join(labels)} in {stage}"
    with show_unit_transfer(node, UNIT, "zstd", backups[0].unpacked_size):
        run_transient_unit(node, UNIT, PREPARE, stage, checksums, *labels, description=what, diff=f"+{stage}/data")


def read_tracks(node: Node, recovery: Recovery) -> list[Track]:
    """Verify and index the received binary logs. A dry run has none."""
    time = recovery.target.time
    times = (format_stamp(time - 1), format_stamp(time)) if time else ("0", "0")
    tracks = []
    for number, source in enumerate(recovery.sources):
        folder = source_folder(number)
        begin = ("", "") if number else (recovery.backup.binlog, str(recovery.backup.offset))
        values = (f"{staging_folder(node)}/from", _INDEX_PROGRAM, folder, source.stream, *times, *begin, *source.stored)
        done = node.change(sh(INDEX, *values, label=f"verify the binary logs of {source.member}"), timeout=DAY_SECONDS)
        if not node.dry_run:
            tracks.append(parse_track(done.stdout, source, folder))
    return tracks


def plan_to_target(recovery: Recovery, tracks: Sequence[Track], start: int) -> Replay:
    """Return the transactions from the position `start` to the target. Raise RefusedError if the logs do not lead there."""
    if not tracks:
        return Replay((), start)
    history = merge_tracks(tracks, recovery.backup.seqno, start)
    return plan_replay(history, recovery.target, uuid=recovery.backup.uuid, goal=recovery.goal)


def replay_entries(node: Node, entries: Sequence[Entry], description: str, *, record: str = "") -> None:
    """Start a private server on the prepared data, and replay transactions.

    Args:
        record: The label of a backup. The queries that it recorded are repeated afterwards.
    """
    stage = staging_folder(node)
    node.write_file(f"{stage}/replay.txt", format_slices(entries), mode="0600")
    run_transient_unit(node, UNIT, REPLAY, stage, record, description=description)


def format_slices(entries: Sequence[Entry]) -> str:
    """Return the text of replay.txt: a line for each stretch of entries that follow each other in one log."""
    slices: list[tuple[str, str, int, int]] = []
    for entry in entries:
        first = entry.line
        if slices and (slices[-1][1], slices[-1][3] + 1) == (entry.table, entry.line):
            first = slices.pop()[2]
        slices.append((entry.log, entry.table, first, entry.line + entry.count - 1))
    return "".join(f"{log} {table} {first} {last}\n" for log, table, first, last in slices)


def replay_and_save(node: Node, recovery: Recovery, replay: Replay, complete: Sequence[Track] = ()) -> Progress:
    """Replay transactions, and save how far the data is then."""
    backup, stage = recovery.backup, staging_folder(node)
    what = f"replay the binary logs until {recovery.target}" if recovery.target else "test the data with a private server"
    replay_entries(node, replay.entries, what)
    stamp = "" if node.dry_run else (node.read_file(f"{stage}/reached.txt") or "").strip()
    time = parse_stamp(stamp) if stamp else backup.finished
    progress = Progress(
        replay.position,
        reached=f"{backup.uuid}:{replay.position} of {format_utc(time)} UTC",
        warnings=tuple(filter(None, (*replay.damage, replay.doubt))),
        next_logs={track.source.member: track.next_log for track in complete if track.source.live},
    )
    node.write_file(f"{stage}/{_PROGRESS}", json.dumps(asdict(progress)), mode="0600")
    return progress


def prepare_to_target(node: Node, recovery: Recovery) -> Progress:
    """Bring the data to the target. The logs are verified first, because that is quicker than unpacking the backup."""
    replay = plan_to_target(recovery, read_tracks(node, recovery), recovery.backup.seqno)
    prepare_backups(node, recovery.backups)
    return replay_and_save(node, recovery, replay)


def read_progress(task: Task) -> Result[Progress | None]:
    """Read how far the data in the staging folder is. A dry run has no data there."""
    node = Node(task)
    text = None if node.dry_run else node.read_file(f"{staging_folder(node)}/{_PROGRESS}")
    return node.result(Progress(**json.loads(text)) if text else None)
