"""`site.replace_machine` on scripted hosts. Its steps have their own tests, and the proof `cloud-growth` replaces a real machine."""

from __future__ import annotations

import inspect
from dataclasses import replace
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Check, Node, RefusedError, UsageError, bind, hosts
from nornir_stack.tasks.ceph.replace import replace_host
from nornir_stack.tasks.galera.steps.drain_and_restart import return_to_service
from nornir_stack.tasks.openstack.nova.manage_nodes import add_node
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, NodeInstance, list_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes.node_uuid import has_identity
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from nornir_stack.tasks.openstack.status.redundancy import full_redundancy
from nornir_stack.tasks.openstack.upkeep import stop_and_start_instances as instances
from nornir_stack.tasks.site.replace_machine import replace_machine
from nornir_stack.tasks.system.software.packages import packages
from nornir_stack.tasks.vm.settings import machine_of
from tests.unit.maintenance.models import note_step, note_task, stand_in
from tests.unit.scripted import reasons
from tests.unit.site.test_restore import step
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from tests.unit.scripted import Script

PROVIDER = "5c1d0c5e-6a3b-4c53-9d0e-0f6f1f0b7a11"
WEB = NodeInstance("1", "web", "ACTIVE")
REPLACE = replace_machine(machine="host2", fenced="host2")
STEPS = ["deploy_machines", "replace_host", "deploy_storage", "packages", f"write {COMPUTE_ID}", "deploy_services"]


class Cloud:
    """Three machines, of which host2 is a new installation.

    Attributes:
        known: What Nova knows about host2.
        risks: What the cloud lacks for full redundancy.
    """

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch, folder: Path) -> None:
        self.site = scripted(open_cloud(folder))
        self.known = ComputeNode("host2", "s", up=False, provider=PROVIDER, instances=(WEB,))
        self.risks: list[str] = []
        self.site["host2"].answer("osd dump", '{"flags": "sortbitwise"}')
        module, use = import_module(replace_machine.__module__), partial(stand_in, monkeypatch)
        for name in ("deploy_machines", "deploy_storage", "deploy_services"):
            monkeypatch.setattr(module, name, partial(step, name))
        monkeypatch.setattr(module, "check_site", lambda *_: None)
        use(inspect.unwrap(replace_host), lambda run, *_, **__: step("replace_host", run))
        use(inspect.unwrap(add_node), lambda run, *_, **__: step("add_node", run))
        use(packages, lambda task, **_: note_task("packages")(task))
        use(list_compute_nodes, lambda task: Node(task).result(ComputeNodes((self.known,))))
        use(full_redundancy, lambda _: Check(lambda task: Node(task).result(), lambda _: self.risks, hosts("host1")))

    @property
    def steps(self) -> list[str]:
        return [change.partition(": ")[2] for change in self.site.changes]


@pytest.fixture
def cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Cloud:
    return Cloud(scripted, monkeypatch, tmp_path)


def test_the_new_machine_gets_the_identity_of_the_old_one(cloud: Cloud) -> None:
    """Ceph comes first, because the instances start with nova-compute. The next run needs no confirmation."""
    assert cloud.site.run(REPLACE).answer.startswith("host2 is complete")
    assert cloud.steps == STEPS
    assert cloud.site["host2"].files[COMPUTE_ID] == f"{PROVIDER}\n"
    cloud.known = replace(cloud.known, up=True)
    assert cloud.site.run(replace_machine(machine="host2")).ok


def test_instances_start_only_if_the_old_machine_is_off(cloud: Cloud) -> None:
    assert "these instances on it: web. They may still run" in cloud.site.refusal(replace_machine(machine="host2"))
    cloud.known = replace(cloud.known, up=True)
    assert "the old one reported to Nova within the last minute" in cloud.site.refusal(REPLACE)


def test_a_machine_that_does_not_answer_is_not_replaced(cloud: Cloud) -> None:
    cloud.site["host2"].reachable = False
    refusal = cloud.site.refusal(REPLACE)
    assert "No answer from host2" in refusal
    assert "The new machine needs Debian 13" in refusal


def test_an_identity_that_cannot_be_read_is_not_replaced(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_: object) -> None:
        raise RefusedError("the disk does not answer")

    stand_in(monkeypatch, has_identity, fail)
    refusal = cloud.site.refusal(REPLACE)
    assert "the disk does not answer" in refusal
    assert "KeyError" not in refusal


def test_an_evacuated_machine_returns_to_service(cloud: Cloud) -> None:
    """It has no instances, so nothing can run twice."""
    cloud.known = replace(cloud.known, instances=(), enabled=False, forced_down=True, disabled_reason="nornir-stack: evacuated")
    assert cloud.site.run(replace_machine(machine="host2")).ok
    assert cloud.steps == [*STEPS, "add_node"]


