"""The machines of a redundant cloud reboot in turn, or one is switched off. Two proofs do that on hosts."""

from __future__ import annotations

import inspect
import json
from dataclasses import replace
from functools import partial
from importlib import import_module
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Check, Node, RefusedError, UsageError, hosts
from nornir_stack.reports.report import Interrupted
from nornir_stack.tasks.ceph.health.state import CephState, cluster_state
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.steps.drain_and_restart import return_to_service
from nornir_stack.tasks.galera.steps.maintenance_hooks import stop_for_update
from nornir_stack.tasks.loadbalancer.backend_states import backend_status
from nornir_stack.tasks.loadbalancer.maintenance_hooks import release_virtual_ip, share_virtual_ip
from nornir_stack.tasks.maintenance.outage.resume_note import NOTE_FILE, resume_at_boot
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.patching.pending_updates import patch_state
from nornir_stack.tasks.maintenance.patching.steps import patch_host
from nornir_stack.tasks.maintenance.power import shutdown
from nornir_stack.tasks.maintenance.resume import resume
from nornir_stack.tasks.maintenance.stop_machine import stop_machine
from nornir_stack.tasks.openstack.nova.manage_nodes import drain_node
from nornir_stack.tasks.openstack.nova.nodes.move_instances import disable_node, enable_node
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, NodeInstance, list_compute_nodes
from nornir_stack.tasks.openstack.status.clusters import cloud_clusters
from nornir_stack.tasks.openstack.status.redundancy import full_redundancy, redundant_machines
from nornir_stack.tasks.openstack.upkeep.stop_and_start_instances import start_instances, stop_instances
from nornir_stack.tasks.vm.hypervisor.stop_for_reboot import LIST_VMS
from nornir_stack.tasks.vm.settings import machine_of
from tests.unit.ctrl_c import CtrlC
from tests.unit.fleets import fleet
from tests.unit.maintenance.members import GALERA, MEMBERS, Members
from tests.unit.maintenance.models import Systemd, note_step, note_task, stand_in, with_drained
from tests.unit.maintenance.test_outage import warnings
from tests.unit.maintenance.test_patch_guards import OPENSSL, Updates
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result, Run
    from tests.unit.scripted import Script

MACHINES = ["hv1", "hv2", "hv3"]
ROLES = {
    **dict.fromkeys(("hypervisor", "compute", "ceph"), MACHINES),
    **dict.fromkeys(("controller", "db", "loadbalancer"), MEMBERS),
    "cloud": ["cloud1"],
}
BALANCER = {"virtual_address": "10.0.0.9", "listeners": {"writes": {"port": 3307}}}


def turn(number: int, *, migrates: bool = True) -> list[str]:
    machine, vm = f"hv{number}", f"db{number}"
    return [
        *([f"cloud1: drain {machine}"] if migrates else [f"cloud1: disable {machine}", "cloud1: stop instances"]),
        f"{vm}: release",
        f"{vm}: stop member",
        f"{machine}: set Ceph's flag noout",
        f"{machine}: shut down {vm}",
        f"{machine}: reboot",
        f"{machine}: start {vm}",
        f"{machine}: unset Ceph's flag noout",
        "db1: recover",
        f"{vm}: undrain",
        f"{vm}: share",
        f"cloud1: enable {machine}",
        *([] if migrates else ["cloud1: start instances"]),
    ]


