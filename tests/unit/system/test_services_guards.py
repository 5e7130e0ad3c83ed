"""The tasks for services send exactly the verbs that the caller asks for."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind
from nornir_stack.tasks.system.systemd.services import reload_service, restart_service, service
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply
from tests.unit.system.models import MISSING, RUNNING, Systemd

if TYPE_CHECKING:
    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Script

START, STOP = bind(service, unit="app", state="started"), bind(service, unit="app", state="stopped")
RESTART, RELOAD = bind(restart_service, unit="app"), bind(reload_service, unit="app")


@pytest.mark.parametrize(
    ("unit", "task", "verbs"),
    [
        (RUNNING, START, []),
        (RUNNING, bind(service, unit="app", enabled=False), ["disable"]),
        (RUNNING, STOP, ["stop"]),
        (RUNNING, RESTART, ["restart"]),
        ({**RUNNING, "CanReload": "yes"}, RELOAD, ["reload"]),
        ({}, STOP, []),
        ({}, START, ["start"]),
        (MISSING, STOP, []),
    ],
)
def test_a_service_gets_only_the_requested_verb(
    scripted: Script, unit: dict[str, str], task: BoundTask, verbs: list[str]
) -> None:
    """A start never restarts a service, and a change for the next boot does not stop it."""
    site = scripted(fleet({"web": ["web1"]}))
    Systemd(site["web1"], app=unit)
    assert site.run(task).ok
    assert site.changes == [f"web1: systemctl {verb} -- app" for verb in verbs]


@pytest.mark.parametrize(
    ("unit", "task", "reason"),
    [
        (MISSING, START, "does not exist"),
        (MISSING, RESTART, "does not exist"),
        (MISSING, RELOAD, "does not exist"),
        (RUNNING, RELOAD, "cannot reload"),
        ({"LoadState": "masked"}, START, "is masked"),
        (RUNNING, bind(service, unit="*", state="stopped"), "is a pattern"),
    ],
)
def test_a_verb_that_does_not_fit_is_refused(scripted: Script, unit: dict[str, str], task: BoundTask, reason: str) -> None:
    """The host gets no command."""
    site = scripted(fleet({"web": ["web1"]}))
    Systemd(site["web1"], app=unit)
    assert reason in site.refusal(task)


def test_a_start_does_not_wait_for_other_hosts(scripted: Script) -> None:
    """A stopped service has no clients. So the second host starts its service, although the first host fails."""
    site = scripted(fleet({"storage": ["s1", "s2"]}))
    Systemd(site["s1"])
    systemd = Systemd(site["s2"])
    site["s1"].answer("systemctl start", Reply(exit_code=1))
    site.run(START)
    assert systemd.is_running("app")
