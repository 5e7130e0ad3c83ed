"""Confirmation and rollback of a network change, even if answers are lost."""

from __future__ import annotations

import shutil
import subprocess
import time
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import pytest

from nornir_stack.commands import Command, Output, command
from nornir_stack.errors import ConnectError, ConnectionLostError, RollbackError, RolledBackError
from nornir_stack.lock_held_error import LockedError
from nornir_stack.paths import HOST_FOLDER
from nornir_stack.rollback import apply, scripts
from nornir_stack.rollback.apply import _Confirmation

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.node import Node

LOST = "lost"


class FakeShell:
    """A fake shell. READ_STATE returns the next of `looks`, and the last one repeats. CONFIRM returns `confirm`."""

    alive = True

    def __init__(self, looks: list[str], confirm: int | str = 0, *, owned: bool = False) -> None:
        self.looks, self.confirm, self.sent = looks, confirm, list[str]()
        self.locks = {"/lock": "us"} if owned else {}

    def lock(self, path: str, owner: str) -> None:
        if "confirm" in self.sent:
            raise LockedError(f"n1:{path}", f"not {owner} but run 7")

    def run(self, wanted: Command, *, timeout: float | None = None) -> Output:
        del timeout
        script = wanted.argv[2] if len(wanted.argv) > 2 else ""
        names = {
            scripts.READ_STATE: "look",
            scripts.CONFIRM: "confirm",
            scripts.DELETE_RECORD: "tidy",
            scripts.ROLL_BACK_NOW: "undo",
        }
        name = names.get(script, "other")
        self.sent.append(name)
        if name == "confirm" and self.confirm == LOST and self.sent.count("confirm") == 1:
            raise ConnectionLostError("n1: the connection was lost")
        said = (self.looks.pop(0) if len(self.looks) > 1 else self.looks[0]) if name == "look" else ""
        status = self.confirm if name == "confirm" and isinstance(self.confirm, int) else 0
        return Output(wanted, status, said.encode(), b"", 0.0)


@pytest.fixture
def confirm(monkeypatch: pytest.MonkeyPatch) -> Callable[..., FakeShell]:
    """Confirm a change through a fake shell. All waits are short."""
    monkeypatch.setattr(apply, "_MIN_PAUSE", 0.001)
    monkeypatch.setattr(apply, "_ROLLBACK_TIMEOUT", 0.05)
    monkeypatch.setattr(apply, "_MAX_ROLLBACK_TIMEOUT", 0.2)

    def run(looks: list[str], answer: int | str = 0, check: Any = None, *, owned: bool = False) -> FakeShell:
        shell = FakeShell(looks, answer, owned=owned)
        monkeypatch.setattr(apply, "get_connection", lambda *_, **__: shell)
        gate = SimpleNamespace(
            remaining=lambda seconds: seconds, wait=lambda *_: time.sleep(0.001), checked=lambda handle, _: handle
        )
        host = SimpleNamespace(get=lambda _: None, connections={})
        task = SimpleNamespace(nornir=SimpleNamespace(config=None))
        node = cast("Node", SimpleNamespace(name="n1", connection=shell, gate=gate, host=host, task=task))
        change = scripts.NetworkChange([command("true")], [], [], 0.1, "a test")
        _Confirmation(node, change, check, None).run()
        return shell

    return run


def timed(
    monkeypatch: pytest.MonkeyPatch, now: list[float], shell: FakeShell, login: Callable[..., FakeShell], within: float
) -> _Confirmation:
    """Create a change with a fake shell and a fake clock. The clock shows `now[0]`."""

    def wait(seconds: float, _: str) -> None:
        now[0] += seconds

    monkeypatch.setattr(apply, "time", SimpleNamespace(monotonic=lambda: now[0]))
    monkeypatch.setattr(apply, "get_connection", login)
    gate = SimpleNamespace(remaining=lambda seconds: seconds, wait=wait, checked=lambda one, _: one)
    host = SimpleNamespace(get=lambda _: None, connections={})
    task = SimpleNamespace(nornir=SimpleNamespace(config=None))
    node = cast("Node", SimpleNamespace(name="n1", connection=shell, gate=gate, host=host, task=task))
    return _Confirmation(node, scripts.NetworkChange([command("true")], [], [], within, "a test"), None, None)


