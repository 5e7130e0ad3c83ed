"""Whose backups a store has, which of them `until=latest` follows, and whose binary logs continue them."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.backups.backup_plan import expired_backups
from nornir_stack.tasks.galera.backups.bucket import other_password_folders
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, separate_foreign
from nornir_stack.tasks.galera.backups.choose_cluster import timeline_problems
from nornir_stack.tasks.galera.backups.find_binlogs import NO_END, LiveLog, LiveLogs, list_sources
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.tasks.galera.backups.restorable_times import find_windows
from nornir_stack.tasks.galera.backups.restore_plan import RestorePlan, RestoreRequest, decide_restore
from nornir_stack.tasks.galera.backups.stream_marks import Stream
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_backup import FULL, NOW, WELL, shelf
from tests.unit.galera.test_restore import EMPTY, LATEST, seen

if TYPE_CHECKING:
    from collections.abc import Mapping

PRODUCTION, COPY, NEW_HOSTS = ("10.0.0.1", "10.0.0.2"), ("10.0.9.1",), ("10.0.5.1",)


def taken(hour: int, timeline: str, members: tuple[str, ...] = PRODUCTION, *, precedes_restore: bool = False) -> Backup:
    time = NOW + hour * 3600
    names = {"label": f"20261118T{hour:02}0000Z-full", "uuid": uuid(timeline)}
    return replace(FULL, **names, started=time - 10, finished=time, members=members, precedes_restore=precedes_restore)  # type: ignore[arg-type]


FIRST = taken(1, "A")


def store_of(*backups: Backup, me: tuple[str, ...] = PRODUCTION, streamed: Mapping[str, int] | None = None) -> BackupStore:
    streams = tuple(Stream(label, time=time) for label, time in (streamed or {}).items())
    return separate_foreign(replace(shelf(*backups), streams=streams), me)


def latest(store: BackupStore, rows: Mapping[str, str] = EMPTY, label: str = "") -> RestorePlan:
    return decide_restore(seen(rows, kept={"store": store}), RestoreRequest(backup=label, until=LATEST, replace_cluster="t"))


def test_production_ignores_the_backups_of_a_test_system() -> None:
    """It neither restores nor deletes them."""
    store = store_of(FIRST, taken(2, "B", COPY), taken(3, "B", COPY))
    assert (latest(store).backup, latest(store).is_foreign) == (FIRST, False)
    assert expired_backups(Survey({"store": store}), keep_full=1) == []


def test_a_test_system_is_refreshed_from_production() -> None:
    plan = latest(store_of(FIRST, taken(2, "B", COPY, precedes_restore=True), me=COPY))
    assert (plan.backup, plan.is_foreign) == (FIRST, True)
    assert "from another cluster with this name, on 10.0.0.1 and 10.0.0.2" in plan.reasons[-1]


def test_new_hosts_must_choose_between_two_clusters() -> None:
    store = store_of(FIRST, taken(2, "B", COPY), me=NEW_HOSTS)
    with pytest.raises(RefusedError, match=f"Add backup={FIRST.label} for 10.0.0.1 and 10.0.0.2 or backup="):
        latest(store)
    assert latest(store, label=FIRST.label).backup == FIRST


def test_a_cluster_that_moved_keeps_its_backups() -> None:
    assert store_of(FIRST, taken(2, "A", NEW_HOSTS), me=NEW_HOSTS).foreign == ()


def test_latest_follows_the_timeline_of_the_last_restore() -> None:
    given_up, restored = taken(2, "A", precedes_restore=True), taken(3, "B")
    assert latest(store_of(FIRST, given_up, restored)).backup == restored
    with pytest.raises(RefusedError, match=f"A restore began after {given_up.label}"):
        latest(store_of(FIRST, given_up))
    assert latest(store_of(FIRST, given_up), WELL).backup.uuid == uuid("A"), "that restore has replaced nothing"


def test_a_damaged_backup_of_the_new_timeline_is_named():
    store = store_of(FIRST, taken(2, "A", precedes_restore=True))
    with pytest.raises(RefusedError, match=r"its manifest is damaged\. A restore began after"):
        latest(replace(store, damaged={taken(3, "B").label: "its manifest is damaged"}))


def test_a_cluster_that_was_deployed_again() -> None:
    """After a loss, the schedule has backed up a new and empty cluster. That neither hides nor expires the real backups."""
    real, empty = replace(FIRST, origin=uuid("A")), replace(taken(2, "B"), origin=uuid("B"))
    with pytest.raises(RefusedError, match=f"created again after {real.label}"):
        latest(store_of(real, empty))
    assert expired_backups(Survey({"store": store_of(real, empty)}), keep_full=1, origin=empty.origin) == []
    restored = replace(taken(3, "C"), origin=real.origin)
    assert latest(store_of(real, empty, restored)).backup == restored


def test_a_clone_with_the_same_addresses() -> None:
    """Production still copied its binary logs after the first backup of the clone."""
    with pytest.raises(RefusedError, match="Two clusters with the same addresses"):
        latest(store_of(FIRST, taken(2, "B"), streamed={FIRST.label: NOW + 3 * 3600}))


def test_an_older_backup_whose_logs_reach_further() -> None:
    """No stream follows the backup before an upgrade."""
    store = store_of(FIRST, replace(taken(2, "A"), member="db2"), streamed={FIRST.label: NOW + 3 * 3600})
    assert latest(store).backup == FIRST
    ((_, end),) = find_windows(Survey({"store": store}))
    assert decide_restore(seen(EMPTY, kept={"store": store}), RestoreRequest(until=Target(time=end))).backup == FIRST


def test_a_cluster_without_a_backup_of_its_own() -> None:
    stores = Survey({"store": store_of(FIRST)})
    assert [len(timeline_problems(stores, [uuid(letter)])) for letter in "AB"] == [0, 1]


def logs(*ages: int, first: int = 13) -> LiveLogs:
    """Return logs that were created so many seconds before the backup began."""
    return LiveLogs(
        tuple(LiveLog(f"mysql-bin.{number:06}", FIRST.started - age) for number, age in enumerate(ages, first)), NO_END
    )


@pytest.mark.parametrize(
    ("live", "sources"),
    [
        ({}, ["db3 parts", "db1 parts.db1"]),
        ({"db1": logs(900, 500, 5), "db3": logs(900, 0)}, ["db3 ", "db3 000013", "db1 000014"]),
        ({"db1": logs(-500)}, ["db3 parts", "db1 000013", "db1 parts.db1"]),  # it has taken an SST since
        ({"db3": logs(-20, first=14)}, ["db3 000014", "db3 parts", "db1 parts.db1"]),  # the older logs were purged
    ],
)
def test_whose_logs_continue_a_backup(live: dict[str, LiveLogs], sources: list[str]) -> None:
    """A stream is only needed if its member no longer has these logs."""
    store = replace(shelf(FIRST), streams=(Stream(FIRST.label, "", NOW + 4000), Stream(FIRST.label, "db1", NOW + 5000)))
    found = list_sources(FIRST, store, live)
    assert [f"{one.member} {one.live[-6:] or one.stream.rpartition('/')[2]}" for one in found] == sources


@pytest.mark.parametrize(("folder", "is_other"), [("shop/", False), ("shop.0123456789ab/", True), ("shop2/", False)])
def test_a_mistyped_password_of_the_bucket(folder: str, is_other: bool) -> None:
    assert bool(other_password_folders([folder], "shop")) == is_other


@pytest.mark.parametrize("until", [LATEST, Target(time=NOW + 3 * 3600), Target(seqno=9)], ids=str)
def test_an_unreadable_newer_backup_is_never_skipped(until: Target) -> None:
    """The refusal names it, and the older backup that the operator can ask for."""
    newer = "20261118T130000Z-full"
    store = replace(store_of(FIRST, streamed={FIRST.label: NOW + 4 * 3600}), damaged={newer: f"{newer} is damaged"})
    with pytest.raises(RefusedError, match=f"store: {newer} is damaged.* backup={FIRST.label}"):
        decide_restore(seen(EMPTY, kept={"store": store}), RestoreRequest(until=until))
    earlier = RestoreRequest(until=Target(time=FIRST.finished + 9))
    assert decide_restore(seen(EMPTY, kept={"store": store}), earlier).backup == FIRST


def test_a_damaged_mark_of_an_old_stream_does_not_matter() -> None:
    newer = taken(2, "A")
    streams = (Stream(FIRST.label, problem="damaged"), Stream(newer.label, time=newer.finished + 9))
    assert latest(replace(shelf(FIRST, newer), streams=streams)).backup == newer
