"""A command that can cut the connection runs only with a rollback. Only a new login after the last step confirms it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, Rollback, WriteFile, apply_with_rollback, bind, command, sh
from nornir_stack.cli.exec import change_network, restart
from nornir_stack.paths import HOST_FOLDER, ROLLBACK_FOLDER
from nornir_stack.rollback import scripts
from tests.unit.fleets import fleet
from tests.unit.rollback.model import NetworkChanges
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import run_with_stubs

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Command, Result
    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Script, Site

LINK_DOWN = command("ip", "link", "set", "eth0", "down")
FORWARDS = "\n" * 6 + "/proc/sys/net/ipv4/ip_forward"


@pytest.fixture
def site(scripted: Script) -> Site:
    return scripted(fleet({"web": ["n1"]}))


@pytest.fixture
def changes(site: Site, monkeypatch: pytest.MonkeyPatch) -> NetworkChanges:
    return NetworkChanges(site["n1"], monkeypatch)


def applying(*steps: Command | WriteFile, **options: Any) -> Callable[[Task], Result[None]]:
    def apply(task: Task) -> Result[None]:
        node = Node(task)
        apply_with_rollback(node, [LINK_DOWN, *steps], **options)
        return node.result()

    return apply


def test_a_plain_change_cannot_cut_the_connection(site: Site) -> None:
    """The error shows the call with a rollback."""

    def take_down(task: Task) -> Result[None]:
        node = Node(task)
        node.change(LINK_DOWN)
        return node.result()

    assert "apply_with_rollback(node, [command('ip'" in site.refusal(take_down)


@pytest.mark.usefixtures("changes")
@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"timeout": 1}, "too short for a new login"),
        ({"rollback": Rollback(["etc/hosts"])}, "is not the absolute path"),
        ({"rollback": Rollback(["/"])}, "is not the absolute path"),
        ({"rollback": Rollback(["/etc\n/hosts"])}, "is not the absolute path"),
    ],
)
def test_a_rollback_that_cannot_work_is_refused(site: Site, options: dict[str, Any], reason: str) -> None:
    """A rollback deletes each path before it restores the path."""
    assert reason in site.refusal(applying(**options))


def test_written_files_are_saved_for_the_rollback(site: Site, changes: NetworkChanges) -> None:
    """The caller does not have to name them again. A dry run sends nothing."""
    task = applying(WriteFile("/etc/new", "text"), rollback=Rollback(["/etc/other/"]))
    assert site.run(task, dry_run=True).ok
    assert changes.started == []
    assert site.run(task).ok
    assert changes.started[0].files == ["/etc/other", "/etc/new"]
    assert changes.verdict == "confirmed"


@pytest.mark.parametrize(
    ("exit_code", "reason"),
    [(scripts.PENDING, "another network change is pending"), (scripts.NO_SYSTEMD, "needs systemd"), (1, "cannot save")],
)
def test_a_change_that_did_not_start_is_not_confirmed(site: Site, changes: NetworkChanges, exit_code: int, reason: str) -> None:
    """The confirmation would otherwise stop the timer of another run's change."""
    site["n1"].answer("sh", Reply(exit_code=exit_code))
    assert reason in reasons(site.run(applying()))
    assert changes.verdict == ""
    assert site["n1"].sent[-1].argv == ("sh",)


@pytest.mark.parametrize(
    ("options", "verdict"),
    [({}, "rolled-back"), ({"why": ["net.ipv4.ip_forward is on"]}, "confirmed"), ({"allow_losses": True}, "confirmed")],
)
def test_a_loss_is_rolled_back_unless_it_was_announced(
    site: Site, changes: NetworkChanges, options: dict[str, Any], verdict: str
) -> None:
    site["n1"].answer(scripts.SNAPSHOT, lambda _: "" if site["n1"].commands(LINK_DOWN.line) else FORWARDS)
    report = site.run(applying(**options))
    assert changes.verdict == verdict
    assert ("did not announce: forwarding" in reasons(report)) == (verdict == "rolled-back")


def test_the_confirmation_waits_for_the_last_step(site: Site, changes: NetworkChanges) -> None:
    """A step that still runs can cut the connection later."""
    states = ["pending -", "pending -", "pending 0"]
    site["n1"].answer(scripts.READ_STATE, lambda _: states.pop(0))
    assert site.run(applying()).ok
    assert (states, changes.verdict) == ([], "confirmed")


def test_an_open_connection_does_not_confirm_a_change(site: Site, changes: NetworkChanges) -> None:
    """The step blocks new logins, as a firewall does. The open connection still reports that the step has ended."""
    site["n1"].answer(LINK_DOWN.line, lambda _: setattr(site["n1"], "reachable", False))
    assert "It is unknown whether the host rolled back" in reasons(site.run(applying()))
    assert changes.verdict == ""


