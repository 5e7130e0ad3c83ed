"""Binary logs in the store of the backups: the copy of new parts, and the times that can be restored."""

from __future__ import annotations

import itertools
import os
import subprocess
import time
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.errors import RefusedError
from nornir_stack.results import Survey
from nornir_stack.tasks.galera.backups.binlog_stream import (
    STREAM_BINLOGS,
    BinlogStream,
    StreamInputs,
    receiver_target,
    stream_stages,
)
from nornir_stack.tasks.galera.backups.binlogs import find_binlogs, format_time
from nornir_stack.tasks.galera.backups.bucket import parse_bucket
from nornir_stack.tasks.galera.backups.catalog import parse_store
from nornir_stack.tasks.galera.backups.restore_plan import RestoreRequest, decide_restore
from nornir_stack.tasks.galera.backups.restore_run import JOIN_PARTS
from nornir_stack.tasks.galera.backups.windows import describe_windows, find_windows, merge_windows
from nornir_stack.tasks.galera.list_backups import age_problems, place_problems
from tests.unit.galera.test_backup import DAY, FULL, NOW, ONE, WELL, shelf
from tests.unit.galera.test_restore import EMPTY, LIVE, seen

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore

NEXT = replace(
    FULL,
    label="20261102T000000Z-full",
    started=NOW + DAY - 60,
    finished=NOW + DAY,
    binlog="mysql-bin.000014",
    logs=("mysql-bin.000013", "mysql-bin.000014"),
)
OTHER = replace(NEXT, member="db2")


def store(*backups: Backup, **streamed: int) -> BackupStore:
    """Return a store. `streamed` has the seconds after NOW up to which logs continue `full`, `next`."""
    labels = {"full": FULL.label, "next": NEXT.label}
    return replace(shelf(*backups), streamed={labels[name]: NOW + seconds for name, seconds in streamed.items()})


@pytest.mark.parametrize(
    ("kept", "stored", "stream"),
    [
        (store(FULL), 1, ""),
        (store(FULL, full=500), 1, FULL.label),
        (store(FULL, NEXT, full=500), 2, ""),  # the next backup has more logs than the old stream
        (store(FULL, NEXT, full=500, next=2 * DAY), 2, NEXT.label),
        (store(FULL, NEXT, full=2 * DAY), 1, FULL.label),  # the stream has the logs of the next backup too
        (store(FULL, OTHER, full=2 * DAY, next=3 * DAY), 1, FULL.label),  # another member numbers its logs itself
    ],
)
def test_logs_of_a_lost_member(kept: BackupStore, stored: int, stream: str) -> None:
    """The stream that reaches furthest continues the logs in the backups. No log is used twice."""
    found = find_binlogs(FULL, kept)
    assert (len(found.stored), found.stream) == (stored, stream and f"{stream}/stream")
    assert find_binlogs(FULL, kept, ("mysql-bin.000014", "mysql-bin.000015")).stream == "", "the member itself has later logs"


@pytest.mark.parametrize(
    ("kept", "windows"),
    [
        (store(), []),
        (store(FULL), []),
        (store(FULL, full=500), [(0, 500)]),
        (store(FULL, NEXT), [(0, DAY - 60)]),
        (store(FULL, NEXT, full=DAY + 30, next=2 * DAY), [(0, 2 * DAY)]),
        (store(FULL, OTHER, full=DAY + 30, next=2 * DAY), [(0, 2 * DAY)]),
        (store(FULL, OTHER, full=500, next=2 * DAY), [(0, 500), (DAY, 2 * DAY)]),
        (store(replace(ONE, base="lost"), next=500), []),
    ],
)
def test_times_that_can_be_restored(kept: BackupStore, windows: list[tuple[int, int]]) -> None:
    """A period begins with a backup and ends with its binary logs. The next backup continues it, also from another member."""
    found = find_windows(Survey({"store": kept}))
    assert [(start - NOW, end - NOW) for start, end in found] == windows
    lines = describe_windows(found)
    assert len([line for line in lines if line.startswith("Gap from ")]) == max(len(windows) - 1, 0)


