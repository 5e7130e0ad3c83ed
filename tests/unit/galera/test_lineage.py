"""Whose backups a store has, which of them `until=latest` follows, and whose binary logs continue them."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.backups.binlogs import NO_END, LiveLogs, choose_binlogs
from nornir_stack.tasks.galera.backups.bucket import parse_bucket
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, separate_foreign
from nornir_stack.tasks.galera.backups.lineage import timeline_problems
from nornir_stack.tasks.galera.backups.plan import expired_backups
from nornir_stack.tasks.galera.backups.restore_plan import RestorePlan, RestoreRequest, decide_restore
from nornir_stack.tasks.galera.backups.windows import find_windows
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_backup import FULL, NOW, WELL, shelf
from tests.unit.galera.test_restore import EMPTY, seen

if TYPE_CHECKING:
    from collections.abc import Mapping

PRODUCTION, COPY, NEW_HOSTS = ("10.0.0.1", "10.0.0.2"), ("10.0.9.1",), ("10.0.5.1",)


def taken(hour: int, timeline: str, members: tuple[str, ...] = PRODUCTION, *, precedes_restore: bool = False) -> Backup:
    time = NOW + hour * 3600
    names = {"label": f"20261118T{hour:02}0000Z-full", "uuid": uuid(timeline)}
    return replace(FULL, **names, started=time - 10, finished=time, members=members, precedes_restore=precedes_restore)  # type: ignore[arg-type]


FIRST = taken(1, "A")


def store_of(*backups: Backup, me: tuple[str, ...] = PRODUCTION, streamed: Mapping[str, int] | None = None) -> BackupStore:
    return separate_foreign(replace(shelf(*backups), streamed=streamed or {}), me)


def latest(store: BackupStore, rows: Mapping[str, str] = EMPTY, label: str = "") -> RestorePlan:
    return decide_restore(seen(rows, kept={"store": store}), RestoreRequest(backup=label, latest=True, replace_cluster="t"))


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
    assert decide_restore(seen(EMPTY, kept={"store": store}), RestoreRequest(until=end)).backup == FIRST


def test_a_cluster_without_a_backup_of_its_own() -> None:
    stores = Survey({"store": store_of(FIRST)})
    assert [len(timeline_problems(stores, [uuid(letter)])) for letter in "AB"] == [0, 1]


def logs(end: int, *ages: int) -> LiveLogs:
    """Return logs from number 13 on, which were created so many seconds before the backup began."""
    return LiveLogs({f"mysql-bin.{13 + number:06}": FIRST.started - age for number, age in enumerate(ages)}, end)


@pytest.mark.parametrize(
    ("live", "until", "member", "first"),
    [
        ({"db1": logs(NO_END, 900), "db3": logs(NO_END, 900, 0)}, NO_END, "", "mysql-bin.000014"),
        ({"db1": logs(NO_END, 900, 500, 5), "db3": logs(NOW + 4000, 900, 0)}, NO_END, "db1", "mysql-bin.000014"),
        ({"db1": logs(NO_END, 900), "db3": logs(NOW + 4000, 900, 0)}, NOW + 3900, "", "mysql-bin.000014"),
        ({"db1": logs(NO_END, -500)}, NO_END, "", ""),  # it has taken an SST since
    ],
)
def test_whose_logs_continue_a_backup(live: dict[str, LiveLogs], until: int, member: str, first: str) -> None:
    sources = choose_binlogs(FIRST, shelf(FIRST), live, until)
    assert (sources.other_member, sources.live) == (member, first)


def test_the_stream_of_a_standby() -> None:
    lines = f"streamed {FIRST.label} {NOW + 4000}\nstandby {FIRST.label} db1 {NOW + 5000}\n"
    sources = latest(parse_bucket(f"{NOW}\n{FIRST.as_json()}{lines}", "t")).binlogs
    assert (sources.parts, sources.end) == (f"{FIRST.label}/stream/parts.db1", NOW + 5000)


@pytest.mark.parametrize(("folder", "count"), [("shop/", 1), ("shop.0123456789ab/", 1), ("shop2/", 0)])
def test_a_mistyped_password_of_the_bucket(folder: str, count: int) -> None:
    assert len(parse_bucket(f"{NOW}\n\nfolder {folder}\n", "shop").unreadable) == count