def test_a_failed_check_starts_the_rollback(site: Site, changes: NetworkChanges) -> None:
    """The host answers, but the check finds a problem until the timeout."""
    assert "was rolled back. no route" in reasons(site.run(applying(check=lambda _: ["no route"])))
    assert changes.verdict == "rolled-back"
    assert site["n1"].commands(scripts.CONFIRM) == []


def answer_states(site, *states):
    """Let the host report these states, and then always the last one."""
    rest = list(states)
    site["n1"].answer(scripts.READ_STATE, lambda _: rest.pop(0) if len(rest) > 1 else rest[0])


def test_a_slow_rollback_is_waited_for(site, changes):
    """Each read counts as ten seconds, so it takes longer than the timeout. The error has the reason for the rollback."""
    answer_states(site, *["rolling-back 0"] * 16, "rolled-back 0 timer")
    assert "was rolled back. The change was not confirmed in time." in reasons(site.run(applying()))


def test_a_confirmation_that_came_too_late_is_not_repeated(site, changes):
    answer_states(site, "pending 0", "rolling-back 0", "rolled-back 0 timer")
    site["n1"].answer(scripts.CONFIRM, Reply(exit_code=1))
    assert "just before the confirmation" in reasons(site.run(applying()))
    assert len(site["n1"].commands(scripts.CONFIRM)) == 1


def test_the_confirmed_state_of_another_change_is_left_alone(site, changes):
    """This run has sent no confirmation, so it neither succeeds nor deletes that state."""
    answer_states(site, "confirmed 0")
    assert site.run(applying()).exit_code == 1
    assert site["n1"].commands(scripts.CONFIRM) == []


def test_the_error_has_the_first_problem_of_a_change(site, changes):
    answer_states(site, "pending -", "rolled-back - timer")
    assert "was rolled back. The steps did not end within 60 s." in reasons(site.run(applying()))


@pytest.mark.parametrize("task", [bind(restart, script="true", timeout=5), bind(change_network, script="true", timeout=60)])
def test_exec_interrupts_one_host_of_a_role_at_a_time(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, task: BoundTask
) -> None:
    """The second host gets no command, because the first host fails."""
    site = scripted(fleet({"storage": ["n1", "n2"]}))
    NetworkChanges(site["n2"], monkeypatch)
    site["n1"].answer("sh", Reply(exit_code=1))
    site.run(task)
    assert [change[:2] for change in site.changes] == ["n1"]


def start_on_host(folder: Path, systemd_run: str = "") -> tuple[int, list[str]]:
    """Run the real start of a change that saves /etc/saved.conf. Return its exit code, and the units that it starts."""
    change = scripts.NetworkChange([command("true")], ["/etc/saved.conf"], [], 60, "a test")
    script = scripts.start_script(change).replace("\nprepare\n", "\nsave_network() { :; }\nprepare\n")
    for name in ("run/systemd/system", "run/lock", "etc/systemd/system"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    (folder / "etc/saved.conf").write_text("old")
    moved = [HOST_FOLDER, scripts.LOCK, "/etc/systemd/system", "/run/systemd/system", "/etc/saved.conf"]
    stubs = {"systemctl": "", "sync": "", "systemd-run": systemd_run}
    exit_code, calls = run_with_stubs(sh(script), folder, stubs, moved=moved)
    return exit_code, re.findall(r"--unit=(\S+(?: --on-active=\S+)?)", "\n".join(calls))


def test_the_host_saves_its_files_and_starts_its_timer_before_the_steps(tmp_path: Path) -> None:
    """A second change does not start while the first is pending, and does not delete the saved files."""
    units = [f"{scripts.UNIT} --on-active=60.000s", f"{scripts.UNIT}-lock", f"{scripts.UNIT}-apply"]
    assert start_on_host(tmp_path) == (0, units)
    assert (tmp_path / f"etc/systemd/system/sysinit.target.wants/{scripts.UNIT}-boot.service").exists()
    assert start_on_host(tmp_path) == (scripts.PENDING, [])
    assert (tmp_path / ROLLBACK_FOLDER.lstrip("/") / "files/1").read_text() == "old"


def test_the_state_of_a_later_release_is_refused_by_name(site, changes, tmp_path) -> None:
    """This release cannot tell whether that change was abandoned."""
    start_on_host(tmp_path)
    version = tmp_path / ROLLBACK_FOLDER.lstrip("/") / "format"
    assert version.read_text() == "format 1\n"
    version.write_text("format 2\n")
    assert start_on_host(tmp_path) == (scripts.LATER_FORMAT, [])
    site["n1"].answer("sh", lambda sent: Reply("2\n", exit_code=scripts.LATER_FORMAT) if sent.stdin else None)
    assert f"{ROLLBACK_FOLDER}: the state of a network change has format 2" in reasons(site.run(applying()))


def test_no_step_runs_without_a_timer(tmp_path: Path) -> None:
    """systemd refuses the timer."""
    assert start_on_host(tmp_path, "exit 1") == (1, [f"{scripts.UNIT} --on-active=60.000s"])