@pytest.mark.parametrize(
    ("rows", "wish", "place", "said"),
    [
        (EMPTY, RestoreRequest(latest=True), "bucket", f"all transactions before {format_time(NOW + 500)} UTC"),
        (EMPTY, RestoreRequest(until=NOW + 400), "bucket", f"all transactions before {format_time(NOW + 400)} UTC"),
        (EMPTY, RestoreRequest(backup=FULL.label), "store", "to db3."),
        (WELL, RestoreRequest(latest=True, replace_cluster="t"), "store", "and all later transactions"),
    ],
)
def test_the_place_with_the_later_logs(rows: dict[str, str], wish: RestoreRequest, place: str, said: str) -> None:
    """A restore uses the copy of the backup that has the binary logs, unless the member itself has them."""
    kept = {"store": replace(store(FULL), bucket=store(FULL, full=500))}
    found = decide_restore(seen(rows, kept=kept, logs=LIVE if rows is WELL else None), wish)
    assert (found.storage_host, found.until) == (place, wish.until_text)
    assert said in found.reasons[0]


def test_a_time_after_the_last_copy() -> None:
    """The error has the last time that can be restored."""
    with pytest.raises(RefusedError, match=f"reach at most {format_time(NOW + 500)}.*until=latest"):
        decide_restore(seen(EMPTY, kept={"store": store(FULL, full=500)}), RestoreRequest(until=NOW + 501))


WINDOWS = st.lists(st.tuples(st.integers(0, 30), st.integers(0, 30)).map(lambda pair: (min(pair), max(pair))), max_size=8)


@given(WINDOWS)
def test_merged_periods(windows: list[tuple[int, int]]) -> None:
    """Merged periods have the same seconds as before, and gaps between them. Merging them again changes nothing."""

    def seconds(periods: list[tuple[int, int]]) -> set[int]:
        return {second for start, end in periods for second in range(start * 2, end * 2 + 1)}

    merged = merge_windows(windows)
    assert seconds(merged) == seconds(windows)
    assert all(end < start for (_, end), (start, _) in itertools.pairwise(merged))
    assert merge_windows(merged) == merged


def test_a_stream_that_stands_still() -> None:
    """The check for cron and galera.status report binary logs that end more than an hour ago."""
    for seconds, count in ((3600, 0), (3601, 1)):
        late = Survey({"store": replace(store(FULL, full=0), now=NOW + seconds)})
        assert len(age_problems(late, DAY)) == len(place_problems(late)) == count


def test_how_far_binary_logs_are_in_a_store() -> None:
    """The time of each stream is read from a bucket and from a folder."""
    line = f"streamed {FULL.label} {NOW + 5}\n"
    bucket = parse_bucket(f"{NOW}\n{line}{ONE.as_json()}{line}{FULL.as_json()}", "t")
    assert (bucket.backups, bucket.streamed) == ((FULL, ONE), {FULL.label: NOW + 5})
    assert parse_store(f"free 1 1\nnow 7\n{line}").streamed == {FULL.label: NOW + 5}


def test_the_order_of_a_new_stream() -> None:
    """The new stream continues the last log in the backup. The streams of other members end after it started."""
    stream = BinlogStream("db3", "store", FULL.label, "/b", ("db1",), to_bucket=False)
    for to_bucket, names in ((True, []), (False, ["receive binary logs"])):
        stages = stream_stages(replace(stream, to_bucket=to_bucket), StreamInputs(FULL.logs, "192.0.2.9"))
        assert [stage.name for stage in stages] == [*names, "stream binary logs", "stop other streams"]
        assert "mysql-bin.000014" in str(stages[-2])
    with_standby = stream_stages(replace(stream, standbys={"db1": "mysql-bin.000002"}), StreamInputs(FULL.logs, "192.0.2.9"))
    assert [stage.name for stage in with_standby[1:]] == ["stream binary logs", "standby streams"]
    assert str(receiver_target("#!/bin/sh\nset -- '/b/my shop/label/stream' 192.0.2.9:4570\n")) == "/b/my shop/label/stream"
    assert receiver_target("") is None


