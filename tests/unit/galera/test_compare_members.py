"""`galera.compare_members` reports and records differences, and `galera.replace_member full_copy=yes` ends them."""

from importlib import import_module

import pytest

from nornir_stack import DatabaseError, Node
from nornir_stack.tasks.galera.add_member import replace_member
from nornir_stack.tasks.galera.backup import backup
from nornir_stack.tasks.galera.comparison.compare import Comparison, Difference
from tests.unit.galera.backed_up_cluster import OLDEST, Cluster
from tests.unit.galera.model_server import DATADIR
from tests.unit.scripted import reasons

module = import_module("nornir_stack.tasks.galera.compare_members")
DB3_DIFFERS = Comparison([Difference("shop.notes", ("rows",), (("db1", "db2"), ("db3",)))])


def let_comparison_find(monkeypatch, comparison):
    """Replace the comparison of the servers. Return the list of its arguments."""
    calls = []

    def compare_servers(task, **arguments):
        calls.append(arguments)
        if isinstance(comparison, Exception):
            raise comparison
        return Node(task).result(comparison)

    monkeypatch.setattr(module, "compare_servers", compare_servers)
    return calls


def test_a_difference_fails_and_is_recorded(galera, monkeypatch):
    """A dry run fails too."""
    cluster = galera()
    let_comparison_find(monkeypatch, DB3_DIFFERS)
    assert "shop.notes differs between the members (db1, db2 | db3)" in cluster.site.refusal(
        module.compare_members(), dry_run=True
    )
    assert "galera.replace_member member=db3 full_copy=yes" in cluster.fail(module.compare_members())
    assert cluster.site.changes[-1] == "db1: record the differences"


def test_only_a_complete_comparison_forgets_a_difference(galera, monkeypatch):
    """The member that differed may be the one that could not be read."""
    cluster = galera()
    cluster.site["db1"].answer_sql("SELECT name FROM nornir_stack.differences", [{"name": "shop.notes"}])
    let_comparison_find(monkeypatch, DatabaseError("db2", 1205, "Lock wait timeout"))
    assert "could not be compared" in cluster.refuse(module.compare_members())
    let_comparison_find(monkeypatch, Comparison())
    cluster.site["db3"].reachable = False
    assert "No answer from db3" in cluster.refuse(module.compare_members())
    cluster.site["db3"].reachable = True
    cluster["db3"].stop()
    assert "db3 is down, so it was not compared" in cluster.refuse(module.compare_members())
    cluster.succeed(module.compare_members(lost=["db3"]))
    assert cluster.site.changes == ["db1: forget former differences"]


def test_members_of_two_releases_compare_only_rows(galera, monkeypatch):
    cluster = galera()
    cluster["db3"].running_version = "11.8.3"
    calls = let_comparison_find(monkeypatch, Comparison(gaps=["Schema and accounts were not compared."]))
    assert cluster.site.run(module.compare_members()).exit_code == 3
    assert [call["has_one_release"] for call in calls] == [False]


def test_one_member_has_nothing_to_compare(galera):
    assert "nothing to compare" in galera("synced A 9").succeed(module.compare_members()).answer


def test_a_backup_avoids_the_member_that_differs(scripted, monkeypatch):
    """It would come from db3 otherwise."""
    let_comparison_find(monkeypatch, DB3_DIFFERS)
    report = Cluster(scripted).site.run(backup())
    assert (report.exit_code, "of db2 is verified" in report.answer) == (3, True)


@pytest.mark.parametrize(
    "comparison",
    [Comparison([Difference("shop.notes", ("rows",), (("db1",), ("db2",), ("db3",)))]), Comparison(errors=["No comparison."])],
)
def test_a_doubtful_backup_is_not_verified_and_replaces_none(scripted, monkeypatch, comparison):
    cluster = Cluster(scripted)
    cluster["db3"].add(OLDEST)
    let_comparison_find(monkeypatch, comparison)
    assert "is stored, but not verified" in reasons(cluster.site.run(backup(keep_full=1)))
    assert OLDEST.label in cluster["db3"].list_folder()


@pytest.mark.parametrize("comparison", [DB3_DIFFERS, Comparison(errors=["The rows of shop.notes could not be compared."])])
def test_a_member_that_has_joined_with_wrong_data_is_not_replaced(galera, monkeypatch, comparison):
    """systemd has started it again with its old files."""
    cluster = galera()
    let_comparison_find(monkeypatch, comparison)
    assert "galera.replace_member member=db3 full_copy=yes" in cluster.fail(replace_member(member="db3"))
    assert cluster.actions == []


def test_a_dry_run_of_the_full_copy_accepts_the_difference(galera, monkeypatch):
    """The member still runs with the rows that the real run replaces."""
    cluster = galera()
    let_comparison_find(monkeypatch, DB3_DIFFERS)
    assert cluster.site.run(replace_member(member="db3", full_copy=True), dry_run=True).exit_code == 3


@pytest.mark.parametrize(("backup_first", "step"), [(True, "db3: archive"), (False, f"db3: empty {DATADIR}")])
def test_a_running_member_gets_a_full_copy(galera, backup_first, step):
    cluster = galera()
    cluster.succeed(replace_member(member="db3", full_copy=True, backup_first=backup_first))
    assert cluster.actions == ["db3: stop while drained", step, "db3: start by SST"]


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (("synced A 9",), "may have the only data"),
        (("synced A 9", "synced A 9", "down A 7"), "db3 is down"),
        (("synced A 9", "synced A 9", "gone"), "No answer from db3"),
    ],
)
def test_no_data_is_given_up_unless_the_others_are_healthy(galera, lines, reason):
    assert reason in galera(*lines).refuse(replace_member(member="db1", full_copy=True))


def test_no_full_copy_that_cannot_end(galera):
    """The disk has no room for two copies, the donor has a newer release, or clients would have no member."""
    cluster, command = galera(), replace_member(member="db3", full_copy=True)
    cluster["db3"].free_bytes = 1 << 29
    assert "full_copy=yes backup_first=no" in cluster.refuse(command)
    cluster["db1"].running_version = "11.8.3-MariaDB"
    cluster["db3"].running_version = "10.11.6-MariaDB"
    assert "11.8" in cluster.refuse(command)
    cluster["db1"].printed = cluster["db2"].printed = ["drained yes"]
    assert "the others are drained" in cluster.refuse(command)
