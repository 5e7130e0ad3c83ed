"""Binary logs in the store of the backups: the copy of new parts, and the times that can be restored."""

from __future__ import annotations

import itertools
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.backups.binlog_stream import BinlogStream, receiver_target, stream_stages
from nornir_stack.tasks.galera.backups.catalog import parse_store
from nornir_stack.tasks.galera.backups.find_binlogs import list_sources
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.tasks.galera.backups.restorable_times import describe_windows, find_windows, merge_windows
from nornir_stack.tasks.galera.backups.restore_plan import RestoreRequest, decide_restore
from nornir_stack.tasks.galera.backups.stream_marks import Stream
from nornir_stack.tasks.galera.list_backups import age_problems, place_problems
from nornir_stack.text import format_utc
from tests.unit.galera.test_backup import DAY, FULL, NOW, ONE, WELL, shelf
from tests.unit.galera.test_restore import EMPTY, LATEST, LIVE, seen

if TYPE_CHECKING:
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
    return replace(
        shelf(*backups), streams=tuple(Stream(labels[name], time=NOW + seconds) for name, seconds in streamed.items())
    )


@pytest.mark.parametrize(
    ("kept", "sources"),
    [
        (store(FULL), [(1, "")]),
        (store(FULL, full=500), [(1, FULL.label)]),
        (store(FULL, NEXT, full=500), [(2, ""), (1, FULL.label)]),
        (store(FULL, NEXT, full=500, next=2 * DAY), [(2, NEXT.label), (1, FULL.label)]),
        (store(FULL, OTHER, full=2 * DAY, next=3 * DAY), [(1, FULL.label), (1, NEXT.label)]),  # it numbers its logs itself
        (store(FULL, replace(NEXT, uuid="other"), next=2 * DAY), [(1, "")]),
    ],
)
def test_logs_of_a_lost_member(kept: BackupStore, sources: list[tuple[int, str]]) -> None:
    """The logs in later backups continue those of a backup. Each stream follows the logs of its own backup."""
    assert [(len(source.stored), source.stream.partition("/")[0]) for source in list_sources(FULL, kept, {})] == sources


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
        (EMPTY, RestoreRequest(until=LATEST), "bucket", f"all before {format_utc(NOW + 500)} UTC"),
        (
            EMPTY,
            RestoreRequest(until=Target(time=NOW + 400)),
            "bucket",
            f"all transactions before {format_utc(NOW + 400)} UTC",
        ),
        (EMPTY, RestoreRequest(backup=FULL.label), "store", "), to db3."),
        (WELL, RestoreRequest(until=LATEST, replace_cluster="t"), "store", "and all later transactions"),
    ],
)
def test_the_place_with_the_later_logs(rows: dict[str, str], wish: RestoreRequest, place: str, said: str) -> None:
    """A restore uses the copy of the backup that has the binary logs, unless the member itself has them."""
    kept = {"store": replace(store(FULL), bucket=store(FULL, full=500))}
    found = decide_restore(seen(rows, kept=kept, logs=LIVE if rows is WELL else None), wish)
    assert found.recovery.place == place
    assert said in found.reasons[0]


def test_a_time_after_the_last_copy() -> None:
    """The error has the last time that can be restored."""
    with pytest.raises(RefusedError, match=f"reach at most {format_utc(NOW + 500)}.*until=latest"):
        decide_restore(seen(EMPTY, kept={"store": store(FULL, full=500)}), RestoreRequest(until=Target(time=NOW + 501)))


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


def test_the_marks_of_release_0_1() -> None:
    """They have only a time. A mark that was cut is not an earlier time."""
    marks = f"now 7\nmark {FULL.label} until streamed {FULL.label} {NOW}\nmark {FULL.label} until.db1 standby {FULL.label} db1 {NOW}"
    assert parse_store(marks).streams == (Stream(FULL.label, "", NOW), Stream(FULL.label, "db1", NOW))
    assert parse_store(marks[:-1]).streams[1].problem == f"{FULL.label}/stream/until.db1 is damaged"


def test_the_order_of_a_new_stream() -> None:
    """The new stream continues the last log in the backup. The streams of other members end after it started."""
    stream = BinlogStream("db3", "store", FULL.label, "/b", ("db1",), to_bucket=False)
    for to_bucket, names in ((True, []), (False, ["receive binary logs"])):
        stages = stream_stages(replace(stream, to_bucket=to_bucket), FULL.logs[-1])
        assert [stage.name for stage in stages] == [*names, "stream binary logs", "stop other streams"]
        assert "mysql-bin.000014" in str(stages[-2])
    with_others = stream_stages(replace(stream, other_logs={"db1": "mysql-bin.000002"}), FULL.logs[-1])
    assert [stage.name for stage in with_others[1:]] == ["stream binary logs", "streams of other members"]
    assert str(receiver_target("#!/bin/sh\nset -- '/b/my shop/label/stream' 192.0.2.9:4570\n")) == "/b/my shop/label/stream"
    assert receiver_target("") is None
