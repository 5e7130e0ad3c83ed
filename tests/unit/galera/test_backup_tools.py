"""The commands of MariaDB's backup tools, run with fake tools that log their arguments."""

from __future__ import annotations

import hashlib
import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.backups.backup_plan import BackupPlan
from nornir_stack.tasks.galera.backups.catalog import READ_STORE, parse_store
from nornir_stack.tasks.galera.backups.observe import READ_SIZES, parse_sizes
from nornir_stack.tasks.galera.backups.replay import PREPARE
from nornir_stack.tasks.galera.backups.take_backup import END_BACKUP, TAKE_BACKUP
from nornir_stack.tasks.galera.backups.verify_and_delete import DESCRIBE_BACKUP, UNPACK_DATA, VERIFY_BACKUP, build_manifest
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_backup import FULL, MIB, NOW

if TYPE_CHECKING:
    from pathlib import Path

FAKE = """#!/bin/sh
echo "${0##*/} $*" >>"$LOG"
case "$*" in
*--version*) cat "$VERSION" >&2;;
*'SHOW MASTER STATUS'*) printf 'bin.000002\\t157\\n';;
*'SHOW BINARY LOGS'*) printf 'bin.000001\\t10\\tNo\\nbin.000002\\t157\\tNo\\n';;
*log_bin_basename*) echo /var/lib/mysql/bin;;
*wsrep_mode*) cat "$LOG.mode";;
*@@wsrep_desync*) echo 1;;
*--stream=*) echo data;;
*-c*) echo logs;;
esac
"""
RELEASE = "10.11.19-MariaDB"
VERSION = f"mariadb-backup based on MariaDB server {RELEASE} debian-linux-gnu (x86_64)"


