"""`site.deploy_cloud` on scripted hosts: its checks come before the first change. Its parts have their own tests."""

from __future__ import annotations

from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Node, RefusedError, Run, Secret, Stage, Status, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import NAME_FILE
from nornir_stack.tasks.openstack.installation import preflight, steps
from nornir_stack.tasks.openstack.installation.public_address import reaches_public_address
from nornir_stack.tasks.openstack.services.glance import GLANCE_CONF
from nornir_stack.tasks.site.deploy_cloud import deploy_cloud
from nornir_stack.tasks.vm.hypervisor import cloud_machines
from nornir_stack.tasks.vm.hypervisor.install import libvirt
from nornir_stack.tasks.vm.migration.location import HostDomains, list_domains
from tests.unit.maintenance.models import note_task, set_host_name, stand_in
from tests.unit.openstack.nova.test_instance_hosts import PUBLIC
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import lose_answer, reasons
from tests.unit.vm.test_uplinks_guards import Kernel

parts = import_module("nornir_stack.tasks.site.deploy_cloud")

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.scripted import Script, ScriptedHost, Site

CHAINS = """deploy_galera deploy_loadbalancer deploy_openstack deploy_s3 deploy_networks
deploy_projects deploy_instances"""
NEUTRON = {"provider_networks": {"public": PUBLIC}, "projects": {"shop": {"cidr": "10.1.0.0/24"}}}
WEB = {"project": "shop", "image": "debian", "flavor": "small"}
SERVICES = ["ctl: hosts_file", "cloud1: deploy_galera", "cloud1: deploy_loadbalancer", "cloud1: deploy_openstack"]


def part(name: str) -> Chain:
    return Chain(name, Stage(name, [note_task(name)], hosts("cloud1")))


def set_hardware(host: ScriptedHost) -> None:
    """Give a host its own name, enough memory, and working KVM."""
    set_host_name(host, host.name)
    host.answer("read processors and memory", "4\n16777216\n")
    host.answer("look for KVM", "yes\n/boot/vmlinuz\n/usr/bin/qemu\n")
    host.answer("boot a kernel with KVM", "Kernel panic")


def new_site(scripted: Script, monkeypatch: pytest.MonkeyPatch, roles: dict[str, list[str]], **settings: Any) -> Site:
    """Return a site whose controller is also its compute node."""
    site = Cloud(scripted, monkeypatch, {"compute": ["ctl"], **roles}, virtual_ips=True, **settings).site
    set_hardware(site["ctl"])
    monkeypatch.setattr(steps, "select_neighbours", lambda _: hosts())
    for name in CHAINS.split():
        monkeypatch.setattr(parts if hasattr(parts, name) else steps, name, partial(part, name))
    for name in ("deploy_vms", "deploy_uplinks"):
        monkeypatch.setattr(cloud_machines, name, partial(part, name))
    stand_in(monkeypatch, system.hosts_file, note_task("hosts_file"))
    stand_in(monkeypatch, steps.download_image, note_task("download_image"))
    return site


def test_a_login_without_rights_prevents_all_changes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """A user has forgotten sudo on the machine itself."""
    site = new_site(scripted, monkeypatch, {})
    monkeypatch.setattr("tests.unit.scripted._Shell.root", False)
    assert "ctl: the commands do not run as root. Start nornir-stack with sudo" in site.refusal(deploy_cloud())