BINLOG = b"\xfebin"


class Streamed:
    """A member with binary logs, and the script that copies them into a folder."""

    def __init__(self, folder: Path) -> None:
        self.data, self.store, self.state = folder / "data", folder / "store", folder / "position"
        for path in (self.data, self.store, folder / "bin"):
            path.mkdir()
        for name, script in (("mariadb", "exit 0"), ("sleep", "kill $PPID")):  # one pass
            (folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / "bin" / name).chmod(0o755)
        self.environment = {**os.environ, "PATH": f"{folder}/bin:{os.environ['PATH']}"}

    def write(self, number: int, text: bytes, created: bytes = b"first") -> None:
        """Append to a log."""
        path = self.data / f"mysql-bin.{number:06}"
        with path.open("ab") as file:
            file.write(text if file.tell() else BINLOG + created.ljust(30, b"-") + text)
        logs = sorted(path.name for path in self.data.glob("*.[0-9]*"))
        (self.data / "mysql-bin.index").write_text("".join(f"./{name}\n" for name in logs))

    def copy(self) -> int:
        words = [f"store={self.store}\n{STREAM_BINLOGS}", "sh", "/logs", "label", "mysql-bin.000014", self.data]
        words += [self.data / "mysql-bin.index", self.state, ""]
        return subprocess.run(["sh", "-c", *map(str, words)], env=self.environment, check=False, capture_output=True).returncode

    def joined(self, folder: Path) -> dict[str, bytes]:
        """Return the logs as a restore joins them, without the flag of a log in use."""
        folder.mkdir()
        subprocess.run(
            ["sh", "-c", JOIN_PARTS, "sh", str(folder), str(self.store / "logs/parts")], check=True, capture_output=True
        )
        return {path.name: path.read_bytes().replace(b"\x01", b"-", 1) for path in folder.iterdir()}

    def logs(self, *numbers: int) -> dict[str, bytes]:
        return {name: (self.data / name).read_bytes() for name in (f"mysql-bin.{number:06}" for number in numbers)}


@pytest.mark.heavy
def test_copies_only_new_parts(tmp_path: Path) -> None:
    """Each pass copies what is new. A restore joins the parts to the same logs, and finds a missing part."""
    member = Streamed(tmp_path)
    member.write(13, b"in the backup")
    member.write(14, b"one")
    before = int(time.time())
    member.copy()
    member.write(14, b"two")
    member.write(15, b"three")
    member.write(16, b"four")
    for _ in range(2):
        member.copy()
    parts = sorted(path.name for path in (member.store / "logs/parts").iterdir())
    assert parts == [f"mysql-bin.0000{log}.{offset:012}" for log, offset in ((14, 0), (14, 37), (15, 0), (16, 0))]
    assert member.joined(tmp_path / "joined") == member.logs(14, 15, 16)
    word, label, until = (member.store / "logs/until").read_text().split()
    assert (word, label, int(until) >= before) == ("streamed", "label", True)
    (member.store / "logs/parts" / parts[0]).unlink()
    with pytest.raises(subprocess.CalledProcessError):
        member.joined(tmp_path / "again")


@pytest.mark.heavy
def test_logs_that_do_not_continue(tmp_path: Path) -> None:
    """After a state transfer, another log can have the same name. The copy ends, and the store keeps what it has."""
    member = Streamed(tmp_path)
    member.write(14, b"one")
    member.copy()
    kept = {path.name: path.read_bytes() for path in (member.store / "logs/parts").iterdir()}
    (member.data / "mysql-bin.000014").unlink()
    member.write(14, b"other and longer", created=b"second")
    assert member.copy() == 3
    (member.data / "mysql-bin.000014").unlink()
    member.write(20, b"later")
    assert member.copy() == 3
    assert {path.name: path.read_bytes() for path in (member.store / "logs/parts").iterdir()} == kept
