"""The script that undoes a change of the logins, in a real shell. A killed timer and the command of its unit stand for a boot."""

import re
import subprocess
from pathlib import Path

import pytest

from nornir_stack import Chain, Node, Stage, all_hosts, checked_by_login
from nornir_stack.node import login_checks
from nornir_stack.node.login_checks import _TIMER
from tests.unit.script_shell import Shell


@pytest.fixture
def shell(tmp_path):
    shell = Shell(tmp_path, "setsid")  # so no timer runs
    shell.write({"keys": "new\n", "units/other.service": ""})
    return shell


def start(shell, *, restore="echo old >keys", units="units"):
    """Return the folder of the timer."""
    script = f"echo '{restore}' | sh -c \"$1\" sh start 60 $PWD/state $PWD/{units} :"
    return shell.run(f"export TMPDIR=$PWD; {script}", _TIMER).stdout.strip()


def boot(shell):
    for link in (shell.folder / "units/multi-user.target.wants").glob("*"):
        shell.run(re.search("ExecStart=(.*)", link.read_text())[1])


def send(shell, verdict, folder):
    return shell.run(_TIMER, verdict, str(Path(folder).relative_to(shell.folder))).returncode


def list_leftovers(shell):
    return sorted(path.parent.name for path in shell.folder.rglob("nornir-stack-login-*"))


@pytest.mark.heavy
@pytest.mark.parametrize("state", ["waiting", "running"])
def test_a_boot_undoes_an_unconfirmed_change(shell, state):
    """The power may also go off during the restore."""
    folder = Path(start(shell))
    (unit,) = (shell.folder / "units").glob("nornir-stack-login-*")
    verified = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=True)
    assert unit.name not in verified.stderr
    (folder / "waiting").rename(folder / state)
    boot(shell)
    assert (shell.folder / "keys").read_text() == "old\n"
    assert list_leftovers(shell) == []


@pytest.mark.parametrize(("verdict", "keys"), [("confirm", "new\n"), ("undo", "old\n")])
def test_a_verdict_leaves_nothing_for_a_boot(shell, verdict, keys):
    assert send(shell, verdict, start(shell)) == 0
    assert (shell.folder / "keys").read_text() == keys
    assert list_leftovers(shell) == []


def test_a_boot_keeps_a_change_that_was_just_confirmed(shell):
    folder = Path(start(shell))
    (folder / "waiting").rename(folder / "confirmed")
    boot(shell)
    assert (shell.folder / "keys").read_text() == "new\n"
    assert list_leftovers(shell) == []


def test_a_failed_restore_is_not_repeated_by_a_boot(shell):
    """The operator was told to repair the file. The script stays for that."""
    assert send(shell, "undo", start(shell, restore="false")) == 1
    assert list_leftovers(shell) == ["state"]


def test_a_host_without_units_has_only_the_timer(shell):
    folder = start(shell, units="missing")
    assert list_leftovers(shell) == []
    assert send(shell, "undo", folder) == 0
    assert (shell.folder / "keys").read_text() == "old\n"


def test_a_failed_start_leaves_nothing_for_a_boot(tmp_path):
    """No timer would remove the unit. Months later, a boot would bring back the keys of that day."""
    shell = Shell(tmp_path, "setsid")
    shell.write({"units/other.service": "", "units/multi-user.target.wants/other.service": ""})
    script = 'echo : | sh -c "sync() { return 1; }; $1" sh start 60 $PWD/state $PWD/units :'
    assert shell.run(script, _TIMER).returncode == 1
    assert list_leftovers(shell) == []


def test_a_start_that_is_killed_on_a_slow_disk_has_its_timer(tmp_path):
    """The timer removes the unit, so that it does not wait for a boot."""
    shell = Shell(tmp_path)
    shell.write({"units/other.service": ""})
    start = 'echo : | sh -c "sync() { kill -9 \\$\\$; }; $1" sh start 0 $PWD/state $PWD/units :'
    wait = 'for _ in $(seq 100); do [ -n "$(ls state)" ] || break; sleep 0.05; done'
    shell.run(f"{start}; {wait}", _TIMER)
    assert list_leftovers(shell) == []


@pytest.fixture
def change(shell, nr, monkeypatch):
    """Return a function that changes three files, and leaves that unconfirmed and without its timer."""
    shell.write({"keys": "old\n", "rules": "old\n"})
    monkeypatch.setattr(login_checks, "HOST_FOLDER", f"{shell.folder}/state")
    monkeypatch.setattr(login_checks, "UNIT_FOLDER", f"{shell.folder}/units")
    monkeypatch.setattr(login_checks, "_TIMER", f"setsid() {{ :; }}\n{_TIMER}")
    monkeypatch.setattr(login_checks, "_logs_in", lambda _: True)
    monkeypatch.setattr(login_checks, "_confirm_by_login", lambda *_: None)

    def write(task):
        node = Node(task)
        paths = [f"{shell.folder}/{name}" for name in ("added", "keys", "rules")]
        with checked_by_login(node, *paths):
            for path in paths:
                node.write_file(path, "new\n")

    def run():
        assert Chain("change", Stage("write", [write], all_hosts)).run(nr).ok

    return run


def read_files(shell):
    return {path.name: path.read_text().strip() for path in shell.folder.glob("[akr]*") if path.is_file()}


@pytest.mark.parametrize(
    ("edit", "files"),
    [
        ("touch keys", {"keys": "old", "rules": "old"}),
        ("echo later >keys", {"keys": "later", "rules": "old"}),
        ("echo later >added", {"added": "later", "keys": "old", "rules": "old"}),
        ("chmod 400 keys", {"keys": "new", "rules": "old"}),
        ("rm keys", {"rules": "old"}),
    ],
)
def test_a_boot_undoes_only_what_the_change_wrote(shell, change, edit, files):
    """logind kills the timer with its session if it has KillUserProcesses=yes. The next boot may be months later."""
    change()
    shell.run(edit)
    boot(shell)
    assert read_files(shell) == files
    assert list_leftovers(shell) == []


@pytest.mark.parametrize(("seconds", "files"), [(60, {"keys": "old", "rules": "old"}), (-5, {"added": "new", "keys": "new"})])
def test_a_boot_goes_by_the_time_if_the_run_ended_during_the_change(shell, change, monkeypatch, seconds, files):
    """Then the host does not know what was written. What happened after the time of the timer is not part of the change."""
    monkeypatch.setattr(login_checks, "_send", lambda *_: None)
    monkeypatch.setattr(login_checks, "UNDO_SECONDS", seconds)
    change()
    shell.run("rm rules")
    boot(shell)
    assert read_files(shell) == files
