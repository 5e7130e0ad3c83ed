"""`maintenance.patch` reboots the only machine of a cloud, and `maintenance.resume` ends what an earlier run has left."""

from __future__ import annotations

import inspect
import json
import os
from dataclasses import replace
from importlib import import_module
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Cluster, Node, OpenStackClient, Secret, Status, bind, hosts
from nornir_stack.errors import ConnectError
from nornir_stack.inventory.unattended_logins import LoginTrial
from nornir_stack.reports.report import Interrupted
from nornir_stack.tasks.ceph.health.state import CephState, cluster_state
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.maintenance.outage import resume_note
from nornir_stack.tasks.maintenance.outage.reboot_blockers import quorum_blockers
from nornir_stack.tasks.maintenance.outage.resume_note import NOTE_FILE, UNIT, UNIT_FILE
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.resume import resume
from nornir_stack.tasks.maintenance.service_state import STATE_FILE
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, NodeInstance, list_compute_nodes
from nornir_stack.tasks.vm.door import shut_down_vms
from nornir_stack.tasks.vm.hypervisor.stop_for_reboot import LIST_VMS
from tests.unit.chains.test_cluster import KV
from tests.unit.ctrl_c import CtrlC
from tests.unit.fleets import fleet
from tests.unit.maintenance.members import GALERA, MEMBERS, Members
from tests.unit.maintenance.models import Systemd, note_task, run_script, stand_in
from tests.unit.maintenance.test_patch_guards import OPENSSL, Updates
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Report, Result
    from nornir_stack.commands import Command
    from tests.unit.scripted import Script

ROLES = {
    "hypervisor": ["hv1"],
    "compute": ["hv1"],
    "ceph": ["hv1"],
    "controller": ["ctl"],
    "db": MEMBERS,
    "instance": ["web"],
    "cloud": ["cloud1"],
}
VMS = ["ctl", *MEMBERS, "foreign"]
DOWN = [
    "cloud1: stop web",
    "ctl: systemctl stop -- nova-api.service",
    *(f"{name}: systemctl stop mariadb.service" for name in MEMBERS),
    "hv1: set Ceph's flag noout",
    *(f"hv1: shut down {vm}" for vm in VMS),
    "hv1: reboot",
]
UP = [
    *(f"hv1: start {vm}" for vm in VMS),
    "hv1: unset Ceph's flag noout",
    "db1: recover",
    "ctl: systemctl start -- nova-api.service",
    "cloud1: start web",
]


