"""The safety checks in the shell scripts of backups and restores. Short scripts replace the programs of MariaDB and rclone."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.backups import (
    binlog_stream,
    bucket,
    fetch,
    replay,
    restore_observe,
    restore_run,
    take_backup,
    verify_and_delete,
)
from nornir_stack.tasks.galera.restore_database import _COPY
from tests import ROOT
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path

INFO = "tool_version = 11.8.3\n"
VERSION = '[ "$1" != --version ] || echo "based on MariaDB server 11.8.3"'
PROGRAMS = ("rclone", "mariadb", "mariadbd", "mariadb-admin", "mariadb-backup", "mariadb-binlog", "mariadb-dump", "mbstream")
SERVER = """data=${5#*=}; trap 'kill $!; rm "$data/private.pid"; exit 0' TERM
sleep 60 & echo $$ >"$data/private.pid"; echo up >"$data/private.sock"; wait"""
PRIVILEGED = ("runuser", "chown", "systemctl", "sync", "restorecon")


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    shell = Shell(tmp_path, *PROGRAMS, *PRIVILEGED)
    shell.replace("runuser", SERVER)
    shell.replace("mariadb-admin", '[ -s "${3#*=}" ]')
    return shell


@pytest.mark.parametrize(
    "script", [verify_and_delete._DELETE, verify_and_delete._REMOVE_UNFINISHED], ids=["expired", "unfinished"]
)
def test_nothing_is_deleted_in_the_working_directory(shell: Shell, script: str) -> None:
    """The folder of the backups is missing."""
    shell.write({"old/a": "rows", ".unfinished-x/a": "rows"})
    shell.run(script, "/missing", "old")
    assert shell.read("old") == shell.read(".unfinished-x") == {"a": "rows"}


def test_a_half_deleted_backup_is_not_listed(shell: Shell) -> None:
    """The deletion fails. The base of the increment stays."""
    shell.write({"home/increment/manifest.json": "", "home/base/manifest.json": ""})
    shell.replace("rm", "exit 1")
    assert shell.run(verify_and_delete._DELETE, "/home", "increment", "base").returncode != 0
    assert set(shell.read("home")) == {".deleting-increment/manifest.json", "base/manifest.json"}


def test_a_new_backup_does_not_replace_one_with_its_label(shell: Shell) -> None:
    """Two runs may begin in the same second."""
    shell.write({"home/.unfinished-x/data": "new", "home/x/data": "old"})
    assert shell.run(verify_and_delete._COMMIT, "/home/.unfinished-x", "/home/x").returncode != 0
    assert shell.read("home/x") == {"data": "old"}


@pytest.mark.parametrize(("tool", "receiver"), [("exit 1", "cat"), ("", "false")])
def test_a_failure_in_the_pipe_fails_the_backup(shell: Shell, tool: str, receiver: str) -> None:
    """A pipe has only the exit code of its last command."""
    shell.replace("mariadb-backup", tool)
    assert shell.run(take_backup.TAKE_BACKUP, "/run", "", "", "", receiver).returncode != 0


@pytest.mark.parametrize(("tar", "receiver"), [("exit 2", "cat"), ("", "false")])
def test_a_failure_in_the_pipe_fails_the_transfer(shell: Shell, tar: str, receiver: str) -> None:
    shell.replace("tar", tar)
    assert shell.run(fetch.SEND_FILES, "/run", "/run", "file", "", receiver).returncode != 0


@pytest.mark.parametrize("bases", [[], ["/base"]], ids=["full", "increment"])
def test_a_backup_that_cannot_be_prepared_fails(shell: Shell, bases: list[str]) -> None:
    """The backup gets no checksums. An increment is applied only to a copy of its base."""
    shell.write({"new/data/xtrabackup_info": INFO, "base/data/ibdata1": "rows"})
    shell.replace("mariadb-backup", f'{VERSION}; [ "$1" = --prepare ] || exit 0; echo damage >"${{2#*=}}/ibdata1"; exit 1')
    assert shell.run(verify_and_delete.VERIFY_BACKUP, "/new", *bases).returncode != 0
    assert "files.sha256" not in shell.read("new")
    assert shell.read("base") == {"data/ibdata1": "rows"}


@pytest.mark.parametrize(
    "damage",
    [
        {},
        {"data/ibdata1": "other"},
        {"files.sha256": "{other}  data/ibdata1\n", "data/ibdata1": "other"},
        {"data/xtrabackup_info": "tool_version = 10.11.6"},
    ],
    ids=["intact", "file", "list", "release"],
)
def test_only_an_intact_backup_is_prepared(shell: Shell, damage: dict[str, str]) -> None:
    """The prepared data does not have the Galera state of the old cluster."""
    rows, other = (hashlib.sha256(text).hexdigest() for text in (b"rows", b"other"))
    sums = f"{rows}  data/ibdata1\n"
    files = {"data/ibdata1": "rows", "data/xtrabackup_info": INFO, "data/grastate.dat": "", "files.sha256": sums} | damage
    shell.write({f"stage/from/full/{name}": text.format(other=other) for name, text in files.items()})
    shell.replace("mariadb-backup", VERSION)
    done = shell.run(replay.PREPARE, "/run", "/stage", hashlib.sha256(sums.encode()).hexdigest(), "full")
    assert (done.returncode, shell.read("stage/data")) == ((1, {}) if damage else (0, {"ibdata1": "rows"}))


def test_a_second_replacement_keeps_both_folders(shell: Shell) -> None:
    """An interrupted run repeats the script."""
    shell.write({"stage/data/ibdata1": "restored", "data/ibdata1": "present"})
    for _ in range(2):
        assert shell.run(restore_run._SWAP, "/stage", "/data", "/old").returncode == 0
        assert (shell.read("data"), shell.read("old")) == ({"ibdata1": "restored"}, {"ibdata1": "present"})


def test_data_that_cannot_be_kept_is_not_replaced(shell: Shell) -> None:
    """The folder for the old data exists already."""
    shell.write({"stage/data/ibdata1": "restored", "data/ibdata1": "present", "old/ibdata1": "older"})
    assert shell.run(restore_run._SWAP, "/stage", "/data", "/old").returncode != 0
    assert (shell.read("data"), shell.read("old")) == ({"ibdata1": "present"}, {"ibdata1": "older"})


def test_what_prevents_a_restore_is_found(shell: Shell) -> None:
    """The script prints a mount point, and the markers of earlier runs."""
    shell.write({"data/ibdata1": "", "data.restoring/staged.json": "1", "marker": "2"})
    shell.replace("mountpoint", "")
    lines = shell.run(restore_observe._OBSERVE, "/data", "/marker", "/data", "/data/bin.index").stdout.splitlines()
    assert lines.pop(1).startswith("filesystem ")
    assert lines == ["mounted", "staged 1", "placed 2"]


@pytest.mark.parametrize("failing", ["", "mariadb-binlog", "mariadb"])
def test_binary_logs_are_replayed_only_on_the_private_server(shell: Shell, failing: str) -> None:
    """The server has its own data, and no connection to the cluster. A failure in the pipe fails the replay."""
    shell.write(
        {"stage/from/table": "4 1\n385 2\n500 3\n900\n", "stage/replay.txt": "log table 2 3\n", "stage/data/ibdata1": ""}
    )
    if failing:
        shell.replace(failing, 'case "$*" in *"DO 1" | *-B) ;; *) exit 1 ;; esac')
    done = shell.run(replay.REPLAY, "/run", "/stage", "")
    assert done.returncode == (1 if failing else 0)
    (server,) = shell.calls("runuser")
    options = {"--datadir=/stage/data", "--wsrep-on=OFF", "--wsrep-provider=none", "--skip-networking", "--skip-log-bin"}
    options |= {"--event-scheduler=OFF", "--skip-slave-start", "--skip-symbolic-links", "--aria-log-dir-path=/stage/data"}
    options |= {f"--innodb-{name}=/stage/data" for name in ("data-home-dir", "log-group-home-dir", "undo-directory")}
    assert options <= set(server.split())
    assert [call.split()[2] for call in shell.calls("mariadb --user")] == ["--socket=/stage/data/private.sock"] * 3
    assert "--start-position=385 --stop-position=900 --verify-binlog-checksum" in shell.calls("mariadb-binlog")[0]


@pytest.mark.parametrize(
    ("case", "dump", "steps"),
    [
        ("", "", ["CREATE", "load", "ALTER"]),
        ("*schema_comment*) echo 'unfinished restore' ;;", "", ["DROP", "CREATE", "load", "ALTER"]),
        ("*schema_comment*) echo 'our orders' ;; *'CREATE DATABASE'*) exit 1 ;;", "", ["CREATE"]),
        ("*'-N -B') echo 101 ;;", "", []),
        ("", "exit 1", ["CREATE", "load"]),
    ],
    ids=["new", "interrupted", "of others", "too large", "failed dump"],
)
def test_a_copy_writes_only_to_its_own_database(shell: Shell, case: str, dump: str, steps: list[str]) -> None:
    """Only the rest of an interrupted run is dropped, and only a complete copy gets the final comment."""
    shell.write({"stage/data/ibdata1": ""})
    shell.replace("mariadb", f"case \"$*\" in {case} *'utf8mb4 -N -B') ;; *'-N -B') echo 100 ;; esac")
    shell.replace("mariadb-dump", dump)
    done = shell.run(_COPY, "/run", "/stage", "shop", "", "rescue", "shop from x", "db2", "100")
    texts = {"load": "--max-allowed-packet=1G rescue"} | {
        verb: f"{verb} DATABASE `rescue`" for verb in ("DROP", "CREATE", "ALTER")
    }
    writes = [call for call in shell.calls("--init-command") if "SELECT" not in call]
    assert len(writes) == len(steps)
    assert all(texts[step] in call for step, call in zip(steps, writes, strict=True))
    assert (done.returncode == 0) == ("ALTER" in steps)
    assert all("--skip-triggers" in call for call in shell.calls("mariadb-dump"))


LISTING = """case "$*" in
*--dirs-only*) printf '%s/\\n' complete broken new ;;
*--files-only*) echo complete/manifest.json ;;
esac"""


@pytest.mark.parametrize(
    ("failing", "verbs"),
    [
        ("nothing", ["copy", "copyto", "lsf", "lsf", "purge"]),
        ("--exclude", ["copy"]),
        ("--recursive", ["copy", "copyto", "lsf", "lsf"]),
    ],
)
def test_an_upload_deletes_only_incomplete_copies(shell: Shell, failing: str, verbs: list[str]) -> None:
    """The manifest is uploaded last. The new copy stays although the listing does not have its manifest yet."""
    shell.replace("rclone", f'[ "$2" != {failing} ] || exit 1\n{LISTING}')
    done = shell.run(f"store=s3\n{bucket.UPLOAD}", "/run", "", "new")
    assert [call.split()[1] for call in shell.calls("rclone")] == verbs
    assert shell.calls("rclone copy ") == ["rclone copy --exclude /manifest.json -- new s3/new"]
    assert set(shell.calls("purge")) <= {"rclone purge --disable Purge -- s3/broken"}
    assert (done.returncode == 0) == (failing == "nothing")


def test_a_copy_loses_its_manifest_first(shell: Shell) -> None:
    """A half deleted copy is not listed. After a failure the base of the increment stays."""
    shell.replace("rclone", '[ "$1" != purge ]')
    assert shell.run(f"store=s3\n{bucket._DELETE}", "increment", "base").returncode != 0
    assert shell.calls("rclone") == [
        "rclone deletefile -- s3/increment/manifest.json",
        "rclone purge --disable Purge -- s3/increment",
    ]


def test_parts_are_joined_up_to_a_gap(shell: Shell) -> None:
    """Parts may overlap after a failed upload. A gap must not look like the end of the log."""
    shell.write(
        {"parts/log.1.000": "1234", "parts/log.1.002": "3456", "parts/log.1.003": "4", "parts/log.1.008": "9", "logs/.keep": ""}
    )
    script = (ROOT / "tasks/galera/backups/join_parts.sh").read_text()
    assert "log.1 from byte 6 on is missing" in shell.run(f"{script}join_parts parts logs").stdout
    assert shell.read("logs")["log.1"] == "123456"


def test_a_stopped_stream_loses_only_its_own_files(shell: Shell) -> None:
    """The copied logs stay."""
    shell.write({"home/stream.cnf": "", "home/log.000001": "commits"})
    assert shell.run(binlog_stream._STOP, "stream", "/home/stream.cnf").returncode == 0
    assert shell.calls("--now") == ["systemctl disable --quiet --now stream"]
    assert shell.read("home") == {"log.000001": "commits"}
