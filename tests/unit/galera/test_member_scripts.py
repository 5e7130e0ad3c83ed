"""The scripts that delete, rename or kill on a member, run in a real shell on temporary files. See also test_server_unit.py."""

import socket
import subprocess
from pathlib import Path

import pytest

from nornir_stack.tasks.galera.member import datadir, inspect_links, probe, server_unit, start_and_stop
from nornir_stack.tasks.galera.setup import package_upgrade
from nornir_stack.tasks.galera.steps import read_restart_facts
from tests.unit.script_shell import Shell
from tests.unit.shells import until

FILES = ["ca.pem", "grastate.dat", "ibdata1", "lost+found", "shop"]


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    shell = Shell(tmp_path, "systemctl", "sync")  # the real sync waits for the writes of all other programs
    shell.write({f"data/{file}": file for file in ("ca.pem", "grastate.dat", "ibdata1", "shop/orders.ibd")})
    (tmp_path / "data/lost+found").mkdir()
    return shell


def test_an_interrupted_sst_is_removed(shell: Shell) -> None:
    """The directory, its certificates and its neighbours stay."""
    shell.run(start_and_stop._EMPTY_DATADIR, "/data")
    assert names(shell.folder / "data") == ["ca.pem", "lost+found"]
    assert names(shell.folder) == ["bin", "data", "log", "run"]


@pytest.mark.parametrize("units", [[], ["mariadb"]])
def test_an_archive_has_all_files(shell: Shell, units: list[str]) -> None:
    """The new data directory is empty. An older archive stays."""
    older = shell.folder / "data.given-up-1"
    older.mkdir()
    assert shell.run(datadir.ARCHIVE_DATADIR, "/data", *units).returncode == 0
    (archive,) = set(shell.folder.glob("data.given-up-*")) - {older}
    assert (names(archive), names(shell.folder / "data"), older.exists()) == (FILES, [], True)


def test_the_data_of_a_running_server_are_not_archived(shell: Shell) -> None:
    """The script ends if the stop fails."""
    shell.replace("systemctl", "exit 1")
    assert shell.run(datadir.ARCHIVE_DATADIR, "/data", "mariadb").returncode == 1
    assert (shell.folder / "data/ibdata1").exists()


def test_the_state_is_saved_as_a_copy(shell: Shell) -> None:
    """The member keeps its files."""
    shell.replace("journalctl", "")
    folder = shell.run(f"exec </dev/null\n{datadir._SAVE_STATE}", "states", "/data", "mariadb").stdout.strip()
    assert names(shell.folder / folder) == ["grastate.dat", "journal", "status"]
    assert names(shell.folder / "data") == FILES


def test_systemd_does_not_restart_a_killed_server(shell: Shell) -> None:
    """The stop is queued before the kill."""
    shell.run(start_and_stop._KILL, "mariadb")
    assert shell.calls("") == [
        "systemctl stop --no-block mariadb",
        "systemctl kill --signal=KILL mariadb",
        "systemctl stop mariadb",
    ]


def test_the_server_cannot_start_during_an_upgrade(shell: Shell) -> None:
    """The unit is masked while the packages are installed, and unmasked even after a failure."""
    shell.replace("apt-get", "exit 100")
    assert shell.run(package_upgrade._INSTALL_STOPPED, "mariadb", "apt-get", "install").returncode == 100
    assert shell.calls("") == [
        "systemctl mask --runtime --quiet mariadb",
        "apt-get install",
        "systemctl unmask --runtime --quiet mariadb",
        "systemctl daemon-reload",
    ]


@pytest.mark.parametrize(("exit_code", "printed"), [(0, ""), (7, "unknown variable\n")])
def test_the_new_server_tests_its_configuration(shell: Shell, exit_code: int, printed: str) -> None:
    """The script fails if the server does."""
    shell.replace("mariadbd", "")
    shell.replace("runuser", f"echo '0 [ERROR] unknown variable' >&2; exit {exit_code}")
    output = shell.run(package_upgrade._TEST_CONFIG)
    assert (bool(output.returncode), output.stdout) == (bool(exit_code), printed)