class Bench:
    """A folder with the fake tools."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.log = folder / "log"
        (folder / "version").write_text(VERSION)
        (folder / "bin").mkdir()
        for name in ("mariadb-backup", "mariadb", "mbstream"):
            (folder / "bin" / name).write_text(FAKE)
            (folder / "bin" / name).chmod(0o755)

    def run(self, script: str, *words: object) -> subprocess.CompletedProcess[str]:
        env = {"PATH": f"{self.folder}/bin:{os.environ['PATH']}", "LOG": str(self.log), "VERSION": f"{self.folder}/version"}
        argv = ["sh", "-c", script, "sh", *map(str, words)]
        return subprocess.run(argv, env=env, capture_output=True, text=True, check=False)

    def called(self) -> list[str]:
        """Return the logged commands without the name of the temporary folder."""
        return [line.replace(str(self.folder), "") for line in self.log.read_text().splitlines()]


def test_a_backup_is_taken(tmp_path: Path) -> None:
    """One stream has the data and the finished binary logs. The member is desynced until the backup ends."""
    bench = Bench(tmp_path)
    run = tmp_path / "run"
    run.mkdir()
    done = bench.run(TAKE_BACKUP, run, "", "", "yes", "sh", "-c", 'cat >"$1"', "sh", tmp_path / "got")
    assert (done.returncode, (tmp_path / "got").read_text()) == (0, "data\nlogs\n"), done
    client = "mariadb --user=root -N -B -e"
    record = "mariadb --user=root --default-character-set=utf8mb4 -N -B"
    assert bench.called() == [
        f"{client} SHOW GLOBAL VARIABLES LIKE 'wsrep_mode'",
        f"{client} SET GLOBAL wsrep_desync = ON",
        f"{client} SHOW MASTER STATUS",
        "mariadb-backup --backup --user=root --stream=mbstream --galera-info --target-dir=/run/tmp",
        "mariadb --user=root -e INSERT INTO nornir_stack.heartbeat VALUES ('backup', 1) ON DUPLICATE KEY UPDATE beats = beats + 1",
        f"{record} --raw",
        f"{record} --unbuffered",  # the tables, and their rows
        f"{client} FLUSH LOCAL BINARY LOGS",
        f"{client} SHOW BINARY LOGS",
        f"{client} SELECT @@log_bin_basename",
        "mbstream -c binlogs.d/* tables.d/queries.sql tables.d/results.txt",
    ]
    bench.log.write_text("")
    assert bench.run(END_BACKUP, run).returncode == 0
    assert bench.called()[-1] == "mariadb --user=root -e SET GLOBAL wsrep_desync = OFF"


def test_a_mode_that_blocks_the_member(tmp_path: Path) -> None:
    """With BF_ABORT_MARIABACKUP, the backup and a replicated CREATE TABLE wait for each other. The backup does not start.

    Source: https://github.com/MariaDB/server/pull/2177
    """
    bench = Bench(tmp_path)
    (tmp_path / "log.mode").write_text("wsrep_mode\tSTRICT_REPLICATION,BF_ABORT_MARIABACKUP\n")
    assert bench.run(TAKE_BACKUP, tmp_path, "", "", "yes", "cat").returncode == 1
    assert "BF_ABORT_MARIABACKUP" in (tmp_path / "mode.log").read_text()
    assert len(bench.called()) == 1


def test_a_backup_is_verified(tmp_path: Path) -> None:
    """Only the release that took a backup can verify it. The manifest has the positions that the tool wrote."""
    bench = Bench(tmp_path)
    data = tmp_path / "home" / "data"
    data.mkdir(parents=True)
    files = {
        "checkpoints": "backup_type = full-backuped\nfrom_lsn = 0\nto_lsn = 18003243\nlast_lsn = 18003243\n",
        "galera_info": f"{uuid('A')}:23\n",
        "binlog_info": f"bin.000002\t157\t{uuid('B')}:1-5\n",
        "info": f"tool_name = mariadb-backup\ntool_version = {RELEASE}\nserver_version = {RELEASE}\n",
    }
    for name, text in files.items():
        (data / f"xtrabackup_{name}").write_text(text)
    done = bench.run(VERIFY_BACKUP, tmp_path / "home")
    assert done.returncode == 0, done
    assert bench.called()[-1] == "mariadb-backup --prepare --target-dir=data"
    choice = BackupPlan("db3", "db3", None, "x-full", NOW, desync=True, first_binlog="", needed_bytes=1, reasons=())
    made = build_manifest(bench.run(DESCRIBE_BACKUP, tmp_path / "home").stdout, choice, cluster="t", server_start="")
    assert (made.uuid, made.seqno, made.server, made.to_lsn) == (uuid("A"), 23, RELEASE, 18003243)
    assert (made.binlog, made.offset) == ("bin.000002", 157)
    (tmp_path / "version").write_text("based on something server 9.9.9")
    refused = bench.run(VERIFY_BACKUP, tmp_path / "home")
    assert refused.returncode != 0
    assert f"The backup is from mariadb-backup {RELEASE.rpartition('.')[0]}, but 9.9 is installed" in refused.stderr


@pytest.mark.parametrize("is_old", [False, True])
def test_backups_are_compressed(tmp_path: Path, *, is_old: bool) -> None:
    """A verified backup has its data in one compressed file. An increment also continues an old backup without compression."""
    bench = Bench(tmp_path)
    for name in ("full", "increment"):
        folder = tmp_path / name
        (folder / "data" / "shop").mkdir(parents=True)
        (folder / "data" / "xtrabackup_info").write_text(f"tool_version = {RELEASE}\n")
        (folder / "data" / "shop" / "orders.ibd").write_text(name * MIB)
        if name == "full" and is_old:
            continue
        bases = [tmp_path / "full"] if name == "increment" else []
        done = bench.run(VERIFY_BACKUP, folder, *bases)
        assert done.returncode == 0, done
        assert [one.name for one in (folder / "data").iterdir()] == ["xtrabackup_info"]
        assert (folder / "data.tar.zst").stat().st_size < MIB
        assert "  data.tar.zst\n" in (folder / "files.sha256").read_text()
    assert (tmp_path / "full" / "data" / "shop").exists() == is_old, "the base of an increment stays as it is"
    assert sorted(one.name for one in (tmp_path / "increment").iterdir() if one.is_dir()) == ["data"]


def test_page_compressed_tables_stay_small(tmp_path: Path) -> None:
    """Tables with PAGE_COMPRESSED have holes in their files. The holes are there again after unpacking."""
    bench = Bench(tmp_path)
    data = tmp_path / "full" / "data"
    data.mkdir(parents=True)
    (data / "xtrabackup_info").write_text(f"tool_version = {RELEASE}\n")
    with (data / "orders.ibd").open("wb") as file:
        file.seek(20 * MIB)
        file.write(b"x")
    assert bench.run(VERIFY_BACKUP, tmp_path / "full").returncode == 0
    assert bench.run(f'{UNPACK_DATA}unpack_data "$1" "$1/data"', tmp_path / "full").returncode == 0
    found = (data / "orders.ibd").stat()
    assert (found.st_size, found.st_blocks * 512 < MIB) == (20 * MIB + 1, True)


def test_size_of_a_copy(tmp_path: Path) -> None:
    """The size excludes the redo log, Galera's cache and the binary logs. Each binary log has its own size."""
    data = tmp_path / "data"
    (data / "#innodb_redo").mkdir(parents=True)
    for name in ("#innodb_redo/ib_redo7", "ib_logfile0", "galera.cache", "binlog.000001", "mysql-bin.000001"):
        (data / name).write_bytes(b"x" * MIB)
    size, login, logs = parse_sizes(Bench(tmp_path).run(READ_SIZES, data, data / "ibdata1", "mysql-bin").stdout)
    assert size < MIB
    assert login
    assert logs == (("bin.000001", 10), ("bin.000002", 157))