class Machines:
    """Three machines that need a reboot, each with a control VM. The steps that have their own tests only leave their names.

    Attributes:
        risks: A change, to what the cloud lacks for full redundancy from that change on.
    """

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch, local: str = "") -> None:
        data: dict[str, Any] = {name: {**GALERA[name], "loadbalancer": BALANCER} for name in MEMBERS}
        data[local] = {**data.get(local, {}), "connection": "local"}
        self.site = scripted(fleet(ROLES, {**data, "cloud1": {"connection": "openstack"}}))
        self.vms = {machine: {vm: "running"} for machine, vm in zip(MACHINES, MEMBERS, strict=True)}
        self.nodes = {machine: ComputeNode(machine, "s") for machine in MACHINES}
        self.risks: dict[str, str] = {}
        self.flags = {"sortbitwise"}
        self.drained = ""
        Members(self.site, monkeypatch)
        self.updates = {}
        for name in (*MACHINES, *MEMBERS):
            self.updates[name] = Updates(
                self.site[name], updates="", **{"reboot-packages": "libc6" if name in MACHINES else ""}
            )
            Systemd(self.site[name])
            self.site[name].answer("read the state of the virtual IP", "")
        for machine in MACHINES:
            self._answer_as_machine(machine)
        self._replace_steps(partial(stand_in, monkeypatch))

    def _answer_as_machine(self, machine: str) -> None:
        host, vms = self.site[machine], self.vms[machine]
        host.answer(LIST_VMS, lambda _: "".join(f"{kind} {name}\n" for name, kind in vms.items()))
        host.answer("qemu:///system shutdown", lambda command: vms.pop(command.argv[-1]))
        host.answer("qemu:///system start", lambda command: vms.update({command.argv[-1]: "running"}))
        host.answer("osd dump", lambda _: json.dumps({"flags": ",".join(self.flags)}))
        host.answer("osd set", lambda _: self.flags.add("noout"))
        host.answer("osd unset", lambda _: self.flags.remove("noout"))

    def _replace_steps(self, use: Any) -> None:
        def drain(run: Run, node: str) -> None:
            run.stage("drain", [note_task(f"drain {node}")], hosts("cloud1"))

        def look(task: Task) -> Result[None]:
            return Node(task).result()

        use(backend_status, lambda task: Node(task).result(with_drained(self.drained)))
        use(cloud_clusters, lambda _: [])
        use(redundant_machines, lambda _: set(MACHINES))
        use(full_redundancy, lambda _: Check(look, lambda _: self._list_risks(), hosts("hv1"), allow_missing=True))
        use(list_compute_nodes, lambda task: Node(task).result(ComputeNodes(tuple(self.nodes.values()))))
        use(cluster_state, lambda task: Node(task).result(CephState(health="HEALTH_OK", total=1, is_clean=True)))
        use(inspect.unwrap(drain_node), drain)
        use(inspect.unwrap(recover), lambda run: run.stage("recover", [note_task("recover")], hosts("db1")))
        use(disable_node, note_task("disable"))
        use(enable_node, note_task("enable"))
        use(stop_instances, lambda task, **_: note_task("stop instances")(task))
        use(start_instances, lambda task, **_: note_task("start instances")(task))
        use(resume_at_boot, lambda task, **_: note_task("continue at boot")(task))
        use(release_virtual_ip, partial(note_step, "release"))
        use(share_virtual_ip, partial(note_step, "share"))
        use(return_to_service, partial(note_step, "undrain"))
        use(stop_for_update, lambda name: [note_step("stop member", name)])

    def _list_risks(self) -> list[str]:
        return [risk for change, risk in self.risks.items() if not change or change in self.site.changes]

    def add_instance(self, machine: str, *, fits: bool) -> None:
        instance = NodeInstance("1", "web", "ACTIVE", resources={"MEMORY_MB": 512})
        self.nodes = {
            name: replace(node, free_resources={"MEMORY_MB": 512 if fits else 0}) for name, node in self.nodes.items()
        }
        self.nodes[machine] = replace(self.nodes[machine], instances=(instance,))

    @property
    def steps(self) -> list[str]:
        """The changes, without those of the library's own files."""
        return [change for change in self.site.changes if "nornir-stack" not in change]


