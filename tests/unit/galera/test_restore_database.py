"""`galera.restore_database` and `galera.test_restore` work next to the present data, and delete only their own folder."""

from __future__ import annotations

import signal
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import pytest

from nornir_stack import UsageError
from nornir_stack.reports.report import Interrupted
from nornir_stack.tasks.galera import restore_drill
from nornir_stack.tasks.galera.backups.restore_markers import RestoreMarker
from nornir_stack.tasks.galera.restore_database import restore_database
from tests.unit.galera.backed_up_cluster import FAILURE, RECENT, STAGING, Cluster, unit_arguments
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack import Chain
    from nornir_stack.reports.report import Report
    from nornir_stack.results.events import Event
    from tests.unit.scripted import Script

COPY = partial(restore_database, database="shop", target="rescue")
DRILL = restore_drill.test_restore
BOTH = pytest.mark.parametrize("command", [COPY, DRILL], ids=["restore_database", "test_restore"])
PREPARATION = [f"db3: create {STAGING}", f"db3: send {RECENT.label} to db3", f"db3: prepare {RECENT.label} in {STAGING}"]
SNAPSHOT = "Binlog_snapshot_file\tmysql-bin.000013\nBinlog_snapshot_position\t385\n"
ROWS = "`shop`.`orders`\t1200\n"


@pytest.fixture
def cluster(scripted: Script) -> Cluster:
    cluster = Cluster(scripted)
    cluster["db3"].add(RECENT)
    for name in cluster.members:
        cluster.site[name].answer("look for the database")
    cluster.site["db3"].answer("verify the binary logs", "log mysql-bin.000013\nstart")
    cluster.site["db3"].answer("find the recorded position", "0")
    return cluster


def leave_file(cluster: Cluster, step: str, name: str, text: str) -> None:
    """Let a step write a file into the staging folder."""
    host = cluster.site["db3"]
    host.answer(step, lambda _: host.files.update({f"{STAGING}/{name}": text}))


def list_warnings(report: Report) -> list[str]:
    return [warning for stage in report.stages for warning in stage.warnings]


def assert_cleaned_up(cluster: Cluster) -> None:
    assert cluster["db3"].list_folder("/var/lib/mysql") == ["mysql_data"]
    assert cluster["db3"].data == "present rows"
    assert cluster["db3"].list_folder() == [RECENT.label]


@pytest.mark.parametrize("comment", ["", "comment unfinished restore"])
def test_the_tables_go_into_the_new_database(cluster: Cluster, comment: str) -> None:
    """The database does not exist, or is the rest of an interrupted run. The report names what was not copied."""
    cluster.site["db2"].answer("look for the database", comment)
    leave_file(cluster, "into rescue", "warnings.txt", "The view few was not copied.")
    report = cluster.site.run(COPY())
    assert (report.ok, list_warnings(report)) == (True, ["db3: The view few was not copied."])
    changes = [change for change in cluster.site.changes if "write" not in change and "private server" not in change]
    assert changes == [*PREPARATION, f"db3: copy shop from {RECENT.label} into rescue", f"db3: delete {STAGING}"]
    (copy,) = cluster.site["db3"].commands("into rescue")
    assert unit_arguments(copy) == (STAGING, "shop", "", "rescue", f"shop from {RECENT.label}", "db3", "978")
    assert_cleaned_up(cluster)


@pytest.mark.parametrize("comment", ["comment ", "comment our orders"])
def test_an_existing_database_is_refused(cluster: Cluster, comment: str) -> None:
    """One member that has the database is enough."""
    cluster.site["db2"].answer("look for the database", comment)
    assert "The database rescue exists already" in cluster.site.refusal(COPY())


def test_a_complete_copy_is_not_repeated(cluster: Cluster) -> None:
    """The operator may have changed its rows."""
    cluster.site["db1"].answer("look for the database", f"comment shop from {RECENT.label}")
    assert cluster.site.run(COPY()).exit_code == 0
    assert cluster.site.changes == []


@BOTH
def test_the_data_of_an_unfinished_restore_stays(cluster: Cluster, command: Callable[[], Chain]) -> None:
    """All three commands use the same staging folder."""
    cluster.site["db3"].files[f"{STAGING}/staged.json"] = RestoreMarker(RECENT.label).as_json()
    assert "unfinished galera.restore" in cluster.site.refusal(command())


@BOTH
def test_a_backup_with_another_password_is_refused(cluster: Cluster, command: Callable[[], Chain]) -> None:
    """The refusal comes before the transfer."""
    cluster["db3"].add(replace(RECENT, password_id="old"))
    assert "is encrypted" in cluster.site.refusal(command())


