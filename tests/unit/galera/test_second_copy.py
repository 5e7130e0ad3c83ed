"""Without a storage host or a bucket, a second member gets a copy of each backup."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Survey
from nornir_stack.tasks.galera.backup import backup, backup_after_change, plan_aftercare
from nornir_stack.tasks.galera.backups.backup_plan import choose_source, expired_backups
from nornir_stack.tasks.galera.backups.choose_backup import choose_backup
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.tasks.galera.backups.second_copy import ACCEPT_COPIES, SEND_COPIES, SecondCopy
from nornir_stack.tasks.galera.list_backups import place_problems
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from tests.unit.galera.backed_up_cluster import BUCKET, FAILURE, NEW, PASSWORD, Cluster
from tests.unit.galera.test_backup import FULL, MIB, ONE, SECOND, seen, shelf
from tests.unit.script_shell import Shell
from tests.unit.scripted import reasons
from tests.unit.system.models import Apt

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.tasks.galera.backups.backup_plan import BackupInputs
    from tests.unit.scripted import Script

RECEIVED = "/db2/.unfinished-x"
STORED = {f"{FULL.label}/manifest.json": "{}", f"{FULL.label}/data/a b": "rows", f"{ONE.label}/data.tar.zst.bin": "changes"}


def copy_of(survey: Survey[BackupInputs]) -> SecondCopy | None:
    plan = choose_source(survey, incremental=True)
    return plan_aftercare(survey, plan, folder="/b", keep_full=0, keep_days=0).second_copy


@pytest.mark.parametrize(
    ("db1", "db2", "writer", "member", "bases"),
    [
        (shelf(), shelf(), "", "db2", (FULL.label, ONE.label)),
        (shelf(), shelf(), "db2", "db1", (FULL.label, ONE.label)),
        (shelf(FULL), shelf(), "db1", "db1", (ONE.label,)),
        (shelf(), shelf(FULL, ONE, free=MIB), "", "db1", (FULL.label, ONE.label)),
        (shelf(), shelf(ONE), "", "db1", (FULL.label, ONE.label)),
        (shelf(), replace(shelf(), damaged={FULL.label: "damaged"}), "", "db1", (FULL.label, ONE.label)),
    ],
    ids=["the last", "no writer", "has a base", "no room", "an increment that will expire", "a damaged base"],
)
def test_the_member_for_an_increment(db1, db2, writer, member, bases):
    """It also gets the bases that it lacks, so that it can restore alone."""
    copy = copy_of(seen(shelves={"db1": db1, "db2": db2, "db3": shelf(FULL, ONE)}, writer=writer))
    assert (copy.member, copy.labels[:-1]) == (member, bases)


def test_a_member_that_is_down_gets_no_copy():
    """It may be about to be replaced."""
    rows = {"db1": "synced A 9 lists=db1,db3", "db2": "down A 8", "db3": "synced A 9 lists=db1,db3"}
    assert copy_of(seen(rows)).member == "db1"


def test_the_answer_names_both_members(scripted: Script):
    """The copy is verified last."""
    cluster = Cluster(scripted)
    assert "stored on db3 and db2" in cluster.site.run(backup()).answer
    assert f"db2: verify the copy of {NEW}" in cluster.site.changes


def test_the_second_member_can_check_an_encrypted_copy(scripted: Script):
    """galera.list_backups needs rclone there."""
    cluster = Cluster(scripted, backup_password=PASSWORD)
    Apt(cluster.site["db2"])
    assert cluster.site.run(backup()).exit_code == 0
    assert any(change.startswith("db2: ") and "rclone" in change for change in cluster.site.changes)


@pytest.mark.parametrize(("settings", "host"), [({}, "store"), ({"backup_bucket": BUCKET, "backup_password": PASSWORD}, "")])
def test_another_place_needs_no_copy(scripted: Script, settings, host):
    """Nor is there a warning."""
    cluster = Cluster(scripted, **settings)
    assert cluster.site.run(backup(storage_host=host)).exit_code == 0
    assert "verify the copy" not in " ".join(cluster.site.changes)


def test_no_room_for_a_copy_is_a_warning(scripted: Script):
    """One copy is better than none."""
    cluster = Cluster(scripted)
    cluster["db1"].free_mib = cluster["db2"].free_mib = 1
    report = cluster.site.run(backup())
    assert report.exit_code == 3
    assert "Only db3 has the backup" in report.to_json()
    assert cluster["db3"].list_folder() == [NEW]


@pytest.mark.parametrize(("host", "step"), [("db3", "to db2"), ("db2", "transfer is complete"), ("db2", "verify the copy")])
def test_a_failed_copy_leaves_only_the_backup(scripted: Script, host, step):
    """The run fails, and says which member has it."""
    cluster = Cluster(scripted)
    cluster.site[host].answer(step, FAILURE)
    report = cluster.site.run(backup())
    assert FAILURE.err in reasons(report)
    assert "is verified, but only db3 has it" in report.unfinished[0]
    assert (cluster["db2"].list_folder(), cluster["db3"].list_folder()) == ([], [NEW])


def test_the_last_backup_of_an_upgrade_gets_a_copy(scripted: Script):
    """The new release can restore no other."""
    cluster = Cluster(scripted)
    report = cluster.site.run(backup_after_change(folder=BACKUP_FOLDER, storage_host="", unfinished="no backup"))
    assert report.exit_code == 0
    assert f"db2: verify the copy of {NEW}" in cluster.site.changes


def test_copies_count_once_and_expire_together():
    """Otherwise keep_full=2 would keep a single backup."""
    stores = Survey({"db2": shelf(FULL, SECOND), "db3": shelf(FULL, ONE, SECOND)})
    assert expired_backups(stores, keep_full=2) == []
    assert expired_backups(stores, keep_full=1) == [("db3", ONE), ("db3", FULL), ("db2", FULL)]


def test_a_restore_takes_the_copy_if_the_original_is_gone():
    """With both, galera.status has no warning."""
    both = Survey({"db2": shelf(FULL), "db3": shelf(FULL)})
    assert choose_backup(both, {}, "", Target()) == ("db3", FULL)
    assert choose_backup(Survey({"db2": shelf(FULL), "db3": shelf()}), {}, "", Target()) == ("db2", FULL)
    assert place_problems(Survey({"db3": shelf(FULL), "db2": shelf(FULL)})) == []


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    """Return a shell in which db3 has sent two backups to db2."""
    shell = Shell(tmp_path, "sync")
    local = {f"{FULL.label}/followed-by.{ONE.label}": "", f"{ONE.label}/stream/until": "1", f"{SECOND.label}/data/a": "other"}
    shell.write({f"db3/{name}": text for name, text in (STORED | local).items()})
    (tmp_path / RECEIVED[1:]).mkdir(parents=True)
    sent = shell.run(f"umask 077\n{SEND_COPIES}", "/run", "/db3", f"{FULL.label} {ONE.label}", "tar", "-x", "-C", RECEIVED)
    assert sent.returncode == 0, sent.stderr
    return shell


def test_the_copy_has_all_files_of_the_backups(shell: Shell):
    """Streams and notes about successors stay behind. Other users cannot read the copy."""
    assert shell.run(ACCEPT_COPIES, RECEIVED, FULL.label, ONE.label).returncode == 0
    assert shell.read("db2") == STORED
    assert {path.stat().st_mode & 0o777 for path in (shell.folder / "db2").iterdir()} == {0o700}


def test_members_that_share_the_folder(shell: Shell):
    """The original stays, and the backup succeeds."""
    shell.write({f"db2/{name}": text for name, text in STORED.items() if name.startswith(FULL.label)})
    assert shell.run(ACCEPT_COPIES, RECEIVED, FULL.label, ONE.label).returncode == 0
    assert shell.read("db2") == STORED


def test_a_damaged_copy_gets_no_name(shell: Shell):
    """So no listing and no restore sees it."""
    shell.write({f"{RECEIVED[1:]}/{ONE.label}/data.tar.zst.bin": "chAnges"})
    assert shell.run(ACCEPT_COPIES, RECEIVED, FULL.label, ONE.label).returncode != 0
    assert [path.name for path in (shell.folder / "db2").iterdir()] == [".unfinished-x"]


def test_a_missing_base_fails_the_copy(shell: Shell):
    """An increment alone restores nothing."""
    assert shell.run(SEND_COPIES, "/run", "/db3", f"20200101T000000Z-full {ONE.label}", "cat").returncode != 0