def test_a_login_over_a_slow_line_is_given_its_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """An attempt that timed out after 5 seconds doubles the next timeout. A refused connection does not."""
    now, given = [0.0], list[float]()
    shell = FakeShell(["pending 0"])

    def passes(seconds: float) -> None:
        now[0] += seconds

    def login(*_: Any, connect_timeout: float) -> FakeShell:
        given.append(connect_timeout)
        refused = len(given) == 1
        passes(0.01 if refused else min(connect_timeout, 7.0))
        if refused or connect_timeout < 7:
            raise ConnectError("n1: too slow, or refused")
        return shell

    timed(monkeypatch, now, shell, login, 60).run()
    assert given == [5, 5, 10, 10]
    assert "confirm" in shell.sent


def test_a_node_that_was_slow_to_save_its_state_is_slow_to_undo(monkeypatch: pytest.MonkeyPatch) -> None:
    """The host needed 6 seconds to save its state. The run still waits for it 100 seconds after the change's timeout."""
    now = [0.0]
    shell = FakeShell(["rolled-back - timer"])
    told = shell.run

    def passes(seconds: float) -> None:
        now[0] += seconds

    def run(wanted: Command, *, timeout: float | None = None) -> Output:
        passes(0.1 if shell.sent else 6)
        return told(wanted, timeout=timeout)

    def login(*_: Any, connect_timeout: float) -> FakeShell:
        passes(min(connect_timeout, 1.0))
        if now[0] < 10 + 100:
            raise ConnectError("n1: nobody answers")
        return shell

    monkeypatch.setattr(shell, "run", run)
    with pytest.raises(RolledBackError, match="was rolled back"):
        timed(monkeypatch, now, shell, login, 10).run()


def test_a_lost_answer_to_the_confirmation_is_looked_up(confirm: Callable[..., FakeShell]) -> None:
    """If the answer is lost, the state on the host shows that the change was confirmed. Then no error is raised."""
    confirm(["pending 0", "none"], LOST)
    shell = confirm(["pending 0", "confirmed"], LOST)  # the clean-up was interrupted, so CONFIRM runs again
    assert shell.sent[-2:] == ["look", "confirm"]


def test_a_lost_confirmation_that_did_not_arrive(confirm: Callable[..., FakeShell]) -> None:
    """The host has a record of the rollback, so the run raises RolledBackError."""
    with pytest.raises(RolledBackError, match="was rolled back"):
        confirm(["pending 0", "pending 0", "rolled-back 0 timer"], LOST)
    with pytest.raises(RolledBackError, match="timeout ended"):
        confirm(["pending 0", "rolling-back", "rolled-back 0 timer"], scripts.TOO_LATE)


def test_a_node_that_another_run_holds_by_now(confirm: Callable[..., FakeShell]) -> None:
    """The answer is lost, and another run has the lock. The error names that run and says that the result is unknown."""
    with pytest.raises(LockedError, match=r"locked by not us but run 7\. The result of the network change"):
        confirm(["pending 0", "none"], LOST, owned=True)


def test_a_change_that_was_never_begun(confirm: Callable[..., FakeShell]) -> None:
    """The host has neither a state nor a record, so the error says that the change did not start."""
    with pytest.raises(RolledBackError, match="did not start"):
        confirm(["none"])


def test_an_undo_that_failed_is_told(confirm: Callable[..., FakeShell]) -> None:
    """The error lists what was not restored, and the reason for the rollback. The record stays on the host."""
    with pytest.raises(RollbackError, match="not restored, routes-4: default via") as failed:
        confirm(
            ["pending 0", "rolled-back 0 timer not restored, routes-4: default via 10.0.0.1;"], check=lambda _: ["no way out"]
        )
    assert "no way out" in str(failed.value)


@pytest.mark.parametrize(
    ("state", "told"), [("pending -", "still pending"), ("starting", "is unknown"), ("rolling-back", "rollback did not end")]
)
def test_a_node_that_never_ends(confirm: Callable[..., FakeShell], state: str, told: str) -> None:
    """The run stops waiting after a time limit. The error says whether the change is pending, rolling back or unknown."""
    with pytest.raises(ConnectError, match=told):
        confirm([state])


