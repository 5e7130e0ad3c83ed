"""A store with a real backup and real binary logs. The scripts of the product list, verify and restore it on this machine."""

import os
import shutil
import subprocess
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.backups import replay
from nornir_stack.tasks.galera.backups.binlog_stream import RECEIVE_BINLOGS, STORAGE_HOST, STREAM_BINLOGS, TO_BUCKET
from nornir_stack.tasks.galera.backups.catalog import READ_STORE, parse_manifest, parse_store
from nornir_stack.tasks.galera.backups.choose_backup import choose_backup, plan_recovery
from nornir_stack.tasks.galera.backups.encryption import DECRYPT, ENCRYPT, READ_PASSWORD, mark_key, password_lines, stream_lines
from nornir_stack.tasks.galera.backups.fetch import SEND_FILES, list_paths
from nornir_stack.tasks.galera.backups.integrity import CHECK_ON_HOST, remove_damaged
from nornir_stack.tasks.galera.backups.point_in_time import parse_target
from tests import CASES_DIR

SAMPLES = CASES_DIR / "galera/stored"
OLD_STORE = SAMPLES / "0.1.0"
LABEL = "20270106T075834Z-full"
BACKUP = parse_manifest((OLD_STORE / LABEL / "manifest.json").read_text(), LABEL)
LAST_POSITION = 39
# The private server runs as the user of the test, without the option files of this machine.
_PROGRAMS = {
    "mariadb-backup": "echo 'based on MariaDB server 10.11.19'",
    "chown": "",
    "runuser": 'server=$4; shift 4; exec "$server" --no-defaults --user=root --innodb-log-file-size=4M --tmpdir="$HOME" "$@"',
}
_QUERY = replay.PRIVATE_SERVER + 'run=$1 stage=$1; start_server && private -N -e "$2" && stop_server'


def write_programs(folder, programs):
    folder.mkdir(exist_ok=True)
    for name, script in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)