class Machine:
    """hv1 needs a reboot. It has Ceph, VMs that libvirt does not start at boot, a running instance and a stopped one."""

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch, local: str = "", **roles: list[str]) -> None:
        data: dict[str, Any] = {**GALERA, "cloud1": {"connection": "openstack"}, local: {"connection": "local"}}
        self.site = scripted(fleet({**ROLES, **roles}, data))
        self.updates = {name: Updates(self.site[name], updates="") for name in self.site.nr.inventory.hosts}
        self.updates["hv1"].sections["reboot-packages"] = "libc6"
        for name in self.updates:
            Systemd(self.site[name], *(["nova-api.service"] if name == "ctl" else []))
        self.members = Members(self.site, monkeypatch)
        self.vms = dict.fromkeys(VMS, "running")
        self.instances = {"1": NodeInstance("1", "web", "ACTIVE"), "2": NodeInstance("2", "idle", "SHUTOFF")}
        self.stuck: set[str] = set()  # the statuses that instances do not reach
        self.node = ComputeNode("hv1", "s")
        self.ceph = CephState(health="HEALTH_OK", total=1)
        self.flags = {"sortbitwise"}

        host = self.site["hv1"]
        host.answer(LIST_VMS, lambda _: "".join(f"{kind} {name}\n" for name, kind in self.vms.items()))
        host.answer("qemu:///system shutdown", self._shut_down)
        host.answer("qemu:///system start", lambda command: self.vms.update({command.argv[-1]: "running"}))
        host.answer("osd dump", lambda _: json.dumps({"flags": ",".join(self.flags)}))
        host.answer("osd set", lambda _: self.flags.add("noout"))
        host.answer("osd unset", lambda _: self.flags.remove("noout"))
        compute = SimpleNamespace(
            stop_server=lambda number: self._set(number, "SHUTOFF"), start_server=lambda number: self._set(number, "ACTIVE")
        )
        connection = SimpleNamespace(change=lambda change, **_: change(SimpleNamespace(compute=compute)))
        monkeypatch.setattr(OpenStackClient, "_connect", lambda *_: connection)
        monkeypatch.setattr(resume_note, "find_program", lambda: "/opt/100%/nornir-stack")
        self.site.nr.config.inventory.plugin = "of the test"  # a real one would load that path
        monkeypatch.setattr(resume_note, "try_unattended_logins", lambda *_, **__: LoginTrial())
        self.site.nr.config.inventory.options = {"path": "/srv/my cloud"}
        stand_in(monkeypatch, list_compute_nodes, self._list)
        stand_in(monkeypatch, cluster_state, lambda task: Node(task).result(self.ceph))
        stand_in(monkeypatch, inspect.unwrap(recover), lambda run: run.stage("recover", [note_task("recover")], hosts("db1")))

    def _shut_down(self, command: Command) -> None:
        del self.vms[command.argv[-1]]
        if updates := self.updates.get(command.argv[-1]):
            updates.sections["reboot-packages"] = ""

    def _set(self, number: str, status: str) -> None:
        if status not in self.stuck:
            self.instances[number] = replace(self.instances[number], status=status)

    def _list(self, task: Task) -> Result[ComputeNodes]:
        if "ctl" not in self.vms:
            raise ConnectError("no answer")
        return Node(task).result(ComputeNodes((replace(self.node, instances=tuple(self.instances.values())),)))

    @property
    def steps(self) -> list[str]:
        """The changes, without those of the library's own files."""
        return [change for change in self.site.changes if "nornir-stack" not in change]

    @property
    def has_note(self) -> bool:
        return NOTE_FILE in self.site["hv1"].files

    def pending(self, **options: Any) -> str:
        """Agree to the reboot, and assert that nothing happens. Return the warnings."""
        report = self.site.run(patch(reboot=True), **options)
        assert (report.exit_code, self.site.changes) == (3, [])
        return warnings(report)


def warnings(report: Report) -> str:
    return "\n".join(warning for stage in report.stages for warning in stage.warnings)


