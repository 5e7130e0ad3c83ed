"""The state of services, and the verbs of systemctl that change it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import all_hosts, hosts
from nornir_stack.tasks.system.systemd import services
from nornir_stack.tasks.system.systemd.services import UnitState, parse_unit_state, restart_service, service, systemctl_verbs

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

DOWN = UnitState("x.service", "loaded", "inactive", "dead", "disabled")
UP = replace(DOWN, active_state="active", sub_state="running", file_state="enabled")
MASKED = replace(DOWN, load_state="masked", file_state="masked")


@pytest.mark.parametrize(
    ("unit", "arguments", "verbs"),
    [
        (DOWN, {}, ()),
        (DOWN, {"state": "started", "enabled": True}, ("enable", "start")),
        (UP, {"state": "started", "enabled": True}, ()),
        (UP, {"state": "stopped", "enabled": False}, ("stop", "disable")),
        (DOWN, {"state": "stopped", "enabled": False}, ()),
        (UP, {"state": "stopped", "masked": True}, ("stop", "mask")),
        (UP, {"state": "stopped", "enabled": False, "masked": True}, ("stop", "disable", "mask")),
        (MASKED, {"masked": True, "enabled": False}, ()),
        (MASKED, {"masked": False, "state": "started", "enabled": True}, ("unmask", "enable", "start")),
        (replace(DOWN, active_state="failed", sub_state="failed"), {"state": "started"}, ("start",)),
        (replace(DOWN, active_state="failed", sub_state="failed"), {"state": "stopped"}, ()),
        (replace(DOWN, active_state="activating", sub_state="auto-restart"), {"state": "stopped"}, ("stop",)),
        (replace(DOWN, file_state="static"), {"enabled": True}, ()),
        (replace(UP, active_state="reloading"), {"state": "started"}, ()),
        (replace(UP, file_state="enabled-runtime"), {"state": "started", "enabled": True}, ("enable",)),
        (replace(UP, file_state="enabled-runtime"), {"enabled": False}, ("disable --runtime",)),
        (replace(MASKED, file_state="masked-runtime"), {"masked": True}, ("mask",)),
        (replace(MASKED, file_state="masked-runtime"), {"masked": False, "enabled": False}, ("unmask --runtime", "disable")),
    ],
)
def test_systemctl_verbs(unit: UnitState, arguments: dict[str, Any], verbs: tuple[str, ...]) -> None:
    """The verbs are in a working order. A state that ends with the next boot is not enough."""
    assert systemctl_verbs(unit, **{"state": None, "enabled": None, "masked": None, **arguments}) == verbs


@pytest.mark.parametrize(
    ("verb", "unit", "resets"),
    [
        ("start", DOWN, 0),
        ("start", replace(DOWN, active_state="failed"), 1),
        ("restart", UP, 0),
        ("restart", replace(UP, restarts=1), 1),
        ("stop", replace(UP, restarts=1), 0),
    ],
)
def test_the_start_limit_of_a_service(verb: str, unit: UnitState, resets: int) -> None:
    """After five starts in a short time, systemd refuses the next one, although the cause is repaired.

    Source: https://github.com/uoi-io/ansible-haproxy/issues/86
    """
    node = Mock()
    services.run_systemctl(node, verb, unit)
    assert [call.args[1:2] for call in node.change.call_args_list] == [("reset-failed",)] * resets + [()]


def test_a_masked_service_does_not_start() -> None:
    """Only masked=no allows a start. masked=yes and a start contradict each other."""
    with pytest.raises(RefusedError, match=r"x\.service is masked"):
        systemctl_verbs(MASKED, state="started", enabled=None, masked=None)
    with pytest.raises(UsageError, match="a masked service cannot be started"):
        systemctl_verbs(DOWN, state="started", enabled=None, masked=True)


def test_parse_unit_state() -> None:
    """A missing unit has properties too."""
    text = (
        "Id=mariadb.service\nLoadState=loaded\nActiveState=active\nSubState=running\nUnitFileState=enabled\nResult=success\n"
        "MainPID=77\nNRestarts=1\nNeedDaemonReload=yes\nCanReload=no\nActiveEnterTimestampMonotonic=123\n"
    )
    assert parse_unit_state(text) == UnitState(
        "mariadb.service",
        "loaded",
        "active",
        "running",
        "enabled",
        "success",
        77,
        1,
        123,
        needs_daemon_reload=True,
        can_reload=False,
    )
    gone = parse_unit_state(
        "MainPID=0\nId=no.service\nLoadState=not-found\nActiveState=inactive\nSubState=dead\nUnitFileState=\n"
    )
    assert not gone.exists


def test_hosts_that_replace_each_other_restart_one_after_the_other() -> None:
    """`system.restart_service unit=mariadb` would otherwise stop a whole cluster, and no member could start again."""
    assert Stage("restart", [bind(restart_service, unit="mariadb")], all_hosts).interrupts_hosts


def test_a_host_without_systemd(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error has the reason from systemctl. Containers often have the program, but another init."""
    monkeypatch.setattr("nornir_stack.tasks.system.systemd.services._STATE", "echo 'Failed to connect to bus' >&2")
    report = Chain("trial", Stage("restart", [bind(restart_service, unit="x")], all_hosts)).run(nr, dry_run=True)
    assert "(Failed to connect to bus). Check that the host runs" in report.stage("restart").host("one").error