def test_a_host_that_does_not_fit_prevents_all_changes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host has no KVM, another name, or another system."""
    site = new_site(scripted, monkeypatch, {})
    site["ctl"].answer("look for KVM", "no\n")
    assert "/dev/kvm is missing" in site.refusal(deploy_cloud())
    set_host_name(site["ctl"], "pve")
    assert "ctl calls itself pve" in site.refusal(deploy_cloud())
    site["ctl"].files["/etc/os-release"] = 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\n'
    site.nr.close_connections(on_failed=True)
    assert "ctl has ubuntu 24.04" in site.refusal(deploy_cloud())


@pytest.mark.parametrize(
    ("nova", "reason"), [({"images": {"own": {"file": "/nowhere/own.qcow2"}}}, "does not have /nowhere"), ({"typo": 1}, "typo")]
)
def test_a_wrong_inventory_prevents_all_changes(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, nova: dict[str, Any], reason: str
) -> None:
    """The run would fail at its end."""
    assert reason in new_site(scripted, monkeypatch, {}, nova=nova).refusal(deploy_cloud())


def test_a_doubtful_secret_prevents_all_changes(scripted, monkeypatch):
    monkeypatch.setenv("WORD", "q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9 ")
    site = new_site(scripted, monkeypatch, {}, openstack={"secret": Secret("env:WORD")})
    assert "a space at one end" in site.refusal(deploy_cloud())


def test_equal_iscsi_names_prevent_all_changes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, {"compute": ["ctl", "n1"], "storage": ["ctl"]}, cinder={"volume_group": "volumes"})
    set_hardware(site["n1"])
    for name in ("ctl", "n1"):
        site[name].files[NAME_FILE] = "InitiatorName=iqn.of-the-image\n"
    assert "the same iSCSI initiator name" in site.refusal(deploy_cloud())


def test_a_cloud_of_another_shape_prevents_all_changes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The inventory has lost the role ceph."""
    site = new_site(scripted, monkeypatch, {})
    site["ctl"].files[GLANCE_CONF] = "[DEFAULT]\nenabled_backends = ceph:rbd\n"
    assert "has its data in Ceph" in site.refusal(deploy_cloud())


@pytest.mark.parametrize("is_reached", [True, False])
def test_a_cloud_is_ready_only_if_its_users_reach_it(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, is_reached: bool
) -> None:
    site = new_site(scripted, monkeypatch, {})
    monkeypatch.setattr(steps, "select_neighbours", lambda _: hosts("ctl"))
    stand_in(monkeypatch, reaches_public_address, lambda task: Node(task).result(is_reached))
    report = site.run(deploy_cloud())
    assert (report.ok, "does not answer ctl" in reasons(report)) == (is_reached, not is_reached)