@BOTH
def test_the_disk_of_the_member_is_not_filled(cluster: Cluster, command: Callable[[], Chain]) -> None:
    """Galera ends a member whose disk is full."""
    cluster["db3"].free_mib = 20
    assert "are free next to the data" in cluster.site.refusal(command())


@BOTH
def test_a_failure_leaves_no_staging_folder(cluster: Cluster, command: Callable[[], Chain]) -> None:
    """The folder has a copy of all data."""
    cluster.site["db3"].answer(f"prepare {RECENT.label}", FAILURE)
    assert FAILURE.err in reasons(cluster.site.run(command()))
    assert cluster.site.changes == [*PREPARATION, f"db3: delete {STAGING}"]
    assert_cleaned_up(cluster)


@BOTH
def test_an_interruption_in_the_preflight_deletes_nothing(cluster: Cluster, command: Callable[[], Chain]) -> None:
    """The run has not begun to use the staging folder."""

    def interrupt(event: Event) -> None:
        if (event.kind, event.path) == ("decided", "preflight"):
            signal.raise_signal(signal.SIGINT)

    cluster.site["db3"].files[f"{STAGING}/other"] = ""
    with pytest.raises(Interrupted):
        cluster.site.run(command(), listeners=[interrupt])
    assert cluster.site.changes == []


def test_no_cleanup_without_a_staging_folder(cluster: Cluster) -> None:
    """No unit is stopped."""
    cluster.site["db3"].answer(f"create {STAGING}", FAILURE)
    assert FAILURE.err in reasons(cluster.site.run(COPY()))
    assert cluster.site.changes == [f"db3: create {STAGING}"]


@pytest.mark.parametrize(("restored", "problem"), [(ROWS, ""), (ROWS.replace("1200", "7"), "has 7 instead of 1200 rows")])
def test_restored_tables_are_compared(cluster: Cluster, restored: str, problem: str) -> None:
    """The copy is deleted even if a table differs."""
    leave_file(cluster, f"send {RECENT.label}", f"from/{RECENT.label}/tables/results.txt", SNAPSHOT + ROWS)
    leave_file(cluster, "query the tables of", "found.txt", restored)
    report = cluster.site.run(DRILL())
    assert (report.exit_code, list_warnings(report)) == (1 if problem else 0, [])
    assert problem in reasons(report)
    assert_cleaned_up(cluster)


@pytest.mark.parametrize(("count", "exit_code"), [("`shop`.`large`\t9\n", 0), ("", 1)])
def test_a_table_that_the_backup_did_not_count(cluster: Cluster, count: str, exit_code: int) -> None:
    """It is named, and must be readable in the restored data."""
    record = f"from/{RECENT.label}/tables"
    query = "SELECT '`shop`.`large`', COUNT(*) FROM `shop`.`large`;\n"
    leave_file(cluster, f"send {RECENT.label}", f"{record}/results.txt", SNAPSHOT + ROWS)
    leave_file(cluster, "replay the binary logs until", f"{record}/queries.sql", query)
    leave_file(cluster, "query the tables of", "found.txt", ROWS + count)
    report = cluster.site.run(DRILL())
    assert report.exit_code == exit_code
    if exit_code:
        assert "shop.large cannot be read" in reasons(report)
    else:
        assert "had no time to count shop.large" in " ".join(line for stage in report.stages for line in stage.decided)


def test_a_backup_without_a_record_gets_a_warning(cluster: Cluster) -> None:
    """The test compares no table."""
    leave_file(cluster, f"send {RECENT.label}", f"from/{RECENT.label}/files.sha256", "")
    (warning,) = list_warnings(cluster.site.run(DRILL()))
    assert "has no record of its tables" in warning


def test_the_drill_fails_on_logs_that_others_make_up_for(cluster: Cluster) -> None:
    """A restore would succeed today, but no longer after one more fault."""
    cluster["db3"].streamed = f"mark {RECENT.label} until.db1 standby {RECENT.label} db1 {RECENT.started}"
    cluster.site["db3"].answer("verify the binary logs of db1", "problem a part is damaged")
    assert "The binary logs of db1: a part is damaged" in reasons(cluster.site.run(DRILL()))
    assert_cleaned_up(cluster)


def test_the_present_database_is_not_a_target(cluster):
    """The refusal of an existing target would advise to delete it."""
    with pytest.raises(UsageError, match="another name"):
        cluster.site.run(restore_database(database="shop", target="shop"))