class StoredCluster:
    """The store `home`, as release 0.1.0 left it. It also stands for the member that restores from it."""

    name, dry_run = "db1", False

    def __init__(self, folder, password=""):
        self.folder, self.home, self.password = folder, folder / "shop", password
        shutil.copytree(OLD_STORE / LABEL, self.home / LABEL)
        write_programs(folder / "bin", _PROGRAMS)

    def run(self, script, *values, programs="", lines=""):
        path = f"{programs or self.folder / 'bin'}:{os.environ['PATH']}:/usr/sbin"
        words = ["sh", "-c", script, "sh", *map(str, values)]
        environment = {"PATH": path, "HOME": str(self.folder)}
        lines = lines or password_lines(self.password)
        return subprocess.run(words, input=lines, env=environment, capture_output=True, text=True, check=False)

    def encrypt_as_release_0_1(self):
        """Its members encrypted their parts with the password itself."""
        backup = self.home / LABEL
        manifest = backup / "manifest.json"
        manifest.write_text(manifest.read_text().replace('"password_id": ""', f'"password_id": "{self.password}"'))
        self.run(READ_PASSWORD + ENCRYPT, backup).check_returncode()
        self.run(f'{READ_PASSWORD}use_crypt "$1"; rclone move --exclude "*.bin" "$1" crypt:', backup / "stream/parts")

    def renew(self):
        """Store the same data as this release does. Both members copy their logs in several passes."""
        backup = self.home / LABEL
        shutil.rmtree(backup / "stream")
        (backup / "manifest.json").write_text(replace(BACKUP, is_streamed=True, password_id=self.password).as_json())
        if self.password:
            self.run(READ_PASSWORD + ENCRYPT, backup).check_returncode()
        for member, name in (("db1", "db1"), ("db2", "")):
            logs = sorted((SAMPLES / "members" / member).iterdir())
            data = self.folder / member
            data.mkdir()
            for size, position in ((1000, 16), (2000, 17), (None, LAST_POSITION)):
                present = logs[:1] if size else logs
                for log in present:
                    (data / log.name).write_bytes(log.read_bytes()[:size])
                (data / "index").write_text("".join(f"./{log.name}\n" for log in present))
                self.stream(data, logs[0].name, name, position)

    def write_receiver(self, listen="-"):
        """Write the script of the storage host, and return its path."""
        folder = self.home / LABEL / "stream"
        folder.mkdir(exist_ok=True)
        write_programs(self.folder / "bin", {"receiver": f"set -- {folder} {listen} db1\n{RECEIVE_BINLOGS}"})
        return self.folder / "bin/receiver"

    def stream(self, data, first, member, position, receiver=""):
        """Run one pass of the stream. Without the address of a `receiver`, a pipe leads to its script."""
        write_programs(data / "bin", {"mariadb": f"printf 'wsrep_last_committed\\t{position}\\n'", "sleep": "kill $PPID"})
        if not receiver:
            write_programs(data / "bin", {"socat": f"IS_CONNECTED=yes exec {self.write_receiver()}"})
        values = (receiver, LABEL, first, data, data / "index", data / "state", member)
        lines = stream_lines(self.password, LABEL)
        return self.run(STORAGE_HOST + STREAM_BINLOGS, *values, programs=data / "bin", lines=lines)

    def stream_to_bucket(self, access, password, secret_key, programs):
        """Let both members copy all their logs in one pass."""
        write_programs(programs, {"mariadb": f"printf 'wsrep_last_committed\\t{LAST_POSITION}\\n'", "sleep": "kill $PPID"})
        lines = f"{stream_lines(password, LABEL)}{secret_key}\n{mark_key(password)}\n"
        for member, name in (("db1", "db1"), ("db2", "")):
            data = SAMPLES / "members" / member
            logs = sorted(log.name for log in data.iterdir())
            (self.folder / "index").write_text("".join(f"./{log}\n" for log in logs))
            values = (*access, LABEL, logs[0], data, self.folder / "index", self.folder / member, name)
            self.run(TO_BUCKET + STREAM_BINLOGS, *values, programs=programs, lines=lines)

    def read_store(self):
        return parse_store(self.run(READ_STORE, self.home).stdout)

    def check_store(self, budget=1 << 30):
        store = self.read_store()
        done = self.run(READ_PASSWORD + CHECK_ON_HOST, self.home, budget, *(backup.label for backup in store.backups))
        done.check_returncode()
        return remove_damaged(store, done.stdout)

    def restore(self, monkeypatch, until, query="SELECT COUNT(*) FROM shop.notes"):
        """Restore as after the loss of all members. Return the answer to a query and the progress, or raise RefusedError."""
        stores, target = Survey({"store": self.read_store()}), parse_target(until)
        recovery = plan_recovery(stores, {}, choose_backup(stores, {}, "", target), target, password_id=self.password)
        with TemporaryDirectory() as stage:  # the path of a socket must be short
            received = Path(stage, "from")
            received.mkdir()
            monkeypatch.setattr(replay, "staging_folder", lambda _: stage)
            monkeypatch.setattr(replay, "show_unit_transfer", lambda *_: nullcontext())
            monkeypatch.setattr(replay, "run_transient_unit", lambda _, __, script, *values, **___: self._unit(script, *values))
            self._unit(SEND_FILES, self.home, " ".join(list_paths(recovery)), "", "tar", "-C", received, "-xf", "-")
            if recovery.is_encrypted:
                self.run(READ_PASSWORD + DECRYPT, received).check_returncode()
            progress = replay.prepare_to_target(self, recovery)
            return self.run(_QUERY, stage, query).stdout.strip(), progress

    def _unit(self, script, *values):
        with TemporaryDirectory() as run:
            if self.run(script, run, *values).returncode:
                raise RefusedError("".join(log.read_text() for log in Path(run).glob("*.log")))

    def change(self, command, **_):
        done = self.run(command.argv[2], *command.argv[4:])
        assert done.returncode == 0, done.stderr
        return SimpleNamespace(stdout=done.stdout)

    def read_file(self, path):
        return Path(path).read_text() if Path(path).exists() else None

    def write_file(self, path, text, **_):
        Path(path).write_text(text)