def test_a_node_that_takes_its_time_to_undo(confirm: Callable[..., FakeShell], monkeypatch: pytest.MonkeyPatch) -> None:
    """The run waits longer than usual while the host reports that the rollback is running."""
    monkeypatch.setattr(apply, "_MAX_ROLLBACK_TIMEOUT", 60.0)
    with pytest.raises(RolledBackError, match="was rolled back"):
        confirm(["pending 0", *["rolling-back"] * 60, "rolled-back 0 timer"], check=lambda _: ["no way out"])


# The real scripts, in a temporary folder and without systemd.


def on_node(home: Path, script: str) -> subprocess.CompletedProcess[str]:
    here = script.replace(HOST_FOLDER, str(home)).replace("/etc/systemd/system", str(home / "units"))
    here = here.replace(scripts.LOCK, str(home / "lock"))
    return subprocess.run(
        ["sh"], input=f"systemctl() {{ :; }}\n{here}", capture_output=True, text=True, check=False, timeout=30
    )


def waiting(home: Path) -> Path:
    """Create the state of a change that waits for its confirmation, with one saved file."""
    state = home / "rollback"
    (state / "files").mkdir(parents=True)
    (state / "files/1.path").write_text(str(home / "saved.conf"))
    (state / "exit_code").write_text("0\n")
    (home / "saved.conf").write_text("new")
    (home / "units/sysinit.target.wants").mkdir(parents=True)
    (home / "units" / f"{scripts.UNIT}-boot.service").write_text("")
    return state


def test_confirming_twice_is_as_once(tmp_path: Path) -> None:
    """A confirmation deletes the state and the units, and leaves no record. A second one completes an interrupted one."""
    state = waiting(tmp_path)
    assert on_node(tmp_path, scripts.READ_STATE).stdout.strip() == "pending 0"
    assert on_node(tmp_path, scripts.CONFIRM).returncode == 0
    assert on_node(tmp_path, scripts.READ_STATE).stdout.strip() == "none"
    shutil.rmtree(tmp_path / "units")

    state = waiting(tmp_path)
    (state / "verdict").symlink_to("confirmed")
    assert on_node(tmp_path, scripts.READ_STATE).stdout.strip() == "confirmed"
    assert on_node(tmp_path, scripts.CONFIRM).returncode == 0
    assert not list((tmp_path / "units").glob("*.service"))
    assert not state.exists()


def test_a_confirmation_that_comes_too_late(tmp_path: Path) -> None:
    """The host refuses a confirmation after a rollback has started or ended. The refusal changes nothing."""
    assert on_node(tmp_path, scripts.CONFIRM).returncode == scripts.TOO_LATE
    state = waiting(tmp_path)
    (state / "verdict").symlink_to("rolled-back")
    assert on_node(tmp_path, scripts.CONFIRM).returncode == scripts.TOO_LATE
    assert state.exists()
    assert on_node(tmp_path, scripts.READ_STATE).stdout.strip() == "rolling-back"


def test_a_confirmation_is_on_the_disk_before_it_counts(tmp_path: Path) -> None:
    """These steps come in order: sync the changed file, write the verdict, delete the state, delete the units."""
    waiting(tmp_path)
    told = f">>{tmp_path}/order; command"
    watched = "".join(f'{one}() {{ echo {one} "$@" {told} {one} "$@"; }}\n' for one in ("sync", "ln", "mv"))
    find = f'find() {{ echo sync "$1" >>{tmp_path}/order; command find "$@"; }}\n'
    assert on_node(tmp_path, watched + find + scripts.CONFIRM).returncode == 0
    lines = (tmp_path / "order").read_text().splitlines()
    order = [
        lines.index(f"sync {tmp_path}/saved.conf"),
        next(i for i, line in enumerate(lines) if line.startswith("ln -s confirmed")),
        lines.index(f"sync -- {tmp_path}/rollback"),
        next(i for i, line in enumerate(lines) if line.startswith("mv ")),
        lines.index(f"sync -- {tmp_path}"),
    ]
    assert order == sorted(order)


NETWORK = 'restore_devices() { :; }\nrestore_network() { echo "not restored, links: br1" >"$1.problems"; }\n'
ROLLBACK = f"set -- timer\n{NETWORK}{scripts._read('rollback.sh')}"


