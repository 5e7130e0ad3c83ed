"""The scripts that delete, rename or kill on a member, run in a real shell on temporary files. See also test_service.py."""

from __future__ import annotations

import os
import socket
import subprocess
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera import restart_preflight
from nornir_stack.tasks.galera.member import actions, datadir, probe
from nornir_stack.tasks.galera.setup import package_upgrade

if TYPE_CHECKING:
    from pathlib import Path

FILES = ["ca.pem", "grastate.dat", "ibdata1", "lost+found", "shop"]


@dataclass(frozen=True)
class Shell:
    """A folder with a data directory, and with a `systemctl` that only notes its arguments."""

    folder: Path

    @property
    def data(self) -> Path:
        return self.folder / "data"

    @property
    def calls(self) -> list[str]:
        return (self.folder / "calls").read_text().splitlines()

    def program(self, name: str, script: str) -> None:
        path = self.folder / "bin" / name
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def run(self, script: str, *arguments: object) -> subprocess.CompletedProcess[str]:
        words = ["sh", "-c", script, "sh", *map(str, arguments)]
        environment = {"PATH": f"{self.folder}/bin:{os.environ['PATH']}"}
        return subprocess.run(words, env=environment, cwd=self.folder, capture_output=True, text=True, check=False)


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    shell = Shell(tmp_path)
    for folder in ("bin", "data/lost+found", "data/shop"):
        (tmp_path / folder).mkdir(parents=True)
    for file in ("ca.pem", "grastate.dat", "ibdata1", "shop/orders.ibd"):
        (shell.data / file).write_text(file)
    shell.program("systemctl", 'echo "$*" >>calls')
    shell.program("sync", ":")  # the real one waits for the writes of all other programs
    return shell


def test_an_interrupted_sst_is_removed(shell: Shell) -> None:
    """The directory, its certificates and its neighbours stay."""
    shell.run(actions._EMPTY_DATADIR, shell.data)
    assert names(shell.data) == ["ca.pem", "lost+found"]
    assert names(shell.folder) == ["bin", "data"]


@pytest.mark.parametrize("units", [[], ["mariadb"]])
def test_an_archive_has_all_files(shell: Shell, units: list[str]) -> None:
    """The new data directory is empty. An older archive stays."""
    older = shell.folder / "data.given-up-1"
    older.mkdir()
    assert shell.run(datadir.ARCHIVE_DATADIR, shell.data, *units).returncode == 0
    (archive,) = set(shell.folder.glob("data.given-up-*")) - {older}
    assert (names(archive), names(shell.data), older.exists()) == (FILES, [], True)


def test_the_data_of_a_running_server_are_not_archived(shell: Shell) -> None:
    """The script ends if the stop fails."""
    shell.program("systemctl", "exit 1")
    assert shell.run(datadir.ARCHIVE_DATADIR, shell.data, "mariadb").returncode == 1
    assert (shell.data / "ibdata1").exists()


def test_the_state_is_saved_as_a_copy(shell: Shell) -> None:
    """The member keeps its files."""
    shell.program("journalctl", ":")
    folder = shell.run(f"exec </dev/null\n{datadir._SAVE_STATE}", "states", shell.data, "mariadb").stdout.strip()
    assert names(shell.folder / folder) == ["grastate.dat", "journal", "status"]
    assert names(shell.data) == FILES


def test_systemd_does_not_restart_a_killed_server(shell: Shell) -> None:
    """The stop is queued before the kill."""
    shell.run(actions._KILL, "mariadb")
    assert shell.calls == ["stop --no-block mariadb", "kill --signal=KILL mariadb", "stop mariadb"]


def test_the_server_cannot_start_during_an_upgrade(shell: Shell) -> None:
    """The unit is masked while the packages are installed, and unmasked also after a failure."""
    assert shell.run(package_upgrade._INSTALL_STOPPED, "mariadb", "sh", "-c", "echo apt >>calls; exit 100").returncode == 100
    assert shell.calls == ["mask --runtime --quiet mariadb", "apt", "unmask --runtime --quiet mariadb", "daemon-reload"]


@pytest.mark.parametrize(("exit_code", "printed"), [(0, ""), (7, "unknown variable\n")])
def test_the_new_server_tests_its_configuration(shell: Shell, exit_code: int, printed: str) -> None:
    """The script fails if the server does."""
    shell.program("mariadbd", ":")
    shell.program("runuser", f"echo '0 [ERROR] unknown variable' >&2; exit {exit_code}")
    output = shell.run(package_upgrade._TEST_CONFIG)
    assert (bool(output.returncode), output.stdout) == (bool(exit_code), printed)


def test_the_probe_finds_a_server_that_answers(shell: Shell) -> None:
    """Every bootstrap depends on this."""
    with socket.create_server(("127.0.0.1", 0)) as listening, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port, closed_port = listening.getsockname()[1], closed.getsockname()[1]
        shell.program("timeout", 'shift; exec "$@"')  # so that a busy machine cannot hide the answer
        output = shell.run(probe.SCRIPT, shell.data, "mariadb", "", "", f"127.0.0.1/{port} 127.0.0.1/{closed_port}")
    assert probe.parse_probe(output.stdout.encode()).answers == (("127.0.0.1", port),)


def test_the_preflight_of_a_restart_finds_a_backup(shell: Shell) -> None:
    """It also finds the drain flag."""
    shell.program("systemctl", '[ "$*" = "is-active --quiet nornir-stack-backup.service" ]')
    lines = shell.run(restart_preflight._PROBE, "mariadb", shell.data / "ibdata1", shell.data).stdout.splitlines()
    assert {"drained", "backup galera.backup"} <= set(lines)