def test_a_machine_that_an_operator_disabled_stays_disabled(cloud: Cloud) -> None:
    cloud.known = replace(cloud.known, enabled=False, disabled_reason="fan broken")
    assert "an operator disabled this compute node (fan broken)" in str(cloud.site.run(REPLACE))
    assert cloud.steps == STEPS


def test_a_machine_that_never_returned_from_its_repair(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """The other load balancers still drain its member. Ceph's flag stays, because an operator may have set it."""
    stand_in(monkeypatch, machine_of, lambda _, name: name.replace("control", "host"))
    stand_in(monkeypatch, return_to_service, partial(note_step, "undrain"))
    cloud.site["host2"].answer("osd dump", '{"flags": "noout"}')
    assert "ceph osd unset noout" in cloud.site.run(REPLACE).to_json()
    assert cloud.site.changes[-1] == "control2: undrain"


@pytest.mark.parametrize("after_reboot", ["ACTIVE", "ERROR"])
def test_success_needs_running_instances(cloud: Cloud, monkeypatch: pytest.MonkeyPatch, after_reboot: str) -> None:
    """nova-compute fails to start an instance whose kernel was on the lost disk. A later run still names it."""

    def set_status(status: str, *_: object) -> None:
        cloud.known = replace(cloud.known, instances=(replace(WEB, status=status),))

    monkeypatch.setattr(import_module(replace_machine.__module__), "deploy_services", partial(set_status, "ERROR"))
    monkeypatch.setattr(instances, "_reboot_hard", partial(set_status, after_reboot))
    has_failed = after_reboot == "ERROR"
    assert ("web is ERROR" in reasons(cloud.site.run(REPLACE))) == has_failed
    cloud.known = replace(cloud.known, up=True)
    assert ("have an error: web" in cloud.site.run(REPLACE).to_json()) == has_failed


def test_a_hard_reboot_is_awaited(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """A restore reads the state of the instances next, and would take one that still reboots for a failed one."""
    failed = replace(WEB, status="ERROR")
    states = [failed, replace(failed, task_state="rebooting_hard"), WEB]

    def list_nodes(task: Task) -> object:
        return Node(task).result(ComputeNodes((replace(cloud.known, instances=(states.pop(0),)),)))

    monkeypatch.setattr(instances, "list_compute_nodes", list_nodes)
    monkeypatch.setattr(instances, "_reboot_hard", lambda *_: None)
    assert cloud.site.run(bind(instances.reboot_failed_instances, ids=[WEB.id]), on=hosts("host1")).ok
    assert states == []


def test_an_instance_that_was_off_stays_off(cloud: Cloud) -> None:
    cloud.known = replace(cloud.known, instances=(replace(WEB, status="SHUTOFF"),))
    assert cloud.site.run(REPLACE).ok
    assert cloud.steps == STEPS


def test_a_machine_that_nova_has_forgotten_is_new(cloud: Cloud) -> None:
    cloud.known = replace(cloud.known, host="host3")
    assert cloud.site.run(REPLACE).ok
    assert COMPUTE_ID not in cloud.site["host2"].files


def test_success_needs_full_redundancy(cloud: Cloud) -> None:
    cloud.risks = ["database: down on control2."]
    assert "database: down on control2" in reasons(cloud.site.run(REPLACE))


def test_a_dry_run_shows_the_plan(cloud: Cloud) -> None:
    report = cloud.site.run(REPLACE, dry_run=True)
    assert (report.exit_code, cloud.steps) == (3, [])
    assert "Those that ran start there again" in str(report)
    assert "deploy_services" not in str(report)


@pytest.mark.parametrize(
    ("machines", "arguments", "message"),
    [
        (1, {"machine": "host1"}, "no other one has its data. Run site.restore"),
        (3, {"machine": "host9"}, "host9 is not a machine of this cloud"),
        (3, {"machine": "host2", "fenced": "host1"}, "must name the same machine"),
    ],
)
def test_wrong_names(scripted: Script, tmp_path: Path, machines: int, arguments: dict[str, str], message: str) -> None:
    site = scripted(open_cloud(tmp_path, machines))
    with pytest.raises(UsageError, match=message):
        site.run(replace_machine(**arguments))


def test_a_cloud_without_virtual_ips_must_be_converted(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    site = scripted(open_cloud(tmp_path))
    monkeypatch.setattr("nornir_stack.tasks.openstack.installation.preflight.check_machines", lambda _: [])
    site["host1"].files["/etc/libvirt/qemu/control1.xml"] = ""
    site["control1"].files["/etc/keystone/fernet-keys/0"] = "key"
    assert "Run site.convert_cloud" in site.refusal(REPLACE)
