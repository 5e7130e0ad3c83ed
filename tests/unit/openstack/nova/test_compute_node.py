"""What `nova.compute_node` and `nova.discover_hosts` change, and when nova-compute may restart."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock
from urllib.parse import urlsplit

import asyncssh
import pytest
from cryptography import x509

from nornir_stack import Node, Secret, bind, hosts
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.certificate_authority import certificate_names
from nornir_stack.tasks.openstack.nova.nodes.compute_node import compute_node, discover_hosts
from nornir_stack.tasks.openstack.nova.nodes.guest_volumes import LVM_FILE, RULE_FILE
from nornir_stack.tasks.openstack.nova.nodes.migration_access import FOLDER, migration_access
from nornir_stack.tasks.openstack.nova.nodes.wait_for_volumes import UNIT as WAIT_UNIT
from nornir_stack.tasks.openstack.security.install_certificates import RABBITMQ_CERTIFICATE, write_rabbitmq_certificates
from nornir_stack.tasks.openstack.services.nova import COMPUTE_CONF, NOVA_CONF, RESUME
from nornir_stack.tasks.system.systemd.services import restart_service
from tests.unit.openstack.cloud_hosts import ADDRESSES, COMPUTE_STATE, VIRTUAL_IP_STATE, cloud_fleet, run_script, unit_changes
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.openstack.nova.compute_hosts import Cell, script_compute_node
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import Apt

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script, Site

N1 = hosts("n1")
DISCOVER = "c1: add n1 to Nova's cell"
VIRSH = """
case $4 in
list) echo "{vms}" ;;
dumpxml) case $5 in nova) echo http://openstack.org/xmlns/libvirt/nova/1.1 ;; lost) exit 1 ;; esac ;;
esac
"""


def build(scripted: Script, pools: dict[str, Any] | None = None) -> Site:
    roles = {"controller": ["c1"], "compute": ["n1", "n2"], "hypervisor": ["n1"] if pools else []}
    site = scripted(cloud_fleet(roles, {"n1": {"hypervisor": {"pools": pools or {}}}}))
    site["c1"].answer(VIRTUAL_IP_STATE, "haproxy\npresent")
    site["c1"].answer("read the member's state")
    for name in ("n1", "n2"):
        script_compute_node(site[name], "nova-compute")
    return site


@pytest.mark.parametrize(
    ("vms", "is_running", "registrations"),
    [("vm1 vm2", False, 1), ("vm1", True, 0), ("vm1 nova", False, 0), ("vm1 lost", False, 0), ("", False, 0)],
)
def test_novas_protection_stays_on_a_host_that_may_have_instances(
    scripted: Script, tmp_path: Path, *, vms: str, is_running: bool, registrations: int
) -> None:
    """A registered nova-compute starts, although its database does not know the instances of the host."""
    site = build(scripted)
    programs = {"virsh": VIRSH.format(vms=vms), "systemctl": "true" if is_running else "false"}
    site["n1"].answer("list the VMs", lambda command: run_script(command, tmp_path, programs))
    assert site.run(compute_node, on=N1).ok == ("lost" not in vms)
    assert site.changes.count("n1: register nova-compute next to other VMs") == registrations


def test_nova_compute_starts_again_after_any_end(scripted: Script) -> None:
    """Its exit code is 0 if libvirt restarts during its start."""
    site = build(scripted)
    site["n1"].answer("list the VMs")
    assert site.run(compute_node, on=N1).ok
    assert "Restart=always" in site["n1"].files["/etc/systemd/system/nova-compute.service.d/nornir-stack-restart.conf"]


def test_libvirt_gets_only_the_keys_of_ceph_that_it_lacks(scripted: Script) -> None:
    ceph = {"address": "192.0.2.13", "secret": Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9"), "file_size": "20G"}
    site = scripted(cloud_fleet({"controller": ["c1"], "compute": ["n1"], "ceph": ["s1"]}, {"s1": {"ceph": ceph}}))
    script_compute_node(site["n1"], "nova-compute")
    site["n1"].answer("compare the key of nova")
    site["n1"].answer("compare the key of cinder", Reply(exit_code=1))
    assert reasons(site.run(compute_node, on=N1)) == ""
    assert [change for change in site.changes if "give libvirt" in change] == ["n1: give libvirt the key of cinder"]


@pytest.mark.parametrize(("runuser", "folders"), [("true", [("/srv/vms",)]), ("false", [])])
def test_nova_loses_access_only_to_pools_that_it_does_not_need(
    scripted: Script, tmp_path: Path, runuser: str, folders: list[tuple[str]]
) -> None:
    """Without access to /var/lib, Nova would not reach the disks of its instances."""
    site = build(scripted, {"vms": {"path": "/srv/vms"}, "above": {"path": "/var/lib"}, "lvm": {"volume_group": "vg"}})
    site["n1"].answer("look into the pools", lambda command: run_script(command, tmp_path, {"runuser": runuser}))
    assert site.run(compute_node, on=N1).ok
    assert [command.argv[4:] for command in site["n1"].commands("setfacl -m user:nova:--- --")] == folders


def test_nova_does_not_restart_while_it_sees_the_disks_of_vms(scripted: Script) -> None:
    """nova-compute would no longer report the host."""
    site = build(scripted, {"vms": {"path": "/srv/vms"}})
    site["n1"].answer("look into the pools", "/srv/vms\n")
    site["n1"].answer("setfacl", Reply(exit_code=1))
    assert "Deny the user nova access to /srv/vms" in reasons(site.run(compute_node, on=N1))
    assert unit_changes(site) == []


def test_the_choices_of_an_operator_stay_in_nova_conf(scripted: Script) -> None:
    """With another `host`, the instances would belong to a service that does not exist."""
    site = build(scripted, {"vms": {"path": "/srv/vms"}})
    site["n1"].answer("look into the pools")
    options = ["reserved_host_memory_mb = 7", f"{RESUME} = false", "host = old-name"]
    site["n1"].files[NOVA_CONF] = "\n".join(["[DEFAULT]", *options, ""])
    assert site.run(compute_node, on=N1).ok
    assert set(site["n1"].files[NOVA_CONF].splitlines()) > set(options)


def test_a_migration_with_tls_stays(scripted: Script) -> None:
    """Our URI would override the operator's scheme."""
    site = build(scripted)
    site["n1"].files[NOVA_CONF] = "[libvirt]\nlive_migration_scheme = tls\n"
    assert site.run(compute_node, on=hosts("n1", "n2")).ok
    assert ["live_migration_uri" in site[name].files[COMPUTE_CONF] for name in ("n1", "n2")] == [False, True]