# The answers of systemd 252. $STATE is the UnitFileState, $ANSWER what `is-enabled` prints for the script or the sockets.
SYSTEMCTL = r"""#!/bin/sh
case $* in
*SourcePath*) echo SourcePath=/etc/init.d/x ;;
show*) printf 'Id=x.service\nLoadState=loaded\nActiveState=inactive\nSubState=dead\nUnitFileState=%s\n' "$STATE" ;;
cat*) printf '[Install]\nAlso=x.socket y.socket\n' ;;
'is-enabled -q'*) [ "$ANSWER" = enabled ] ;;
is-enabled*) printf '%s\n' $ANSWER ;;
esac
"""


@pytest.mark.parametrize(
    ("state", "answer", "changes"),
    [
        ("generated", "disabled", [True, False]),
        ("generated", "enabled", [False, True]),
        ("indirect", "disabled disabled", [True, False]),
        ("indirect", "enabled enabled", [False, True]),
        ("indirect", "enabled disabled", [True, True]),
    ],
)
def test_a_script_or_a_socket_decides_about_the_boot(
    nr: Nornir, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, state: str, answer: str, changes: list[bool]
) -> None:
    """`systemctl show` does not say if such a service is enabled. `changes` is for enabled=yes and for enabled=no.

    Source: https://github.com/ansible/ansible/issues/37566
    Source: https://github.com/ansible/ansible/pull/76462
    """
    (tmp_path / "systemctl").write_text(SYSTEMCTL.replace("$STATE", state).replace("$ANSWER", answer))
    (tmp_path / "systemctl").chmod(0o755)
    monkeypatch.setattr(services, "_STATE", f"PATH={tmp_path}:$PATH\n{services._STATE}")
    stages = [Stage("boot", [bind(service, unit="x", enabled=enabled)], all_hosts) for enabled in (True, False)]
    assert [bool(Chain("trial", stage).run(nr, dry_run=True).changed) for stage in stages] == changes


def test_a_pattern_is_refused(nr: Nornir) -> None:
    """systemctl would show several units, and the task would restart only one of them.

    Source: https://github.com/systemd/systemd/issues/26419
    """
    report = Chain("trial", Stage("restart", [bind(restart_service, unit="x@*")], all_hosts)).run(nr, dry_run=True)
    assert "'x@*' is a pattern" in report.stage("restart").host("one").error


def test_a_service_that_runs_again_is_not_stopped(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The next client of its socket starts it.

    Source: https://github.com/NixOS/nixpkgs/issues/16096
    """
    monkeypatch.setattr(services, "read_unit", lambda *_, **__: UP)
    monkeypatch.setattr(services, "run_systemctl", lambda node, *_: node.change("true"))
    report = Chain("trial", Stage("stop", [bind(service, unit="x", state="stopped")], all_hosts)).run(nr)
    assert "x runs again after its stop" in report.stage("stop").host("one").error


def test_a_unit_with_a_rejected_file_is_not_started(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """A timer with an invalid calendar stays `active`, and never runs its service.

    Source: https://github.com/systemd/systemd/issues/16578
    """
    monkeypatch.setattr(
        services, "read_unit", lambda *_, **__: UnitState("x.timer", "bad-setting", "active", "elapsed", "static")
    )
    report = Chain("trial", Stage("start", [bind(service, unit="x.timer", state="started")], all_hosts)).run(nr)
    assert "systemd rejected the file of x.timer" in report.stage("start").host("one").error


def test_a_template_needs_an_instance(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error is about the name, not about the host. The answer is that of systemd 252.

    Source: https://github.com/nix-community/home-manager/issues/730
    """
    answer = "Failed to get properties: Unit name x@.service is neither a valid invocation ID nor unit name."
    monkeypatch.setattr(services, "_STATE", f"echo '{answer}' >&2")
    report = Chain("trial", Stage("start", [bind(service, unit="x@.service", state="started")], all_hosts)).run(
        nr, dry_run=True
    )
    assert "write NAME@INSTANCE" in report.stage("start").host("one").error


@pytest.mark.parametrize(("enabled", "reads"), [(False, 1), (True, 2)])
def test_a_recent_state_only_confirms(nr: Nornir, monkeypatch: pytest.MonkeyPatch, *, enabled: bool, reads: int) -> None:
    """`service` uses the state from an earlier stage if it has nothing to do. Before a change it reads the unit again."""
    read = Mock(return_value=DOWN)
    monkeypatch.setattr(services, "read_unit", read)
    monkeypatch.setattr(services, "run_systemctl", Mock())
    tasks = [bind(services.service_status, unit="x"), bind(service, unit="x", enabled=enabled)]
    assert Chain("trial", *(Stage(str(at), [task], hosts("one")) for at, task in enumerate(tasks))).run(nr).ok
    assert read.call_count == reads
