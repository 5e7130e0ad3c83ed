"""`packstack.deploy` on scripted hosts. packstack overwrites the configuration of all hosts, and restarts their services."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import UsageError
from nornir_stack.tasks.openstack.packstack.deploy import deploy
from nornir_stack.tasks.openstack.packstack.preflight import _READ_FACTS
from nornir_stack.tasks.openstack.packstack.run import _READ, _START, ANSWERS
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir_stack.commands import Command
    from tests.unit.scripted import Script

CONTROLLER = "address 10.0.0.5\nprogram\nkey\nreaches 10.0.0.5\nreaches 10.0.0.8\n"


class Packstack:
    """A controller and a compute node. `progress` has what the next reads print, and its last entry stays."""

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
        self.site = Cloud(scripted, monkeypatch, {"compute": ["n1"]}, {"network_driver": "openvswitch"}).site
        self.progress = [""]
        self.exit_code = 0
        self.site["ctl"].answer(_READ_FACTS, CONTROLLER)
        self.site["n1"].answer(_READ_FACTS, "address 10.0.0.8\n")
        self.site["ctl"].answer(_READ, self._read)
        self.site["ctl"].answer(_START, self._start)

    @property
    def starts(self) -> int:
        return len(self.site["ctl"].commands(_START))

    def _read(self, _: Command) -> str:
        return self.progress.pop(0) if self.progress[1:] else self.progress[0]

    def _start(self, command: Command) -> None:
        assert ANSWERS in self.site["ctl"].files
        self.progress = ["running"] * 3 + [f"ended {self.exit_code} {command.argv[7]}"]


@pytest.fixture
def packstack(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Packstack:
    return Packstack(scripted, monkeypatch)


def test_packstack_runs_once_with_the_same_answers(packstack: Packstack) -> None:
    """The run waits for its end. A run that finds it running only follows it."""
    report = packstack.site.run(deploy())
    assert (report.ok, [stage.name for stage in report.stages]) == (True, ["hosts", "answers", "run", "result"])
    assert packstack.site.run(deploy()).ok
    packstack.progress.insert(0, "running")
    assert packstack.site.run(deploy()).ok
    assert packstack.starts == 1
    packstack.progress = ["ended 0 other-answers"]
    assert packstack.site.run(deploy()).ok
    assert packstack.starts == 2


def test_a_failure_of_packstack_fails_the_run(packstack: Packstack) -> None:
    """The error has the exit code."""
    packstack.exit_code = 1
    assert "packstack failed with exit code 1" in reasons(packstack.site.run(deploy()))


def test_packstack_starts_only_if_all_hosts_are_ready(packstack: Packstack) -> None:
    """It would leave the cloud half installed."""
    packstack.site["n1"].answer(_READ_FACTS, "address 10.0.0.8\nnetworkmanager active\n")
    assert "n1: NetworkManager is active" in packstack.site.refusal(deploy())
    packstack.site["n1"].reachable = False
    assert "No answer from n1" in packstack.site.refusal(deploy())
    packstack.site["ctl"].reachable = False
    assert "No host answered" in packstack.site.refusal(deploy())
    with pytest.raises(UsageError, match="must be above 0"):
        packstack.site.run(deploy(hours=0))


def test_wrong_answers_are_found_before_any_host_is_read(packstack: Packstack) -> None:
    """packstack would ignore a parameter with a typing error."""
    packstack.site.nr.inventory.hosts["ctl"].data["packstack"] = {"answers": {"CONFIG_HAET_INSTALL": "y"}}
    with pytest.raises(UsageError, match="CONFIG_HAET_INSTALL"):
        packstack.site.run(deploy())
    assert packstack.site["ctl"].sent == []
