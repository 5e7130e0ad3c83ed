"""galera.backup and galera.restore on real members: under load, after a kill, without disk space, and to a point in time."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera import restore_drill
from nornir_stack.tasks.galera.backup import backup
from nornir_stack.tasks.galera.backups.binlog_stream import RECEIVER, UNIT
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.list_backups import list_backups
from nornir_stack.tasks.galera.remove_member import remove_member
from nornir_stack.tasks.galera.restore import restore
from nornir_stack.tasks.galera.restore_database import restore_database
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from tests import ROOT
from tests.integration.backup_lab import HOME, LOST_SECONDS, S3_KEY, STORE, WIPE, Kept, decisions, s3_bucket
from tests.integration.cluster_lab import DATADIR, DB, PASSWORD, changed_between, inside, measured
from tests.integration.life import refusal, well
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

# A backup waits until this lock is released (BACKUP STAGE, MariaDB manual).
HOLD = "systemd-run --quiet --unit=hold mariadb -e 'BACKUP STAGE START; DO SLEEP(600)'"
RELEASE = "systemctl stop hold 2>/dev/null; systemctl reset-failed hold 2>/dev/null; true"
ROWS = "SELECT v FROM my_test_db.kept ORDER BY v"
FORGET = f"""
systemctl disable --quiet --now {UNIT} {RECEIVER} 2>/dev/null
rm -rf {BACKUP_FOLDER} {DATADIR}.* /var/lib/nornir-stack/galera-restored.json
"""


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Kept:
    cluster = Kept(boot(*DB, STORE, image="db"), tmp_path_factory.mktemp("kept") / "inventory")
    well(cluster.form())
    return cluster


@pytest.fixture
def cluster(life: Kept) -> Iterator[Kept]:
    """Return a complete cluster with a table and without backups."""
    life.whole()
    for name in (*DB, STORE):
        inside(life.lab, name, FORGET)
    table = "CREATE TABLE IF NOT EXISTS my_test_db.kept (v VARCHAR(20) PRIMARY KEY); DELETE FROM my_test_db.kept"
    inside(life.lab, "db1", f'mariadb -e "{table}"')
    yield life
    inside(life.lab, "db3", RELEASE)


def held(cluster: Kept, start: Callable[[], object]) -> None:
    """Call `start`, which starts a backup, and wait until the backup is blocked on db3."""
    inside(cluster.lab, "db3", HOLD)
    wait_for(lambda: "SLEEP" in cluster.rows("SHOW PROCESSLIST")["db3"], 30, "the lock")
    start()
    wait_for(lambda: inside(cluster.lab, "db3", "pidof mariadb-backup || true") != "", 60, "mariadb-backup")
    wait_for(lambda: cluster.desynced() == {"db3"}, 30, "wsrep_desync")


def test_full_and_incremental_under_load(cluster: Kept) -> None:
    """Full and incremental backups run while clients write. The member is Synced again afterwards. A dry run writes nothing.

    Retention never deletes a backup that a newer one needs.
    """
    cluster.insert("one")
    before = cluster.tree("/var/backups", "/etc")
    dry = cluster.run(backup(storage_host=STORE), dry_run=True)
    assert dry.exit_code == 3
    assert "from db3 to store" in " ".join(dry.stage("compare").decided)
    assert changed_between(before, cluster.tree("/var/backups", "/etc")) == {}
    assert cluster.labels() == []
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "transfers")
        report = well(cluster.run(backup(storage_host=STORE)))
        second = well(cluster.run(backup(storage_host=STORE, incremental=True)))
        third = well(cluster.run(backup(storage_host=STORE, incremental=True)))
    measured(
        f"full {report.duration:.1f} s, then {second.duration:.1f} s, {third.duration:.1f} s; gap {bank.longest_gap:.1f} s"
    )
    assert cluster.desynced() == set()
    cluster.uuid()
    cluster.audited(bank)
    full, one, two = cluster.labels()
    assert (full.rpartition("-")[2], one.rpartition("-")[2]) == ("full", "incremental")
    assert [cluster.manifest(label)["base"] for label in (full, one, two)] == ["", full, one]
    assert cluster.manifest(full)["size"] < cluster.manifest(full)["unpacked_size"] / 4  # type: ignore[operator]
    assert cluster.manifest(two)["seqno"] > cluster.manifest(full)["seqno"]  # type: ignore[operator]
    assert cluster.everything() == [full, one, two]

    listed = well(cluster.run(list_backups(storage_host=STORE, max_age="1h")))
    said = " ".join(listed.stage("backups").decided)
    assert all(label in said for label in (full, one, two))
    assert "not restorable" not in said
    inside(cluster.lab, STORE, f"mv {HOME}/{one} {HOME}/.moved")
    assert "not restorable" in " ".join(well(cluster.run(list_backups(storage_host=STORE))).stage("backups").decided)
    inside(cluster.lab, STORE, f"mv {HOME}/.moved {HOME}/{one}")

    inside(cluster.lab, "db3", "systemctl restart mariadb")  # after an SST the next backup must be full
    kept = cluster.run(backup(storage_host=STORE, incremental=True, keep_full=1), dry_run=True)
    said = " ".join(kept.stage("compare").decided)
    assert "db3 restarted after" in said
    assert all(f"Afterwards {label} on store is deleted" in said for label in (full, one, two))
    assert cluster.labels() == [full, one, two]
    well(cluster.run(backup(storage_host=STORE, incremental=True, keep_full=1)))
    (last,) = cluster.everything()
    assert last > two
    well(cluster.run(backup(storage_host=STORE, incremental=True, keep_full=1)))
    assert len(cluster.labels()) == 2, "the base of the newest stays"


def test_killed_in_the_middle(cluster: Kept) -> None:
    """A killed backup leaves no files, and its member is Synced again. The next backup succeeds.

    The test kills mariadb-backup, then the controller, and then presses Ctrl-C twice. During a backup, a rolling restart and a
    second backup refuse to start.
    """
    cluster.insert("one")
    reports: list[Report] = []
    run = threading.Thread(target=lambda: reports.append(cluster.run(backup(storage_host=STORE))))
    held(cluster, run.start)
    assert "A backup is running on db3" in refusal(cluster.run(rolling_restart(members=["db1"]), dry_run=True))
    assert "db3: another backup is running" in refusal(cluster.run(backup(storage_host=STORE), dry_run=True))
    inside(cluster.lab, "db3", "pkill -KILL mariadb-backup")
    run.join(120)
    (report,) = reports
    assert report.exit_code == 1
    assert cluster.everything() == []
    assert cluster.desynced() == set()
    inside(cluster.lab, "db3", RELEASE)

    inside(cluster.lab, "db3", HOLD)
    started = [cluster.start_cli("run", "galera.backup", f"storage_host={STORE}")]
    wait_for(lambda: inside(cluster.lab, "db3", "pidof mariadb-backup || true") != "", 60, "mariadb-backup")
    started[0].kill()
    started[0].communicate()
    inside(cluster.lab, "db3", "systemctl kill --signal=KILL nornir-stack-backup")
    wait_for(lambda: cluster.desynced() == set(), 60, "wsrep_desync is put back")
    assert cluster.labels() == []
    inside(cluster.lab, "db3", RELEASE)

    cut: list[subprocess.Popen[str]] = []
    held(cluster, lambda: cut.append(cluster.start_cli("run", "galera.backup", f"storage_host={STORE}")))
    cut[0].send_signal(signal.SIGINT)  # the first Ctrl-C waits for running commands
    with pytest.raises(subprocess.TimeoutExpired):
        cut[0].wait(3)
    assert cluster.desynced() == {"db3"}
    cut[0].send_signal(signal.SIGINT)
    cut[0].communicate(timeout=60)
    assert cut[0].returncode == 130
    wait_for(lambda: cluster.desynced() == set(), 60, "wsrep_desync is put back")
    inside(cluster.lab, "db3", RELEASE)

    well(cluster.run(backup(storage_host=STORE)))
    (label,) = cluster.everything()
    cluster.uuid()

    well(cluster.run(backup(folder="/srv/kept")))  # in another folder of the members
    for name in ("db2", "db3"):
        assert len(inside(cluster.lab, name, "ls -A /srv/kept/t").split()) == 1
    assert cluster.labels() == [label]


def test_remove_member_takes_a_backup_first(cluster: Kept) -> None:
    """galera.remove_member first takes a full backup from another member. It refuses if there is no disk space for it.

    A second run changes nothing and takes no backup.
    """
    cluster.insert("one")
    inside(cluster.lab, STORE, "mkdir -p /mnt/small && mount -t tmpfs -o size=4m small /mnt/small")
    try:
        said = refusal(cluster.run(remove_member(member="db3", storage_host=STORE, folder="/mnt/small")))
    finally:
        inside(cluster.lab, STORE, "umount /mnt/small")
    assert "store: only 4 MiB are free" in said
    assert "To continue without a backup, use backup_first=no" in said
    cluster.uuid()
    well(cluster.run(remove_member(member="db3", storage_host=STORE)))
    (label,) = cluster.everything()
    assert cluster.manifest(label)["member"] == "db2"
    cluster.one_of("db1", "db2")
    assert well(cluster.run(remove_member(member="db3", storage_host=STORE))).changed == ()
    assert cluster.everything() == [label]
    inside(cluster.lab, "db3", f"rm {DRAIN_FLAG}")


def test_no_room(cluster: Kept) -> None:
    """A backup refuses to start if the disk is too small, and prints the free and the needed size."""
    inside(cluster.lab, STORE, "mkdir -p /mnt/small && mount -t tmpfs -o size=4m small /mnt/small")
    try:
        said = refusal(cluster.run(backup(storage_host=STORE, folder="/mnt/small")))
        assert "store: only 4 MiB are free, but a full backup of db3 needs up to" in said
        assert inside(cluster.lab, STORE, "ls -A /mnt/small") == ""
    finally:
        inside(cluster.lab, STORE, "umount /mnt/small")
    assert "There is no restorable backup" in refusal(cluster.run(list_backups(storage_host=STORE, max_age="26h")))


def test_restore_to_emptied_members(cluster: Kept) -> None:
    """All members lost their data, and db3 its backups. The copies of a backup and its increment restore every row on all members.

    The cluster gets a new UUID. A second run changes nothing.
    """
    cluster.insert("one")
    well(cluster.run(backup()))
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "transfers")
    cluster.insert("two")
    well(cluster.run(backup(incremental=True)))
    label = cluster.labels("db3")[-1]
    old = cluster.uuid()
    cluster.everywhere(WIPE)
    inside(cluster.lab, "db3", f"rm -r {BACKUP_FOLDER}")
    report = well(cluster.run(restore(backup=label)))
    measured(f"restored to three empty members: {report.duration:.1f} s")
    assert set(cluster.rows(ROWS).values()) == {"one\ntwo\n"}
    cluster.audited(bank)
    assert cluster.uuid() != old
    assert well(cluster.run(restore(backup=label))).changed == ()


def test_restore_drill(cluster: Kept) -> None:
    """The newest backup has all rows of the cluster at its time, although clients write. Nothing of the test remains.

    A damaged backup fails the test.
    """
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "transfers")
        well(cluster.run(backup(storage_host=STORE)))
        well(cluster.run(backup(storage_host=STORE, incremental=True)))
        report = well(cluster.run(restore_drill.test_restore(storage_host=STORE)))
    result = report.value(restore_drill.compare_tables, "db3")
    assert result is not None
    assert (result.backup, result.tables >= 3, result.rows > 20) == (cluster.labels()[-1], True, True)
    assert result.checksums == result.tables
    measured(f"restore drill of {result.tables} tables: {report.duration:.1f} s")
    well(cluster.run(restore_drill.test_restore(storage_host=STORE)))
    cluster.uuid()
    inside(cluster.lab, STORE, f"cd {HOME}/{cluster.labels()[0]} && printf x | dd of=data.tar.zst bs=1 seek=4000 conv=notrunc")
    assert cluster.run(restore_drill.test_restore(storage_host=STORE)).exit_code == 1
    assert inside(cluster.lab, "db3", f"ls -d {DATADIR}.* 2>/dev/null; pidof mariadbd | wc -w").split() == ["1"]


def test_the_backup_program(cluster: Kept) -> None:
    """scripts/maintenance/back_up_cluster.py prints nothing if all is well. Two members have each backup."""
    program = [sys.executable, str(ROOT / "scripts" / "maintenance" / "back_up_cluster.py"), str(cluster.folder)]
    first, second = (subprocess.run(program, capture_output=True, text=True, check=False) for _ in range(2))
    assert (first.returncode, first.stdout, first.stderr) == (0, "", "")
    assert (second.returncode, second.stdout, second.stderr) == (0, "", "")
    for name in ("db2", "db3"):
        assert len(inside(cluster.lab, name, f"find {BACKUP_FOLDER} -name data.tar.zst").splitlines()) == 2


def test_database_beside_the_present_one(cluster: Kept) -> None:
    """A deleted row comes back in a new database on all members, while the cluster serves. A second run changes nothing."""
    cluster.insert("one", "two")
    well(cluster.run(backup()))
    inside(cluster.lab, "db1", 'mariadb -e "DELETE FROM my_test_db.kept"')
    for table in ("", "kept"):
        chain = restore_database(database="my_test_db", table=table, target=f"rescue_{table}")
        well(cluster.run(chain))
        assert set(cluster.rows(f"SELECT v FROM rescue_{table}.kept ORDER BY v").values()) == {"one\ntwo\n"}  # noqa: S608
        assert well(cluster.run(chain)).changed == ()
    assert set(cluster.rows("SHOW TABLES FROM rescue_kept").values()) == {"kept\n"}
    assert set(cluster.rows(ROWS).values()) == {""}
    assert "exists already" in refusal(cluster.run(restore_database(database="my_test_db", target="mysql")))
    (statements,) = blocks_of_the_guide("sql")
    statements = statements.replace("rescue", "rescue_kept")
    inside(cluster.lab, "db3", f"mariadb <<'END'\n{statements}DROP DATABASE rescue_; DROP DATABASE rescue_kept;\nEND")
    assert set(cluster.rows(ROWS).values()) == {"one\ntwo\n"}


def blocks_of_the_guide(language: str) -> list[str]:
    """List the code blocks of restore-table.md, with the names of this cluster."""
    page = (ROOT / "docs/how-to/restore-table.md").read_text().replace("shop", "my_test_db").replace("orders", "kept")
    return re.findall(rf"^```{language}\n(.*?)^```", page, re.MULTILINE | re.DOTALL)


def test_a_dropped_table(cluster: Kept) -> None:
    """The guide finds the second of the mistake on another member, and brings the table back with its trigger."""
    _, move_back, find_time, _ = blocks_of_the_guide("sh")
    well(cluster.run(backup()))
    inside(
        cluster.lab,
        "db1",
        'mariadb my_test_db -e "CREATE TRIGGER low BEFORE INSERT ON kept FOR EACH ROW SET NEW.v = LOWER(NEW.v)"',
    )
    cluster.insert("one", "two")
    cluster.next_second()
    inside(cluster.lab, "db1", 'mariadb -e "DROP TABLE my_test_db.kept"')
    day, second, *_ = inside(cluster.lab, "db2", find_time).splitlines()[-1].split()
    until = f"20{day[1:3]}-{day[3:5]}-{day[5:]} {second:0>8}"
    well(cluster.run(restore_database(database="my_test_db", table="kept", target="rescue", until=until)))
    inside(cluster.lab, "db3", f"{move_back}mariadb -e 'DROP DATABASE rescue'")
    inside(cluster.lab, "db2", """mariadb -e "SET wsrep_sync_wait = 1; INSERT INTO my_test_db.kept VALUES ('THREE')" """)
    assert set(cluster.rows(f"SET wsrep_sync_wait = 1; {ROWS}").values()) == {"one\nthree\ntwo\n"}


def test_all_members_lost_under_load(cluster: Kept) -> None:
    """All members and their disks are lost while clients write. The storage host has all commits but those of the last seconds.

    The copy of the binary logs continues after a restart of the member. If the member is lost, the next backup comes from another one.
    A second run of the restore changes nothing.
    """
    well(cluster.run(backup(storage_host=STORE)))
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "transfers")
        inside(cluster.lab, "db3", "systemctl restart mariadb")
        restarted = time.time()
        wait_for(lambda: cluster.streamed("db3") > restarted, 60, "binary logs after the restart")
        cluster.killed("db3")
        inside(cluster.lab, "db3", WIPE)
        well(cluster.run(backup(storage_host=STORE)))
        started = time.monotonic()
        wait_for(lambda: time.monotonic() > started + LOST_SECONDS, 60, "more transfers")
        lost = time.monotonic()
        cluster.killed()
    cluster.everywhere(f"{WIPE} {BACKUP_FOLDER}")
    listed = " ".join(well(cluster.run(list_backups(storage_host=STORE, max_age="1h"))).stage("backups").decided)
    measured(listed)
    assert "Each time from" in listed
    label = cluster.labels()[-1]
    assert cluster.manifest(label)["member"] != "db3"

    report = well(cluster.run(restore(until="latest", storage_host=STORE)))
    measured(f"restored with all binary logs: {report.duration:.1f} s. {' '.join(report.stage('preflight').decided)}")
    assert f"{label} on store" in " ".join(report.stage("preflight").decided)
    cluster.uuid()
    acked = {transfer: when for client in bank.clients for transfer, when in client.acked.items()}
    for name in DB:
        kept = cluster.transfers(name)
        missing = [lost - acked[transfer] for transfer in acked.keys() - kept]
        measured(
            f"{name}: {len(missing)} of {len(acked)} commits are lost, the oldest {max(missing, default=0):.1f} s before the kill"
        )
        assert max(missing, default=0) < LOST_SECONDS
    assert well(cluster.run(restore(until="latest", storage_host=STORE))).changed == ()


@pytest.fixture
def bucket(cluster: Kept, tmp_path: Path) -> Iterator[None]:
    """Start an S3 server on the storage host, and declare its bucket in the inventory."""
    with s3_bucket(cluster, tmp_path):
        yield


@pytest.mark.skipif(not shutil.which("micromamba"), reason="the S3 server comes from conda-forge, by micromamba")
@pytest.mark.usefixtures("bucket")
def test_copies_in_a_bucket(cluster: Kept) -> None:
    """All members are lost with their backups. The copies in S3-compatible storage restore every row, also one after the backup.

    Retention also applies to the copies, even after a change of the password. No process list, log or report has the key of the
    bucket. Without a password, the backup stays on the members.
    """
    cluster.insert("old")
    groups = cluster.folder / "groups.yaml"
    declared = groups.read_text()
    groups.write_text(declared.replace("backup_password:", "#backup_password:"))
    assert "Declare galera.backup_password" in reasons(cluster.run(backup()))
    assert len(cluster.labels("db3")) == 1
    assert inside(cluster.lab, STORE, "grep -r -l -a -e unpacked_size -e data.tar.zst /srv/s3 || true") == ""
    groups.write_text(declared)
    well(cluster.run(backup(keep_full=1)))
    (old,) = cluster.labels("db3")
    cluster.insert("one")
    well(cluster.run(backup(keep_full=1)))
    cluster.insert("two")
    with processes(cluster) as seen:
        report = well(cluster.run(backup(incremental=True, keep_full=1)))
    assert any("rclone copy" in line for line in seen)
    assert not [line for line in seen if S3_KEY in line]
    assert S3_KEY not in inside(cluster.lab, "db3", "journalctl --no-pager; env")
    assert S3_KEY not in report.to_json()
    full, label = cluster.labels("db3")
    listed = decisions(well(cluster.run(list_backups(max_age="1h"))))
    assert all(f"{place} {name}: " in listed for place in ("db3", "bucket") for name in (full, label)), listed
    assert old not in listed
    stored = inside(cluster.lab, STORE, "find /srv/s3 -type f | xargs cat | grep -a -c RCLONE || true")
    assert int(stored) > 0, "the copies are encrypted"

    cluster.insert("three")
    written = time.time()
    wait_for(lambda: cluster.streamed("db3") > written, 60, "the binary logs in the bucket")
    cluster.everywhere(f"{WIPE} {BACKUP_FOLDER}; dpkg --remove rclone")
    (cluster.folder / "password").write_text("mistyped")
    assert "but with another password" in reasons(cluster.run(restore(until="latest")))
    (cluster.folder / "password").write_text(PASSWORD)
    report = well(cluster.run(restore(until="latest")))
    assert f"{label} on bucket" in decisions(report)
    assert set(cluster.rows(ROWS).values()) == {"old\none\nthree\ntwo\n"}
    cluster.uuid()
    assert well(cluster.run(restore(until="latest"))).changed == ()

    (cluster.folder / "newer").write_text("a newer password")
    setting = f"backup_password: !secret file:{cluster.folder}"
    groups.write_text(declared.replace(f"{setting}/password", f"{setting}/newer"))
    well(cluster.run(backup()))
    assert f"bucket {label}: in the folder t." in decisions(well(cluster.run(list_backups())))
    well(cluster.run(backup(keep_full=1)))
    assert "in the folder t." not in decisions(well(cluster.run(list_backups(max_age="1h"))))


@contextmanager
def processes(cluster: Kept) -> Iterator[set[str]]:
    """Collect the command lines of all processes on the hosts, as their users see them."""
    seen: set[str] = set()
    stop = threading.Event()

    def collect() -> None:
        while not stop.wait(0.05):
            seen.update(inside(cluster.lab, "db3", "ps ax -o args").splitlines())

    thread = threading.Thread(target=collect)
    thread.start()
    try:
        yield seen
    finally:
        stop.set()
        thread.join()


def test_point_in_time(cluster: Kept) -> None:
    """A running cluster returns to its state between two transactions.

    This needs `replace_cluster`, and a backup is taken first.

    If the controller is killed halfway, a second run completes the restore.
    """
    cluster.insert("before")
    well(cluster.run(backup(storage_host=STORE)))
    label = cluster.labels()[-1]
    cluster.insert("wanted")
    when = cluster.next_second()
    cluster.next_second()
    cluster.insert("unwanted")
    old = cluster.uuid()
    assert "replace_cluster=t" in refusal(cluster.run(restore(until=when, storage_host=STORE)))
    assert "before" in refusal(
        cluster.run(restore(until="2020-01-01 00:00:00", storage_host=STORE, replace_cluster="t", member="db1"))
    )
    later = cluster.run(
        restore(until="2099-01-01 00:00:00", storage_host=STORE, replace_cluster="t", member="db1", backup_first=False)
    )
    assert "2099-01-01 00:00:00 UTC is in the future" in refusal(later)
    assert cluster.uuid() == old, "nobody was stopped for it"

    with cluster.bank():  # clients write until the restore stops the members
        started = cluster.start_cli(
            "run", "galera.restore", f"until={when}", f"storage_host={STORE}", "replace_cluster=t", "member=db1"
        )
        wait_for(lambda: not inside(cluster.lab, "db2", "systemctl is-active mariadb; :").startswith("active"), 200, "a stop")
        started.kill()
        started.communicate()
    assert cluster.manifest(cluster.labels()[-1])["precedes_restore"]
    report = well(cluster.run(restore(until=when, storage_host=STORE, replace_cluster="t", member="db1")))
    measured(f"second half of a restore: {report.duration:.1f} s")
    assert label in " ".join(report.stage("preflight").decided)
    assert set(cluster.rows(ROWS).values()) == {"before\nwanted\n"}
    assert cluster.uuid() != old
    assert "unwanted" not in "".join(cluster.rows(ROWS).values())
    assert inside(cluster.lab, "db1", f"ls -d {DATADIR}.before-*") != ""
    assert well(cluster.run(restore(until=when, storage_host=STORE, replace_cluster="t", member="db1"))).changed == ()