@pytest.fixture
def machines(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Machines:
    return Machines(scripted, monkeypatch)


def test_each_machine_returns_before_the_next_one_leaves(machines: Machines) -> None:
    """The operator is not asked, because nothing is interrupted. A second run changes nothing."""
    machines.add_instance("hv2", fits=True)
    assert machines.site.run(patch(), dry_run=True).exit_code == 3
    report = machines.site.run(patch())
    assert (report.exit_code, report.answer) == (0, "Patched hv1, hv2, hv3.")
    assert machines.steps == [*turn(1), *turn(2), *turn(3)]
    assert machines.site.run(patch()).changed == ()


@pytest.mark.parametrize(("moment", "steps"), [("", []), ("hv1: reboot", turn(1))])
def test_no_machine_leaves_without_full_redundancy(machines: Machines, moment: str, steps: list[str]) -> None:
    machines.risks[moment] = "disks: some data do not have all their copies."
    assert "all their copies" in reasons(machines.site.run(patch(nodes=["hv1"])))
    assert machines.steps == steps


@pytest.mark.parametrize(
    ("drained", "options", "patched"),
    [
        ("", {}, ["db1"]),
        ("db3", {}, ["db3"]),
        ("", {"reboot": False}, MEMBERS),
        ("", {"accept": ["hv3"]}, MEMBERS),
    ],
)
def test_a_control_vm_waits_for_full_redundancy_too(
    machines: Machines, monkeypatch: pytest.MonkeyPatch, drained: str, options: dict[str, Any], patched: list[str]
) -> None:
    """It does not wait for what cannot come: its own return to service, or that of a host that the operator has given up."""
    stand_in(monkeypatch, patch_host, lambda name, *_, **__: Chain(name, note_step("patch", name)))
    for name in MEMBERS:
        machines.updates[name].sections["updates"] = "" if name == drained else OPENSSL
    machines.drained = drained  # it has rebooted, so only the load balancers know that
    machines.site["hv3"].reachable = "accept" not in options
    machines.risks["" if drained else "db1: patch"] = "APIs: down."
    machines.site.run(patch(nodes=MEMBERS, **options))
    assert machines.steps == [f"{name}: patch" for name in patched]


def test_a_silent_machine_forbids_the_reboot_of_the_others(machines: Machines) -> None:
    """That the operator accepts it for the updates does not give the clusters their majority."""
    machines.site["hv3"].reachable = False
    report = machines.site.run(patch(reboot=True, accept=["hv3"]))
    assert ("hv3 does not answer" in warnings(report), machines.steps) == (True, [])


def test_instances_that_cannot_migrate_stop_only_if_the_operator_agrees(machines: Machines) -> None:
    machines.add_instance("hv1", fits=False)
    assert "So these instances stop: web. To reboot hv1" in warnings(machines.site.run(patch(nodes=["hv1"])))
    assert machines.steps == []
    assert machines.site.run(patch(nodes=["hv1"], accept=["hv1:instances"])).exit_code == 0
    assert machines.steps == turn(1, migrates=False)


@pytest.mark.parametrize(
    ("vms", "reason"),
    [
        ({"mail": "running"}, "That interrupts these VMs: mail."),
        ({"mail": "paused"}, "virsh resume"),
        ({"db2": "running"}, "the database cluster would lose its majority"),
    ],
)
def test_other_vms_on_the_machine(machines: Machines, vms: dict[str, str], reason: str) -> None:
    machines.vms["hv1"] |= vms
    assert reason in warnings(machines.site.run(patch(nodes=["hv1"])))
    assert machines.steps == []


def test_a_node_that_an_operator_disabled_stays_so(machines: Machines) -> None:
    machines.nodes["hv1"] = replace(machines.nodes["hv1"], enabled=False)
    assert machines.site.run(patch(nodes=["hv1"])).exit_code == 0
    assert machines.steps == turn(1)[:-1]


def test_a_machine_that_did_not_reboot_returns_to_service(machines: Machines) -> None:
    machines.site["hv1"].answer("osd set", Reply(exit_code=1))
    assert machines.site.run(patch()).exit_code == 1
    machines.site.changes.clear()
    assert machines.site.run(resume()).exit_code == 0
    assert machines.steps == turn(1)[-4:]
    assert NOTE_FILE not in machines.site["hv1"].files


@pytest.mark.parametrize(("local", "last"), [("hv1", "hv1"), ("db1", "hv3")])
def test_the_machine_of_the_command(scripted: Script, monkeypatch: pytest.MonkeyPatch, local: str, last: str) -> None:
    """It comes last. If the command runs in its VM, the machine does not reboot."""
    machines = Machines(scripted, monkeypatch, local)
    report = machines.site.run(patch())
    assert reasons(report) == ""
    assert machines.steps[: len(turn(2))] == turn(2)
    assert [step for step in machines.steps if "reboot" in step][-1].startswith(last)


def test_what_is_unknown_forbids_the_reboot(machines: Machines) -> None:
    del machines.nodes["hv1"]
    machines.site["hv2"].answer(LIST_VMS, Reply(exit_code=1, err="no libvirt"))
    pending = warnings(machines.site.run(patch(nodes=["hv1", "hv2"])))
    assert ("Nova does not have a compute node hv1" in pending, "no libvirt" in pending, machines.steps) == (True, True, [])


def test_ctrl_c_lets_the_machine_return(machines: Machines) -> None:
    """The next one does not leave."""
    ctrl_c = CtrlC()

    def interrupt(_: object) -> None:
        machines.flags.add("noout")
        ctrl_c.press()

    machines.site["hv1"].answer("osd set", interrupt)
    with pytest.raises(Interrupted):
        machines.site.run(patch(), listeners=[ctrl_c.listen])
    assert machines.steps == turn(1)


STOP = stop_machine(machine="hv2")


def test_a_machine_is_switched_off_and_returns(machines: Machines) -> None:
    """Until it is back in service, no machine stops. That would overwrite its note, or cost the majority."""
    assert machines.site.run(STOP, dry_run=True).exit_code == 3
    report = machines.site.run(STOP)
    assert (report.exit_code, machines.steps) == (0, [*turn(2)[:5], "hv2: switch off"])
    assert "run maintenance.resume" in report.answer
    machines.site.changes.clear()
    machines.site["hv2"].reachable = False
    assert "only while all of them run" in machines.site.refusal(stop_machine(machine="hv1"))
    machines.site["hv2"].reachable = True
    assert "hv2 is still out of service" in machines.site.refusal(STOP)
    assert machines.site.run(resume()).exit_code == 0
    assert machines.steps == turn(2)[6:]


def test_no_machine_is_switched_off_without_full_redundancy(machines: Machines) -> None:
    machines.risks[""] = "disks: some data do not have all their copies."
    assert "all their copies" in machines.site.refusal(STOP)


def test_instances_are_switched_off_with_their_machine_only_if_the_operator_agrees(machines: Machines) -> None:
    machines.add_instance("hv2", fits=False)
    assert "So these instances stop: web. To agree, add interrupt=yes." in machines.site.refusal(STOP)
    assert machines.site.run(stop_machine(machine="hv2", interrupt=True)).exit_code == 0
    assert machines.steps[:2] == turn(2, migrates=False)[:2]


@pytest.mark.parametrize("local", ["hv2", "db2"])
def test_the_command_does_not_switch_off_its_own_machine(scripted: Script, monkeypatch: pytest.MonkeyPatch, local: str) -> None:
    assert f"This command runs on {local}" in Machines(scripted, monkeypatch, local).site.refusal(STOP)


def test_no_machine_is_switched_off_while_the_state_of_a_host_is_unknown(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_updates(task: Task) -> Result[object]:
        if task.host.name == "db1":
            raise RefusedError("no space left")
        return Node(task).result(SimpleNamespace(is_this_machine=False, is_compute=True, failed_units=()))

    stand_in(monkeypatch, patch_state, read_updates)
    assert "no space left" in machines.site.refusal(STOP)


def test_ctrl_c_does_not_leave_a_machine_half_stopped(machines: Machines) -> None:
    ctrl_c = CtrlC()
    machines.site["hv2"].answer("osd set", ctrl_c.press)
    with pytest.raises(Interrupted):
        machines.site.run(STOP, listeners=[ctrl_c.listen])
    assert machines.steps[-1] == "hv2: switch off"


def test_only_a_machine_of_a_redundant_cloud_is_switched_off(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(UsageError, match="hv9 is not a machine of this cloud"):
        machines.site.run(stop_machine(machine="hv9"))
    stand_in(monkeypatch, machine_of, lambda *_: "hv2")
    with pytest.raises(UsageError, match="db2 is a VM on the machine hv2"):
        machines.site.run(stop_machine(machine="db2"))
    monkeypatch.setattr(import_module(stop_machine.__module__), "redundant_machines", lambda _: set())
    with pytest.raises(UsageError, match=r"Run maintenance\.shutdown"):
        machines.site.run(STOP)


def test_a_shutdown_does_not_stop_a_part_of_the_cloud(machines: Machines) -> None:
    assert "run maintenance.stop_machine" in machines.site.refusal(shutdown(off=True), limit="hv2,db2")