def test_existing_hosts_get_only_the_declared_parts(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """No VM is created."""
    site = new_site(scripted, monkeypatch, {})
    report = site.run(deploy_cloud())
    assert (report.ok, site.changes) == (True, SERVICES)
    assert [stage.name for stage in report.stages[-2:]] == ["deploy_openstack/deploy_openstack", "result"]


@pytest.mark.parametrize(("declared", "changes"), [((), SERVICES), (("vm1",), [])])
def test_services_wait_for_all_vms(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, declared: tuple[str, ...], changes: list[str]
) -> None:
    """A declared VM does not exist after `vm.deploy`."""
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"]})
    stand_in(monkeypatch, list_domains, lambda task: Node(task).result(HostDomains({}, declared)))
    assert ("vm1: not ready" in reasons(site.run(deploy_cloud()))) is bool(declared)
    assert site.changes == ["cloud1: deploy_vms", *changes]


def test_services_wait_for_all_hypervisors(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The VMs of a hypervisor that does not answer are unknown."""
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"]})
    lose_answer(monkeypatch, "VMs", "ctl")
    assert "ctl: not ready" in reasons(site.run(deploy_cloud()))
    assert site.changes == ["cloud1: deploy_vms"]


@pytest.mark.parametrize(("hypervisors", "vms"), [(["ctl"], ["cloud1: deploy_vms"]), ([], [])])
def test_images_are_downloaded_first(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, hypervisors: list[str], vms: list[str]
) -> None:
    """A failed download then costs no time."""
    image = {"file": "/srv/debian.qcow2", "source": "https://example.net/debian.qcow2"}
    site = new_site(scripted, monkeypatch, {"hypervisor": hypervisors}, nova={"images": {"debian": image}})
    stand_in(monkeypatch, list_domains, lambda task: Node(task).result(HostDomains({}, ())))
    site.run(deploy_cloud())
    assert site.changes == ["cloud1: download_image debian", *vms, *SERVICES]


@pytest.mark.parametrize(
    ("roles", "settings", "chains"),
    [
        ({"storage": ["st1"]}, {}, "openstack s3"),
        ({}, {"neutron": {"provider_networks": {"public": PUBLIC}}}, "openstack networks"),
        ({}, {"neutron": NEUTRON, "nova": {"instances": {"web": WEB}}}, "openstack networks projects instances"),
    ],
)
def test_declared_parts_run_in_order(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, roles: dict[str, list[str]], settings: dict[str, Any], chains: str
) -> None:
    """Each part follows those that it needs."""
    site = new_site(scripted, monkeypatch, roles, **settings)
    site.run(deploy_cloud())
    assert site.changes[0].endswith(": hosts_file")  # of any host, because they run in parallel
    assert [change for change in site.changes if "hosts_file" not in change] == [
        f"cloud1: deploy_{name}" for name in ("galera", "loadbalancer", *chains.split())
    ]


def test_ceph_comes_before_the_services(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It gets the operator's confirmation for its disks."""
    site = new_site(scripted, monkeypatch, {"ceph": ["ctl"]})
    secret = Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")
    site.nr.inventory.hosts["ctl"].data["ceph"] = {"address": "10.0.0.5", "secret": secret, "file_size": "20G"}
    site["ctl"].answer("read the free space", f"space 1 100 200 {1 << 30}")
    monkeypatch.setattr(parts, "check_ceph_disks", lambda *_: {})
    monkeypatch.setattr(parts, "deploy_ceph", lambda confirm: part(f"deploy_ceph {confirm}"))
    site.run(deploy_cloud(confirm="token"))
    assert site.changes == [SERVICES[0], "cloud1: deploy_ceph token", *SERVICES[1:]]


@pytest.mark.parametrize(("mode", "first"), [("routed", []), ("bridged", ["ctl: configure_links"])])
def test_uplinks_follow_the_vms(scripted: Script, monkeypatch: pytest.MonkeyPatch, mode: str, first: list[str]) -> None:
    """Wrong settings of the uplinks prevent the VMs too. The bridge to a LAN comes before its VMs."""
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"]})
    stand_in(monkeypatch, list_domains, lambda task: Node(task).result(HostDomains({}, ())))
    site.nr.inventory.hosts["ctl"].data["uplinks"] = {"typo": 1}
    assert "typo" in site.refusal(deploy_cloud())
    site.nr.inventory.hosts["ctl"].data["uplinks"] = {
        "networks": {"public": {"mode": mode, "interface": "eth0", "bridge": "br-ex"}}
    }
    Kernel(site["ctl"])
    site["ctl"].answer("list the wireless NICs", "")
    site["ctl"].answer("ask who has addresses", "")
    site["ctl"].answer("find the firewall", "ufw")
    monkeypatch.setattr(cloud_machines, "configure_links", note_task("configure_links"))
    site["ctl"].answer("read the state of packages", "ii \tnftables\t1\n")
    report = site.run(deploy_cloud())
    assert (report.ok, "ctl has a firewall of ufw" in report.to_json()) == (True, True)
    assert site.changes == [*first, "cloud1: deploy_vms", "cloud1: deploy_uplinks", *SERVICES]


def test_a_dry_run_ends_at_vms_that_do_not_exist_yet(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It reports the missing VMs as an assumption, and does not fail."""
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"]})
    stand_in(monkeypatch, list_domains, lambda task: Node(task).result(HostDomains({}, ("vm1",))))
    report = site.run(deploy_cloud(), dry_run=True)
    assert (report.exit_code, report.stages[-1].status) == (3, Status.UNKNOWN)
    assert "vm1: not ready" in report.stages[-1].assumptions[0]


def test_a_skipped_cloud_prevents_all_changes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The services could not be registered."""
    site = new_site(scripted, monkeypatch, {})
    site.nr.inventory.hosts["cloud1"].data["skip"] = "moving"
    assert "cloud1: the inventory skips this host" in site.refusal(deploy_cloud())


@pytest.mark.parametrize("dry_run", [False, True])
def test_one_refusal_names_all_problems(scripted: Script, monkeypatch: pytest.MonkeyPatch, *, dry_run: bool) -> None:
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"], "ceph": ["ctl"]})
    data = site.nr.inventory.hosts["ctl"].data
    data["ceph"] = {"address": "10.0.0.5", "secret": Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9"), "file_size": "20G"}
    data["uplinks"] = {"networks": {"public": {"mode": "routed", "interface": "eth9", "bridge": "br-ex"}}}
    Kernel(site["ctl"])
    set_host_name(site["ctl"], "pve")
    site["ctl"].answer("list the wireless NICs", "")
    site["ctl"].answer("ask who has addresses", "")
    site["ctl"].answer("find the firewall", "ufw")
    site["ctl"].answer("boot a kernel with KVM", "")
    site["ctl"].answer("read the free space", f"space 1 3 3 {1 << 30}")
    refusal = site.refusal(deploy_cloud(), dry_run=dry_run)
    for problem in ("calls itself pve", "a kernel does not boot", "eth9 does not exist", "only 3.0 GiB are free"):
        assert problem in refusal


def test_kvm_is_tried_between_qemu_and_the_vms(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """An empty machine has /dev/kvm, but no QEMU for the trial."""
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"]})
    stand_in(monkeypatch, libvirt, note_task("libvirt"))
    site["ctl"].answer("look for KVM", lambda _: "yes\n/boot/vmlinuz\n/usr/bin/qemu\n" if site.changes else "yes\n")
    site["ctl"].answer("boot a kernel with KVM", "")
    assert "a kernel does not boot" in reasons(site.run(deploy_cloud()))
    assert site.changes == ["ctl: libvirt"]


def test_a_weak_secret_prevents_the_vms(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl"]}, openstack={"secret": Secret(literal="open-stack")})
    assert "easy to guess" in site.refusal(deploy_cloud())


def test_a_cloud_that_cannot_grow_stays_unchanged(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, {})
    monkeypatch.setattr(preflight, "growth_blockers", lambda *_: ["The uplink is routed."])
    assert "The uplink is routed." in site.refusal(deploy_cloud())


def test_a_lost_controller_gets_no_empty_cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, {})
    monkeypatch.setattr(parts, "refuse_lost_controllers", lambda run: run.refuse(["Run site.restore."]))
    assert "Run site.restore." in reasons(site.run(deploy_cloud()))
    assert site.changes == []


@chain("machines", hosts=hosts("ctl", "st1", "cloud1"))
def deploy_machines(run: Run) -> None:
    cloud_machines.deploy_machines(run, [])


@pytest.fixture
def two_machines(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return two hypervisors with a public network."""
    site = new_site(scripted, monkeypatch, {"hypervisor": ["ctl", "st1"]})
    stand_in(monkeypatch, list_domains, lambda task: Node(task).result(HostDomains({}, ())))
    monkeypatch.setattr(cloud_machines, "has_public_network", lambda _: True)
    monkeypatch.setattr(system, "packages", note_task("packages"))
    for name in ("load_uplink_rules", "configure_links"):
        monkeypatch.setattr(cloud_machines, name, note_task(name))
    return site


def test_a_public_network_without_an_uplink_is_isolated_too(two_machines: Site) -> None:
    assert reasons(two_machines.run(deploy_machines())) == ""
    assert [change.split()[1] for change in two_machines.changes] == [
        "deploy_vms",
        *["packages"] * 2,
        *["load_uplink_rules"] * 2,
    ]


@pytest.mark.parametrize("task", ["configure_links", "load_uplink_rules"])
def test_a_network_change_that_fails_reaches_no_second_machine(
    two_machines: Site, monkeypatch: pytest.MonkeyPatch, task: str
) -> None:
    begun = []

    def fail(task: Task) -> None:
        begun.append(task.host.name)
        raise RefusedError("the change was rolled back")

    monkeypatch.setattr(cloud_machines, task, fail)
    if task == "configure_links":
        uplinks = {"networks": {"public": {"mode": "bridged", "interface": "eth0", "bridge": "br-ex"}}}
        for name in ("ctl", "st1"):
            two_machines.nr.inventory.hosts[name].data["uplinks"] = uplinks
    assert "rolled back" in reasons(two_machines.run(deploy_machines()))
    assert len(begun) == 1


def test_a_machine_without_an_answer_does_not_pass_its_checks(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, {})
    assert lose_answer(monkeypatch, "hardware", "ctl") in site.refusal(deploy_cloud())