def test_restored_data_has_no_links_to_the_running_server(tmp_path: Path) -> None:
    """A table with DATA DIRECTORY is restored into the data folder. With its link, a private server would open the present file.

    Source: https://github.com/percona/percona-xtrabackup/pull/198
    """
    bench = Bench(tmp_path)
    backup = tmp_path / "from/full"
    (backup / "data/shop").mkdir(parents=True)
    (backup / "data/xtrabackup_info").write_text(f"tool_version = {RELEASE}\n")
    (backup / "data/shop/far.ibd").write_text("rows")
    (backup / "data/shop/far.isl").write_text("/srv/fast/shop/far.ibd")
    assert bench.run(VERIFY_BACKUP, backup).returncode == 0
    done = bench.run(PREPARE, tmp_path, tmp_path, hashlib.sha256((backup / "files.sha256").read_bytes()).hexdigest(), "full")
    assert done.returncode == 0, done
    assert [path.name for path in (tmp_path / "data/shop").iterdir()] == ["far.ibd"]


@pytest.mark.heavy
def test_a_backup_is_prepared_without_room_for_two_copies(tmp_path: Path) -> None:
    """The data cannot be compressed, and the disk is only half as large again. Only root can mount such a disk."""
    bench = Bench(tmp_path)
    backup, stage = tmp_path / "full", tmp_path / "stage"
    (backup / "data").mkdir(parents=True)
    stage.mkdir()
    (backup / "data/xtrabackup_info").write_text(f"tool_version = {RELEASE}\n")
    (backup / "data/ibdata1").write_bytes(rows := os.urandom(40 * MIB))
    (tmp_path / "rows").write_bytes(rows)
    assert bench.run(VERIFY_BACKUP, backup).returncode == 0
    checksum = hashlib.sha256((backup / "files.sha256").read_bytes()).hexdigest()
    on_small_disk = """
    set -e
    mount -t tmpfs -o size=60m none "$2/stage"
    mkdir "$2/stage/from"
    cp -a "$2/full" "$2/stage/from"
    sh -c "$1" sh "$2" "$2/stage" "$3" full
    cmp "$2/rows" "$2/stage/data/ibdata1"
    """
    done = bench.run('unshare --mount sh -c "$@"', on_small_disk, "sh", PREPARE, tmp_path, checksum)
    assert done.returncode == 0, done.stderr


def test_a_link_to_a_backup_is_not_another_backup(tmp_path: Path) -> None:
    """Each backup counts once, also for `keep_full`. A damaged manifest is still reported.

    Source: https://github.com/grke/burp/issues/821
    """
    for name, text in {FULL.label: FULL.as_json(), "copy": FULL.as_json(), "20261102T000000Z-full": ""}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "manifest.json").write_text(text)
    (tmp_path / "current").symlink_to(FULL.label)
    store = parse_store(subprocess.check_output(["sh", "-c", READ_STORE, "sh", tmp_path], text=True))
    assert (store.backups, len(store.damaged)) == ((FULL,), 1)