def test_compute_nodes_accept_each_other_only(scripted: Script) -> None:
    """A second run keeps the keys, although each new file of a key would differ. A damaged key is replaced."""
    site = build(scripted)
    both = hosts("n1", "n2")
    assert site.run(migration_access, on=both).ok
    client_key = asyncssh.import_private_key(site["n1"].files[f"{FOLDER}/client_key"]).convert_to_public()
    accepted = asyncssh.import_authorized_keys(site["n2"].files[f"{FOLDER}/authorized_keys"])
    assert accepted.validate(client_key, "n1", ADDRESSES["n1"]) is not None
    assert accepted.validate(client_key, "c1", ADDRESSES["c1"]) is None
    assert site.run(migration_access, on=both).changed == ()
    site["n1"].files[f"{FOLDER}/host_key"] = "damaged"
    site.changes.clear()
    assert site.run(migration_access, on=both).ok
    assert "PRIVATE KEY" in site["n1"].files[f"{FOLDER}/host_key"]
    assert unit_changes(site) == ["n1: restart nova-migration-sshd"]


def test_the_usual_sshd_is_not_started_for_migrations(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its package would open port 22 on a host that had no sshd."""
    install = Mock()
    monkeypatch.setattr(system, "packages", install)
    assert build(scripted).run(migration_access, on=N1).ok
    assert install.call_args.kwargs["no_start"]


@pytest.mark.parametrize(("nodes", "driver"), [(["n1"], "kvm"), (["n1", "n2"], "fake")])
def test_a_node_that_copies_no_disks_opens_no_port(scripted: Script, nodes: list[str], driver: str) -> None:
    site = scripted(cloud_fleet({"controller": ["c1"], "compute": nodes}, compute_driver=driver))
    report = site.run(migration_access, on=N1)
    assert (report.ok, report.changed) == (True, ())


@pytest.mark.parametrize(
    ("has_instances", "systemctl_of_n2", "restarts"),
    [
        (True, "true", ["n1: restart nova-compute"]),
        (True, '[ "$2" = is-enabled ]', []),
        (True, "false", ["n1: restart nova-compute"]),
        (False, '[ "$2" = is-enabled ]', ["n1: restart nova-compute"]),
    ],
)
def test_a_node_with_instances_is_not_interrupted_while_another_is_down(
    scripted: Script, tmp_path: Path, *, has_instances: bool, systemctl_of_n2: str, restarts: list[str]
) -> None:
    """A node is down if its nova-compute is enabled, but does not run."""
    site = build(scripted)
    for name in ("n1", "n2"):
        (tmp_path / name).mkdir()
    if has_instances:
        (tmp_path / "n1/instance-1.xml").touch()

    def answer(name: str, systemctl: str) -> None:
        folder = tmp_path / name
        programs, paths = {"systemctl": systemctl}, {COMPUTE_STATE: folder}
        site[name].answer(COMPUTE_STATE, lambda command: run_script(command, folder, programs, paths))

    answer("n1", "true")
    answer("n2", systemctl_of_n2)
    report = site.run(bind(restart_service, unit="nova-compute.service"), on=N1)
    assert unit_changes(site) == restarts
    assert ("n2: nova-compute is enabled, but does not run" in reasons(report)) == (not restarts)


def test_a_new_configuration_does_not_restart_nova_while_another_node_is_lost(scripted: Script) -> None:
    """The task asks the guard of the compute nodes before the restart."""
    site = build(scripted)
    site["n2"].reachable = False
    assert "No answer from n2" in reasons(site.run(compute_node, on=N1))
    assert "n1: restart nova-compute" not in unit_changes(site)


@pytest.mark.parametrize(
    ("needs", "changes"), [("discover_hosts", [DISCOVER]), ("--by-service", [DISCOVER, "c1: return n1 to Nova's cell"])]
)
def test_a_node_joins_the_cell_once_after_its_first_report(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, needs: str, changes: list[str]
) -> None:
    """Only a node that was removed earlier needs the second command."""
    site = build(scripted)
    cell = Cell(site["c1"], monkeypatch)
    cell.needs, cell.reported = needs, set()
    MemoryCloud(monkeypatch).work.append(lambda: cell.reported.add("n1"))
    for _ in range(2):
        assert site.run(discover_hosts, on=hosts("c1")).ok
        assert site.changes == changes


def test_a_node_that_never_reports_is_an_error(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """nova-manage would ignore the node, and succeed."""
    site = build(scripted)
    Cell(site["c1"], monkeypatch).reported.clear()
    assert "n1: not added to Nova's cell" in site.refusal(discover_hosts, on=hosts("c1"))


def test_the_packages_do_not_start_nova(scripted: Script) -> None:
    """With the options of its package, nova-compute would wait for a RabbitMQ on this host."""
    site = build(scripted)
    apt = Apt(site["n1"])
    assert site.run(compute_node, on=N1).ok
    assert "nova-compute" in apt.not_started


def test_a_busy_instance_can_migrate(scripted: Script) -> None:
    site = build(scripted)
    assert site.run(compute_node, on=N1).ok
    assert get_values(site["n1"].files[COMPUTE_CONF], "libvirt", "live_migration_permit_auto_converge") == ("true",)


def test_a_node_checks_the_name_of_the_broker(scripted: Script) -> None:
    """Each broker's certificate has the name of the transport URL. That of a compute node is from the same CA (OSSN-0096)."""
    site = build(scripted)
    assert site.run(compute_node, on=N1).ok
    assert site.run(lambda task: write_rabbitmq_certificates(Node(task)), on=hosts("c1")).ok
    options = site["n1"].files[NOVA_CONF]
    assert get_values(options, "oslo_messaging_rabbit", "ssl_enforce_hostname_verification") == ("true",)
    name = urlsplit(get_values(options, "DEFAULT", "transport_url")[0]).hostname
    assert name in certificate_names(x509.load_pem_x509_certificate(site["c1"].files[RABBITMQ_CERTIFICATE].encode()))


@pytest.mark.parametrize(
    ("disks", "reserved", "memory", "instances", "mib", "is_short"),
    [
        pytest.param(1, "3G", 12, [], 3072, False, id="the inventory of init stays"),
        pytest.param(1, None, 8, [], 3052, False, id="the demo"),
        pytest.param(6, "3G", 64, [8, 8], 9196, False, id="six disks"),
        pytest.param(6, "16G", 64, [], 16384, False, id="a larger reserve stays"),
        pytest.param(6, "3G", 24, [8, 8], 8192, True, id="instances keep their memory"),
        pytest.param(6, "3G", 10, [], 8192, True, id="an instance can still start"),
        pytest.param(6, "3G", 24, [12, 12], 3072, True, id="the reserve never shrinks"),
    ],
)
def test_nova_leaves_ceph_its_memory(
    scripted: Script,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    disks: int,
    reserved: str | None,
    memory: int,
    instances: list[int],
    mib: int,
    is_short: bool,
) -> None:
    """If the machine is too small for that, the report says so."""
    ceph = {"address": "192.0.2.11", "secret": Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")}
    data = {"ceph": {**ceph, "disks": [f"/dev/disk{number}" for number in range(disks)]}}
    if reserved:
        data["hypervisor"] = {"reserved": reserved}
    roles = {"controller": ["c1"], "compute": ["n1"], "ceph": ["n1"], "hypervisor": ["n1"] if reserved else []}
    site = scripted(cloud_fleet(roles, {"n1": data}))
    script_compute_node(site["n1"], "nova-compute")
    monkeypatch.setattr(system, "restart_if_stale", lambda _task, **_: None)
    site["n1"].answer("compare the key of")
    site["n1"].answer("look into the pools")
    (tmp_path / "meminfo").write_text(f"MemTotal:       {memory << 20} kB\nMemFree:  1 kB\n")
    (tmp_path / "control1.xml").write_text("<memory unit='KiB'>6291456</memory>\n")
    for number, gib in enumerate(instances):
        (tmp_path / f"instance-{number}.xml").write_text(f"  <nova:memory>{gib << 10}</nova:memory>\n")
    paths = {"/proc": tmp_path, "/etc/libvirt/qemu": tmp_path}
    site["n1"].answer("read the memory of instances", lambda command: run_script(command, tmp_path, {}, paths))
    report = site.run(compute_node, on=N1)
    assert reasons(report) == ""
    assert get_values(site["n1"].files[COMPUTE_CONF], "DEFAULT", "reserved_host_memory_mb") == (str(mib),)
    assert ("n1: Ceph needs" in report.to_json()) == is_short


def test_a_node_without_lvm_gets_no_filter(scripted):
    roles = {"controller": ["c1"], "compute": ["n1"], "storage": ["s1"]}
    site = scripted(cloud_fleet(roles, {"s1": {"cinder": {"volume_group": "volumes"}}}))
    script_compute_node(site["n1"], "nova-compute", "iscsid")
    site["n1"].files["/etc/iscsi/initiatorname.iscsi"] = "InitiatorName=iqn.n1\n"
    assert reasons(site.run(compute_node, on=N1)) == ""
    assert LVM_FILE not in site["n1"].files


@pytest.mark.parametrize("has_filter", [False, True])
def test_a_node_ignores_the_volume_groups_of_guests(scripted: Script, has_filter: bool) -> None:
    """A second filter would replace that of the operator."""
    roles = {"controller": ["c1"], "compute": ["n1"], "storage": ["s1"]}
    site = scripted(cloud_fleet(roles, {"s1": {"cinder": {"volume_group": "volumes"}}}))
    units = script_compute_node(site["n1"], "nova-compute", "iscsid")
    site["n1"].files |= {"/etc/iscsi/initiatorname.iscsi": "InitiatorName=iqn.n1\n", LVM_FILE: "local {\n}\n"}
    site["n1"].answer("look for a filter of LVM", Reply(exit_code=0 if has_filter else 5))
    assert reasons(site.run(compute_node, on=N1, dry_run=True)) == ""
    assert reasons(site.run(compute_node, on=N1)) == ""
    assert (WAIT_UNIT in units.enabled, WAIT_UNIT in units.running) == (True, False)
    assert 'ENV{ID_FS_TYPE}=""' in site["n1"].files[RULE_FILE]
    assert site["n1"].files[LVM_FILE].count("global_filter") == (0 if has_filter else 1)
    assert site.run(compute_node, on=N1).changed == ()
