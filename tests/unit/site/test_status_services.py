"""`site.status` names the services that do not work, although the APIs answer."""

import os
import signal
import subprocess

import pytest

from nornir_stack import Node
from nornir_stack.tasks.openstack.status.read_status import ApiAnswer, check_apis
from nornir_stack.tasks.openstack.status.redundancy import DATABASE, HostParts, host_parts
from nornir_stack.tasks.site.status import status
from nornir_stack.tasks.system.systemd.broken_units import FROZEN_UNITS
from tests.unit.maintenance.models import stand_in
from tests.unit.script_shell import Shell
from tests.unit.scripted import reasons
from tests.unit.site.test_growth import ALL_PARTS
from tests.unit.site.three_machines import open_cloud

STOPPED = "ActiveState=inactive\nUnitFileState=enabled"
DISABLED = "ActiveState=inactive\nUnitFileState=disabled"


@pytest.fixture
def ask(tmp_path, scripted, monkeypatch):
    """Return the status of a cloud on one machine. The units of control1 have these states, and all others are active."""

    def report(states, first_line="running", parts=ALL_PARTS):
        stand_in(monkeypatch, host_parts, lambda task: Node(task).result(HostParts(parts, {})))
        stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
        site = scripted(open_cloud(tmp_path, 1))

        def show(command, first_line=first_line, usual="ActiveState=active", states=states):
            units = [word.removesuffix(".service") for word in command.argv if word.endswith(".service")]
            return f"{first_line}\n" + "\n\n".join(states.get(unit, usual) for unit in units)

        site["control1"].answer("find stopped and frozen", show)
        site["host1"].answer("find stopped and frozen", lambda command: show(command, "running", DISABLED, {}))
        site["host1"].answer("python3", '[["192.168.1.193", 443, ""]]')
        return site.run(status())

    return report


def remedies(report):
    return [stage.remedy for stage in report.stages if stage.remedy]


def test_units_that_the_cloud_does_not_have_are_no_fault(ask):
    report = ask({"heat-api": DISABLED, "nova-novncproxy": "ActiveState=failed\nUnitFileState=disabled"})
    assert (report.exit_code, report.answer.startswith("The cloud works")) == (0, True)


@pytest.mark.parametrize(
    ("unit", "state", "first_line", "fault"),
    [
        ("swift-object", STOPPED, "running", "is stopped"),
        ("cinder-volume", DISABLED, "running", "is stopped"),
        ("cinder-scheduler", "ActiveState=failed", "degraded", "has failed"),
        ("nova-scheduler", "ActiveState=activating", "running", "has not finished its start"),
        ("nova-conductor", "ActiveState=active", "running nova-conductor.service", "is frozen"),
    ],
)
def test_a_broken_service_is_named_with_its_repair(ask, unit, state, first_line, fault):
    report = ask({unit: state}, first_line)
    assert (report.exit_code, report.answer.splitlines()[0]) == (1, f"Cloud degraded: it is without {unit}.")
    assert f"control1: {unit}.service {fault}." in reasons(report)
    assert remedies(report) == [f"system.restart_service unit={unit}.service --limit control1"]


def test_a_host_that_boots_needs_no_repair(ask):
    report = ask({"cinder-volume": STOPPED}, "starting")
    assert ("control1 is still booting" in reasons(report), remedies(report)) == (True, [])


def test_no_restart_is_advised_without_the_database(ask):
    report = ask({"nova-conductor": "ActiveState=failed"}, parts=tuple(part for part in ALL_PARTS if part != DATABASE))
    assert remedies(report) == ["site.deploy_cloud"]


@pytest.mark.parametrize("is_main", [True, False])
def test_only_the_main_process_freezes_a_service(tmp_path, is_main):
    """A job that somebody has suspended in a shell can belong to the unit of sshd."""
    with subprocess.Popen(["sleep", "60"]) as process:
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)
        shell = Shell(tmp_path)
        shell.replace("sed", "echo shop.service")
        shell.replace("systemctl", f"echo {process.pid if is_main else 1}")
        shown = shell.run(f"{FROZEN_UNITS}\nfrozen_units").stdout
        process.kill()
    assert shown == ("shop.service\n" if is_main else "")