def test_the_probe_finds_a_server_that_answers(shell: Shell) -> None:
    """Every bootstrap depends on this."""
    with socket.create_server(("127.0.0.1", 0)) as listening, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port, closed_port = listening.getsockname()[1], closed.getsockname()[1]
        shell.replace("timeout", 'shift; exec "$@"')  # so that a busy machine cannot hide the answer
        output = shell.run(probe.SCRIPT, "/data", "mariadb", "", "", f"127.0.0.1/{port} 127.0.0.1/{closed_port}")
    assert probe.parse_probe(output.stdout.encode()).answers == (("127.0.0.1", port),)


def test_the_preflight_of_a_restart_finds_a_backup(shell: Shell) -> None:
    """It also finds the drain flag."""
    shell.replace("systemctl", '[ "$*" = "is-active --quiet nornir-stack-backup.service" ]')
    lines = shell.run(read_restart_facts._PROBE, "mariadb", "/data/ibdata1", "/data").stdout.splitlines()
    assert {"drained", "backup galera.backup"} <= set(lines)


def wait_for_upgrade(shell: Shell, pid: int, *, end: str = "false") -> list[str]:
    """Wait for one upgrade, until the command `end` succeeds. Other upgrades on this machine are not seen."""
    processes = f"galera_processes() {{ {end} || echo {pid} mariadb-upgrade; }}\n"
    return shell.run(server_unit._WAIT_FOR_UPGRADE.replace(probe.PROCESSES, processes), "0").stdout.split()


def test_an_upgrade_that_hangs_at_its_login_is_found(shell: Shell) -> None:
    """The real mariadb-upgrade connects to a port that never answers."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        words = ["mariadb-upgrade", "--no-defaults", "--host=127.0.0.1", f"--port={silent.getsockname()[1]}"]
        with subprocess.Popen([*words, f"--tmpdir={shell.folder}"]) as upgrade, silent.accept()[0]:
            first, client = wait_for_upgrade(shell, upgrade.pid)
            name = Path(f"/proc/{client}/comm").read_text("utf-8")
            upgrade.kill()
    assert (int(first), name) == (upgrade.pid, "mariadb\n")


@pytest.mark.parametrize("client", ["mariadb <statements", "cat statements | mariadb"], ids=["from a file", "from a pipe"])
def test_an_upgrade_with_a_long_statement_is_waited_for(shell: Shell, client: str) -> None:
    """Its client has read the statements, so it has logged in. For a pipe, this cannot be known."""
    shell.write({"statements": "ALTER TABLE mysql.db FORCE;\n"})
    shell.replace("mariadb", "read -r statement; touch busy; until [ -e done ]; do sleep 0.1; done")
    shell.replace("pgrep", 'PATH=${PATH#*:} exec pgrep "$@"')
    environment = {"PATH": f"{shell.folder}/bin:/usr/bin:/bin", "LOG": "/dev/null"}
    with subprocess.Popen(["sh", "-c", f"({client}; true); true"], cwd=shell.folder, env=environment) as upgrade:
        until((shell.folder / "busy").exists)
        hanging = wait_for_upgrade(shell, upgrade.pid, end='[ "$(grep -c "pgrep -P" log)" -ge 3 ]')
        shell.write({"done": ""})
    assert hanging == []


def test_a_connection_without_acknowledgements_is_not_a_link(shell: Shell) -> None:
    """An idle connection counts, and so does one with data in flight."""
    rows = [(0, 9000, 7), (80, 900, 7), (80, 5000, 7), (0, 0, 8)]
    listing = "".join(
        f"0 {waiting} 10.0.0.1:4567 10.0.0.2:{port} users:((mariadbd,pid={pid},fd=9))\n\t cubic lastack:{silent} rtt:1\n"
        for port, (waiting, silent, pid) in enumerate(rows)
    )
    shell.replace("ss", f"printf '{listing}'")
    assert [inspect_links.parse_link(line)[1] for line in shell.run(inspect_links._LINKS, "7").stdout.splitlines()] == [0, 1]