def test_an_undo_leaves_its_record_and_nothing_else(tmp_path: Path) -> None:
    """The record has the reason and the problems. Saved files, units and the steps with their secrets are deleted."""
    state = waiting(tmp_path)
    (state / "steps.sh").write_text("a secret")
    (state / "restore.sh").write_text("")
    (state / "network").mkdir()
    (state / "owner").write_text("a test")
    assert on_node(tmp_path, ROLLBACK).returncode == 0
    assert {path.name for path in (tmp_path / "rolled-back").iterdir()} == {"owner", "exit_code", "trigger", "problems", "log"}
    assert on_node(tmp_path, scripts.READ_STATE).stdout.strip() == "rolled-back 0 timer not restored, links: br1;"
    assert not (tmp_path / "saved.conf").exists()
    assert not list((tmp_path / "units").glob("*.service"))
    assert {path.name for path in tmp_path.iterdir()} == {"rolled-back", "units", "lock-starting"}


def test_an_undo_on_a_full_disk_keeps_what_it_could_not_bring_back(tmp_path: Path) -> None:
    """The rollback continues without a verdict and a log.

    The only copy of a saved file stays, and READ_STATE prints its path.
    """
    state = waiting(tmp_path)
    (state / "files/1").write_text("old")
    (state / "restore.sh").write_text("")
    (state / "log").mkdir()
    full = "cp() { return 1; }\nln() { return 1; }\ntee() { cat; }\n"
    assert on_node(tmp_path, full + ROLLBACK).returncode == 0
    assert (tmp_path / "rolled-back/kept/1").read_text() == "old"
    told = f"rolled-back 0 timer the saved files are in {tmp_path}/rolled-back/kept until the next change"
    assert on_node(tmp_path, scripts.READ_STATE).stdout.strip() == told


def test_what_an_undo_leaves_is_in_its_record(tmp_path: Path) -> None:
    """READ_STATE prints the problems of the rollback, and the output of the steps."""
    record = tmp_path / "rolled-back"
    record.mkdir()
    for name, text in {"exit_code": "0", "trigger": "timer", "problems": "one\ntwo\n", "output": "said\n"}.items():
        (record / name).write_text(text)
    assert on_node(tmp_path, scripts.READ_STATE).stdout == "rolled-back 0 timer one;two;\nsaid\n"


def test_only_the_record_is_deleted(tmp_path: Path) -> None:
    """Its folder also has the records of the files that the library wrote."""
    (tmp_path / "rolled-back").mkdir()
    (tmp_path / "other").write_text("")
    assert on_node(tmp_path, scripts.DELETE_RECORD).returncode == 0
    assert [path.name for path in tmp_path.iterdir()] == ["other"]


@pytest.mark.parametrize(
    ("step", "printed"), [("echo said", ["pending 0", "said"]), ("exit 3", ["start rollback", "pending 3"])]
)
def test_a_failed_step_starts_the_rollback(tmp_path: Path, step: str, printed: list[str]) -> None:
    """The host does not wait for the timer, and leaves out the later steps."""
    state = waiting(tmp_path)
    (state / "steps.sh").write_text(f"({step})\n: >{tmp_path}/later\n")
    systemctl = f'systemctl() {{ [ "$3" != {scripts.UNIT}.service ] || echo "$1 rollback"; }}\n'
    said = on_node(tmp_path, systemctl + scripts._read("apply.sh")).stdout + on_node(tmp_path, scripts.READ_STATE).stdout
    assert said.strip().splitlines() == printed
    assert (tmp_path / "later").exists() == (step == "echo said")


def test_a_restoring_command_that_fails_is_written_down(tmp_path: Path) -> None:
    """The problems have the command and its exit code, with or without stdin. The next command still runs."""
    (tmp_path / "rollback").mkdir()
    failing = [command("sh", "-c", "exit 3"), command("sh", "-c", "cat >/dev/null; exit 4", stdin="x"), command("true")]
    assert on_node(tmp_path, scripts.steps_script(failing, note_failures=True)).returncode == 0
    problems = (tmp_path / "rollback/problems").read_text().splitlines()
    assert problems == ["`exit 3` ended with exit code 3", "`cat >/dev/null; exit 4` ended with exit code 4"]