@pytest.fixture
def machine(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(scripted, monkeypatch)


def test_all_stops_and_starts_in_order(machine: Machine) -> None:
    """One reboot serves the control VM too. The stopped instance stays off, and a second run changes nothing."""
    machine.updates["ctl"].sections["reboot-packages"] = "libc6"
    report = machine.site.run(patch(reboot=True))
    assert (report.exit_code, report.answer, machine.steps) == (0, "Patched hv1, ctl.", DOWN + UP)
    assert machine.site.changes.index(f"hv1: write {NOTE_FILE}") < machine.site.changes.index(DOWN[0])
    assert not machine.site["hv1"].commands("systemctl disable")
    assert (machine.site.run(patch(reboot=True)).changed, machine.site.run(resume()).changed) == ((), ())


def test_a_reboot_that_does_not_help_fails_when_all_runs_again(machine):
    machine.updates["hv1"].sections["kernel"] = "6.12.1-amd64\n/boot/vmlinuz-6.12.2-amd64"
    assert "hv1 has rebooted, and still needs a reboot" in reasons(machine.site.run(patch(reboot=True)))
    assert machine.steps == DOWN + UP


@pytest.mark.parametrize("agrees", [True, False])
def test_the_operator_is_asked(machine: Machine, agrees: bool) -> None:
    """The question names what stops."""
    questions = []

    def ask(question: str) -> bool:
        questions.append(question)
        return agrees

    machine.site.run(patch(), ask=ask)
    effect = "That interrupts all services of hv1; VMs: ctl, db1, db2, db3, foreign; instances: web."
    assert questions == [f"hv1: reboot required (requested by libc6). {effect}\nReboot hv1 now?"]
    assert machine.steps == (DOWN + UP if agrees else [])


def test_without_an_answer_the_reboot_is_pending(machine: Machine) -> None:
    """Neither a dry run nor reboot=no asks."""
    report = machine.site.run(patch())
    assert (report.exit_code, "run maintenance.patch nodes=hv1 reboot=yes" in warnings(report)) == (3, True)
    assert "reboot=yes" in warnings(machine.site.run(patch(), dry_run=True, ask=bool))
    assert "Reboot pending on hv1." in warnings(machine.site.run(patch(reboot=False), ask=bool))
    assert machine.site.changes == []


def test_a_dry_run_shows_the_shutdown(machine: Machine) -> None:
    report = machine.site.run(patch(reboot=True), dry_run=True)
    assert (report.exit_code, report.stages[-1].name, machine.site.changes) == (3, "hv1/reboot/reboot", [])
    assert report.stage("hv1/reboot/stop VMs").status is Status.CHANGED
    assert report.stage("hv1/reboot/stop VMs").host("hv1").tasks[0].reason == ""


def test_an_update_that_needs_no_reboot_stops_nothing(machine: Machine) -> None:
    machine.updates["hv1"].sections |= {"updates": OPENSSL, "reboot-packages": ""}
    machine.updates["hv1"].after_upgrade = {"updates": ""}
    assert machine.site.run(patch(reboot=True)).exit_code == 0
    assert machine.steps == ["hv1: upgrade 1 packages"]


def test_the_only_controller_asks_too(machine: Machine) -> None:
    """Its reboot stops no instance."""
    machine.updates["hv1"].sections["reboot-packages"] = ""
    machine.updates["ctl"].sections["reboot-packages"] = "libc6"
    assert "interrupts all services of ctl. To reboot ctl" in warnings(machine.site.run(patch()))
    assert machine.site.run(patch(reboot=True)).exit_code == 0
    assert machine.steps == [DOWN[1], "ctl: reboot", UP[-2]]


@pytest.mark.parametrize(("nodes", "options"), [(["hv1"], {"reboot": True}), (["hv1", "n2"], {"accept": ["hv1:instances"]})])
def test_a_compute_node_without_vms(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, nodes: list[str], options: dict[str, Any]
) -> None:
    """The only one cannot be drained. One of several stops its instances only if that cause is accepted."""
    machine = Machine(scripted, monkeypatch, hypervisor=[], ceph=[], compute=nodes)
    machine.site["hv1"].answer(LIST_VMS, "")
    assert ("drain_node" in warnings(machine.site.run(patch()))) == (len(nodes) > 1)
    assert machine.site.run(patch(**options)).exit_code == 0
    assert machine.steps == ["cloud1: stop web", "hv1: reboot", "cloud1: start web"]


@pytest.mark.parametrize(("role", "data"), [("ceph", {}), ("network", {}), ("storage", {}), ("", {"volume_group": "cinder"})])
def test_an_empty_compute_node_asks_if_the_cloud_needs_it(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, role: str, data: dict[str, str]
) -> None:
    """The instances have moved to another node, but their disks or routers have not."""
    own = {role: ["hv1"]} if role else {"storage": ["hv1", "n2"]}
    machine = Machine(scripted, monkeypatch, **{"hypervisor": [], "ceph": [], "compute": ["hv1", "n2"], **own})  # type: ignore[arg-type]
    machine.site.nr.inventory.hosts["hv1"].data["cinder"] = data
    machine.site["hv1"].answer(LIST_VMS, "")
    nodes = (ComputeNode("hv1", "s", enabled=False), ComputeNode("n2", "t", instances=(machine.instances["1"],)))
    stand_in(monkeypatch, list_compute_nodes, lambda task: Node(task).result(ComputeNodes(nodes)))
    pending = warnings(machine.site.run(patch()))
    assert (machine.steps, "nodes=hv1 reboot=yes" in pending, "instances: web" in pending) == ([], True, role == "ceph")


def test_a_database_in_instances_stops_first(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is recovered after their start."""
    machine = Machine(scripted, monkeypatch, instance=MEMBERS)
    machine.vms = {"ctl": "running"}
    machine.instances = {name: NodeInstance(name, name, "ACTIVE") for name in MEMBERS}
    assert machine.site.run(patch(reboot=True)).exit_code == 0
    assert (machine.steps[:4], machine.steps[-2:]) == ([*DOWN[2:5], "cloud1: stop db1"], ["cloud1: start db3", "db1: recover"])


def test_a_flag_of_the_operator_stays(machine: Machine) -> None:
    machine.flags.add("noout")
    assert machine.site.run(patch(reboot=True)).ok
    assert "noout" in machine.flags


def test_new_configuration_files_are_named(machine: Machine) -> None:
    """The reboot does not settle them."""
    machine.updates["hv1"].sections["updates"] = "Inst libc6 [1] (2 Debian:13/stable [amd64])"
    machine.site["hv1"].answer("look for new configuration files", "/etc/a.dpkg-dist")
    (warning,) = warnings(machine.site.run(patch(reboot=True))).splitlines()
    assert "/etc/a.dpkg-dist" in warning


# On the machine itself


@pytest.mark.parametrize("by_ssh", [False, True])
def test_a_unit_continues_after_the_boot(scripted: Script, monkeypatch: pytest.MonkeyPatch, by_ssh: bool) -> None:
    """The reboot is the last change, and waits for the end of the command. The unit's run removes the unit."""
    machine = Machine(scripted, monkeypatch, local="" if by_ssh else "hv1")
    machine.updates["hv1"].sections["boot-id"] = "here"
    monkeypatch.setattr(
        import_module("nornir_stack.tasks.maintenance.patching.pending_updates"), "own_boot_id", lambda: by_ssh and "here"
    )
    host = machine.site["hv1"]
    assert f"journalctl -u {UNIT}" in warnings(machine.site.run(patch(reboot=True)))
    assert (machine.steps, bool(host.commands(f"systemctl enable -- {UNIT}"))) == (DOWN, True)
    assert host.commands(f"--pid={os.getpid()}")
    assert "ExecStart=/opt/100%%/nornir-stack run maintenance.resume --inventory '/srv/my cloud'" in host.files[UNIT_FILE]

    assert machine.site.run(resume(), dry_run=True).stages[-1].name == "resume/delete note"
    assert machine.site.run(resume()).answer.startswith("These run again: all services of hv1;")
    assert (machine.steps, machine.has_note, UNIT_FILE in host.files) == (DOWN + UP, False, False)
    assert host.commands(f"systemctl disable -- {UNIT}")


@pytest.mark.parametrize(("boot_id", "fails"), [("1", False), ("2", True)])
def test_the_unit_fails_if_the_reboot_has_not_helped(scripted, monkeypatch, boot_id, fails):
    """A machine that has not rebooted yet only gets its services back."""
    machine = Machine(scripted, monkeypatch, local="hv1")
    machine.site.run(patch(reboot=True))
    machine.updates["hv1"].sections |= {"boot-id": boot_id, "reboot-packages": "libc6"}
    assert ("hv1 has rebooted, and still needs a reboot" in reasons(machine.site.run(resume()))) == fails
    assert machine.steps == DOWN + UP


def test_nothing_stops_if_no_unit_could_continue(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The inventory was built in Python."""
    machine = Machine(scripted, monkeypatch, local="hv1")
    machine.site.nr.config.inventory.options = {}
    assert "on the command line" in machine.site.refusal(patch(reboot=True))


def test_nothing_stops_if_the_unit_could_not_read_a_secret(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(scripted, monkeypatch, local="hv1")
    machine.site.nr.inventory.defaults.data["token"] = Secret("env:TOKEN")
    assert "cannot read env:TOKEN" in machine.site.refusal(patch(reboot=True))


def test_nothing_stops_if_the_unit_could_not_log_in(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The trial covers the hosts that stop or serve the cloud, and not a host that has nothing to do with them."""
    machine = Machine(scripted, monkeypatch, local="hv1", mail=["mail1"], network=["net1"])
    tried: list[str] = []

    def refuse(_: Path, hosts: list[str], **__: object) -> LoginTrial:
        tried.extend(hosts)
        return LoginTrial(dict.fromkeys(hosts, "no key"))

    monkeypatch.setattr(resume_note, "try_unattended_logins", refuse)
    assert "without an SSH agent, and then the login to ctl, " in machine.site.refusal(patch(reboot=True))
    assert set(tried) == {"ctl", *MEMBERS, "web", "net1"}


@pytest.mark.parametrize("guest", ["ctl", "web"])
def test_the_command_does_not_stop_its_own_vm(scripted: Script, monkeypatch: pytest.MonkeyPatch, guest: str) -> None:
    assert f"runs on {guest}, which stops first" in Machine(scripted, monkeypatch, local=guest).pending()


# What keeps the reboot pending, even with reboot=yes


@pytest.mark.parametrize(
    ("role", "words"),
    [("arbitrator", "the database"), ("ceph", "Ceph"), ("controller", "plane")],
)
def test_no_cluster_loses_some_members(scripted: Script, monkeypatch: pytest.MonkeyPatch, role: str, words: str) -> None:
    machine = Machine(scripted, monkeypatch, "", **{role: [*ROLES.get(role, []), "far"]})
    text = machine.pending()
    assert (words in text, "without it (far). Run maintenance.shutdown, reboot hv1" in text) == (True, True)


def test_a_member_on_another_machine_keeps_its_peers(machine: Machine) -> None:
    del machine.vms["db3"]
    assert "the database cluster has members that would continue without it (db3)" in machine.pending()


def test_own_clusters_are_not_stopped() -> None:
    cluster: Cluster = replace(KV, hosts=hosts("a"))
    inventory = fleet({"web": ["a", "b"]}).inventory
    assert quorum_blockers(["a"], inventory, [cluster]) == [f"it would stop members of {KV.name}"]
    assert quorum_blockers(["b"], inventory, [cluster]) == []


@pytest.mark.parametrize(
    ("state", "words"),
    [
        ({"vms": {**dict.fromkeys(VMS, "running"), "x": "paused"}}, "virsh resume"),
        ({"vms": {**dict.fromkeys(VMS, "running"), "x": "transient"}}, "virsh define"),
        ({"vms": {}}, "Its instances are unknown"),
        ({"instances": {"1": NodeInstance("1", "web", "PAUSED")}}, "web is PAUSED"),
        ({"instances": {"1": NodeInstance("1", "web", "ACTIVE", "image_uploading")}}, "web is image_uploading"),
        ({"node": ComputeNode("hv1", "s", up=False)}, "nova-compute is down"),
        ({"node": ComputeNode("other", "s")}, "Nova does not have a compute node hv1"),
        ({"ceph": CephState()}, "monitors of Ceph do not answer"),
    ],
)
def test_what_could_not_return_is_not_stopped(machine: Machine, state: dict[str, Any], words: str) -> None:
    vars(machine).update(state)
    assert words in machine.pending()


@pytest.mark.parametrize("host", ["cloud1", "ctl"])
def test_a_limit_does_not_skip_a_part_of_the_shutdown(machine: Machine, host: str) -> None:
    assert f"The run leaves out {host}" in machine.pending(limit=f"-{host}")


def test_nothing_stops_during_a_backup(machine: Machine) -> None:
    machine.members.backups = ("mariadb-backup",)
    assert "a backup is running" in machine.site.refusal(patch(reboot=True))


@pytest.mark.parametrize("read", [LIST_VMS, "osd dump"], ids=["libvirt", "Ceph"])
def test_nothing_stops_after_a_failed_read(machine: Machine, read: str) -> None:
    machine.site["hv1"].answer(read, Reply(exit_code=1, err="broken"))
    assert "broken" in machine.pending()


# Failures on the way


def test_a_machine_that_is_lost_before_the_question(machine: Machine) -> None:
    """The run does not end as if no reboot were required."""
    machine.updates["hv1"].sections["updates"] = OPENSSL
    machine.site["hv1"].answer("look for new configuration files", lambda _: setattr(machine.site["hv1"], "reachable", False))
    assert "No answer from hv1" in reasons(machine.site.run(patch(reboot=True)))


def test_ctrl_c_does_not_leave_the_cloud_stopped(machine: Machine) -> None:
    ctrl_c = CtrlC()

    def interrupt(_: object) -> None:
        machine.flags.add("noout")
        ctrl_c.press()

    machine.site["hv1"].answer("osd set", interrupt)
    with pytest.raises(Interrupted):
        machine.site.run(patch(reboot=True), listeners=[ctrl_c.listen])
    assert machine.steps == DOWN + UP


def test_a_vm_that_started_meanwhile_prevents_the_reboot(machine: Machine) -> None:
    """It is not shut down either, because the note does not have it."""
    machine.site["hv1"].answer("osd set", lambda _: machine.vms.update(late="running"))
    assert "still on: late" in reasons(machine.site.run(patch(reboot=True)))


@pytest.mark.parametrize("host", ["ctl", "db1"])
def test_the_run_waits_for_vms_and_instances(scripted: Script, monkeypatch: pytest.MonkeyPatch, host: str) -> None:
    """The database in the instances is not recovered without one of its members."""
    machine = Machine(scripted, monkeypatch, local="hv1", instance=MEMBERS)
    machine.vms = {"ctl": "running"}
    machine.instances = {name: NodeInstance(name, name, "ACTIVE") for name in MEMBERS}
    machine.site.run(patch(reboot=True))
    machine.site[host].reachable = False
    assert f"{host}: no answer 20 minutes" in reasons(machine.site.run(resume()))
    assert ("db1: recover" in machine.steps, machine.has_note) == (False, True)


def test_the_note_stays_if_services_are_unknown(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The flag of Ceph is removed only once."""
    machine = Machine(scripted, monkeypatch, local="hv1")
    machine.site.run(patch(reboot=True))
    machine.site["ctl"].files[STATE_FILE] = "{"
    for _ in range(2):
        assert "is damaged" in reasons(machine.site.run(resume()))
    assert (machine.has_note, machine.steps.count("hv1: unset Ceph's flag noout")) == (True, 1)


def test_an_instance_that_does_not_stop_prevents_the_reboot(machine: Machine) -> None:
    machine.stuck.add("SHUTOFF")
    assert "did not stop: web" in reasons(machine.site.run(patch(reboot=True)))
    assert machine.steps == DOWN[:1]


def test_a_second_run_finishes_the_first(machine: Machine) -> None:
    """A VM that ignores the request is not switched off. The next run starts all again, even if it must not reboot."""
    machine.site["hv1"].answer("shutdown foreign")
    report = machine.site.run(patch(reboot=True))
    assert ("still on: foreign" in reasons(report), machine.steps) == (True, DOWN[:-1])
    assert "Run maintenance.resume" in report.unfinished[0]
    assert "leaves out cloud1" in machine.site.refusal(resume(), limit="-cloud1")
    assert machine.site.run(patch(reboot=False), dry_run=True).exit_code == 3
    assert machine.site.run(patch(reboot=False)).ok
    assert machine.steps[len(DOWN) - 1 :] == [step for step in UP if "foreign" not in step]
    assert not machine.has_note


def test_a_dry_run_does_not_ask_the_hosts_that_an_earlier_run_stopped(machine: Machine) -> None:
    """It has not started them."""
    machine.site["hv1"].answer("shutdown foreign")
    machine.site.run(patch(reboot=True))
    machine.site["ctl"].reachable = False
    report = machine.site.run(patch(), dry_run=True)
    assert (report.exit_code, "accept=ctl" in report.to_json()) == (3, False)


@pytest.mark.parametrize(
    ("state", "words"),
    [({"ceph": CephState()}, "Ceph do not answer"), ({"node": ComputeNode("hv1", "s", up=False)}, "is down")],
)
def test_instances_wait_for_their_cloud(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, state: dict[str, Any], words: str
) -> None:
    """The note stays for the next run."""
    machine = Machine(scripted, monkeypatch, local="hv1")
    machine.site.run(patch(reboot=True))
    vars(machine).update(state)
    assert words in reasons(machine.site.run(resume()))
    assert (UP[-1] in machine.steps, machine.has_note) == (False, True)


def test_an_instance_that_does_not_start_fails_the_run(machine: Machine) -> None:
    """It does not block later runs."""
    machine.stuck.add("ACTIVE")
    assert "web is SHUTOFF" in reasons(machine.site.run(patch(reboot=True)))
    assert (machine.steps.count(UP[-1]), machine.has_note) == (3, False)


def test_only_new_failures_of_units_count(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(scripted, monkeypatch, local="hv1")
    machine.updates["ctl"].sections["failed"] = "old.service"
    machine.site.run(patch(reboot=True, accept=["ctl:old.service"]))
    machine.updates["ctl"].sections["failed"] = "old.service new.service"
    problems = reasons(machine.site.run(resume()))
    assert ("new.service failed" in problems, "old.service" in problems) == (True, False)


def test_resume_needs_the_note(machine: Machine) -> None:
    """It does not call a machine healthy that is still booting, or whose note is damaged."""
    machine.site["hv1"].files[NOTE_FILE] = "{"
    assert "is damaged" in machine.site.refusal(resume())
    machine.site["hv1"].reachable = False
    assert "When it has booted" in machine.site.refusal(resume())


def test_the_kinds_of_vms(tmp_path: Path) -> None:
    """An error of libvirt is not an empty list."""
    virsh = r"""shift 3
    case "$1 $2" in
    "list --name") printf '%s\n' 'my vm' held once instance-1 '' ;;
    "dumpxml instance-1") echo '<nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1">' ;;
    "dominfo held") echo 'State:          paused' ;;
    "dominfo once") echo 'Persistent:     no' ;;
    esac"""
    assert run_script(LIST_VMS, folder=tmp_path, virsh=virsh) == (
        0,
        "running my vm\npaused held\ntransient once\ninstance instance-1\n",
    )
    assert run_script(LIST_VMS, folder=tmp_path, virsh="exit 1") == (1, "")


def test_the_inventory_gives_a_slow_boot_more_time(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.unit.scripted._SECONDS_PER_WAIT", 600.0)
    machine.site.nr.inventory.hosts["hv1"].data["system"] = {"boot_timeout": "50m"}
    machine.site["hv1"].answer("systemctl reboot")
    assert "hv1: no answer 50 minutes" in reasons(machine.site.run(patch(reboot=True)))


@pytest.mark.parametrize(("system", "is_off"), [({"shutdown_timeout": "1h"}, True), ({}, False)])
def test_the_inventory_gives_a_slow_vm_more_time(machine: Machine, system: dict[str, str], is_off: bool) -> None:
    """The VM needs 40 pauses of the scripted clock, which are almost seven minutes."""
    machine.site.nr.inventory.hosts["ctl"].data["system"] = system
    answers = iter(["running ctl"] * 40)
    machine.site["hv1"].answer("list the VMs that are on", lambda _: next(answers, ""))
    assert machine.site.run(bind(shut_down_vms, vms=["ctl"]), on=hosts("hv1")).ok == is_off
