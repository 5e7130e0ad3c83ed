"""`maintenance.patch` on scripted hosts: what it sends, and where it stops."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, Secret
from nornir_stack.tasks.ceph.health.state import CephState, cluster_state
from nornir_stack.tasks.galera.health_endpoint import DRAIN_AT_BOOT, DRAIN_FLAG
from nornir_stack.tasks.maintenance.patch import patch, refresh_lists
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, NodeInstance, list_compute_nodes
from tests.unit.fleets import fleet
from tests.unit.maintenance.members import GALERA, MEMBERS, Members
from tests.unit.maintenance.models import Systemd, plain_changes, stand_in
from tests.unit.scripted import lose_answer, reasons
from tests.unit.vm.hypervisors import KEY

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.commands import Command
    from tests.unit.scripted import Script, ScriptedHost, Site

UPGRADE, REBOOT = "upgrade 1 packages", "reboot"
OPENSSL = "Inst openssl [3.0.14] (3.0.15 Debian:13/stable [amd64])"


class Updates:
    """A host with one update, after which it asks for a reboot.

    Attributes:
        sections: What the probe prints.
        after_upgrade: The sections that the upgrade changes.
    """

    def __init__(self, host: ScriptedHost, **sections: str) -> None:
        self.sections = {"updates": OPENSSL, "boot-id": "1", "active": "cron.service", "state": "running"}
        self.sections |= dict.fromkeys(("kernel", "reboot-packages", "failed"), "") | sections
        self.after_upgrade = {"updates": "", "reboot-packages": "openssl"}
        host.answer("age of the package lists", "fresh")
        host.answer("look for new configuration files", "")
        host.answer("list the VMs that are on", "")
        host.answer("list updates", self._probe)
        host.answer("apt-get upgrade", lambda _: self.sections.update(self.after_upgrade))
        host.answer("systemctl reboot", lambda _: self.sections.update({"boot-id": "2", "reboot-packages": ""}))

    def _probe(self, _: Command) -> str:
        return "".join(f"\x1e{name}\n{text}\n" for name, text in self.sections.items())


def on(host: str, *changes: str) -> list[str]:
    return [f"{host}: {change}" for change in changes]


def two_hosts(scripted: Script, **data: Any) -> tuple[Site, Updates, Updates]:
    site = scripted(fleet({"web": ["web1", "web2"]}, {"web1": data}))
    return site, Updates(site["web1"]), Updates(site["web2"])


def test_hosts_are_patched_one_after_the_other(scripted: Script) -> None:
    """Only a host that asks for a reboot gets one. A second run changes nothing."""
    site, _, second = two_hosts(scripted)
    second.after_upgrade = {"updates": ""}
    assert site.run(patch()).stage("updates").decided == ("web1: 1 update.", "web2: 1 update.")
    again = site.run(patch())
    assert (again.exit_code, again.stage("updates").decided) == (0, ("No host has pending updates.",))
    assert site.changes == [*on("web1", UPGRADE, REBOOT), *on("web2", UPGRADE)]


@pytest.mark.parametrize(
    ("data", "options", "changes"),
    [
        ({}, {"reboot": False}, [*on("web1", UPGRADE), *on("web2", UPGRADE)]),
        ({}, {"nodes": ["web2"]}, on("web2", UPGRADE, REBOOT)),
        ({"connection": "local"}, {}, [*on("web1", UPGRADE), *on("web2", UPGRADE, REBOOT)]),
    ],
)
def test_hosts_that_do_not_reboot(scripted: Script, data: dict[str, Any], options: dict[str, Any], changes: list[str]) -> None:
    """The operator can forbid reboots and select hosts. The machine that runs the command never reboots."""
    site, *_ = two_hosts(scripted, **data)
    site.run(patch(**options))
    assert site.changes == changes


def test_a_refresh_of_the_lists_installs_nothing(scripted: Script) -> None:
    site, _, _ = two_hosts(scripted)
    site["web1"].answer("age of the package lists", "")
    assert site.run(refresh_lists()).ok
    assert site.changes == on("web1", "refresh the package lists")


def test_old_package_lists_are_refreshed_and_a_pending_reboot_needs_no_upgrade(scripted: Script) -> None:
    """The package manager runs only where it has work."""
    site, first, _ = two_hosts(scripted)
    first.sections |= first.after_upgrade
    site["web1"].answer("age of the package lists", "")
    site["web2"].answer("age of the package lists", "")
    report = site.run(patch(nodes=["web1"]))
    assert (report.ok, report.stage("updates").decided) == (True, ("web1: reboot required (requested by openssl).",))
    assert site.changes == on("web1", "refresh the package lists", REBOOT)


@pytest.mark.parametrize("role", ["web", "compute"])
def test_a_hypervisor_is_patched_but_not_rebooted(scripted: Script, role: str) -> None:
    """Each run reports the pending reboot once, also the run whose update has caused it."""
    site = scripted(fleet({role: ["hv1"], "hypervisor": ["hv1"]}))
    Updates(site["hv1"])
    for _ in range(2):
        report = site.run(patch())
        (warning,) = [warning for stage in report.stages for warning in stage.warnings]
        assert (report.exit_code, "reboot hv1" in warning) == (3, True)
        assert site.changes == on("hv1", UPGRADE)


@pytest.mark.parametrize(
    ("sections", "reason"),
    [({"failed": "cron.service"}, "web2: cron.service failed"), ({"updates": "E: Unmet dependencies."}, "cannot list updates")],
)
def test_a_broken_host_stops_all_patching(scripted: Script, sections: dict[str, str], reason: str) -> None:
    """The healthy host stays unchanged too."""
    site, _, second = two_hosts(scripted)
    second.sections |= sections
    assert reason in site.refusal(patch())


@pytest.mark.parametrize(
    ("sections", "reason"), [({"failed": "cron.service"}, "cron.service failed"), ({"active": ""}, "cron.service stopped")]
)
def test_a_harmful_update_reaches_no_second_host(scripted: Script, sections: dict[str, str], reason: str) -> None:
    """Services that ran before must run again."""
    site, first, _ = two_hosts(scripted)
    first.after_upgrade |= sections
    assert reason in reasons(site.run(patch()))
    assert site.changes == on("web1", UPGRADE, REBOOT)


def test_a_host_that_does_not_come_back_stops_the_run(scripted: Script) -> None:
    """An answer with the old boot ID does not count."""
    site, *_ = two_hosts(scripted)
    site["web1"].answer("systemctl reboot")
    assert "no answer 20 minutes after the reboot" in reasons(site.run(patch()))
    assert site.changes == on("web1", UPGRADE, REBOOT)


def test_a_reboot_that_does_not_help_stops_the_run(scripted):
    site, first, _ = two_hosts(scripted)
    first.after_upgrade["kernel"] = "6.12.1-amd64\n/boot/vmlinuz-6.12.2-amd64"
    assert "web1 has rebooted, and still needs a reboot: kernel 6.12.2-amd64 is installed" in reasons(site.run(patch()))
    assert site.changes == on("web1", UPGRADE, REBOOT)


def test_an_unknown_host_is_refused(scripted: Script) -> None:
    site, *_ = two_hosts(scripted)
    assert "unknown host 'web3'. Did you mean" in site.refusal(patch(nodes=["web3"]))


def test_a_silent_host_can_be_accepted(scripted: Script) -> None:
    """The refusal names the parameter. Another cause is not accepted with it."""
    site, *_ = two_hosts(scripted)
    site["web1"].answer("age of the package lists", "")
    site["web2"].reachable = False
    assert "add accept=web2" in site.refusal(patch(accept=["web1"]))
    assert site.run(patch(accept=["web2"])).ok
    assert site.changes == on("web1", "refresh the package lists", UPGRADE, REBOOT)


def test_an_accepted_machine_includes_its_vms(scripted: Script) -> None:
    vm = {"vm": {"hypervisor": "hv2", "image": "debian", "networks": {"lan": None}, "authorized_keys": [KEY]}}
    site = scripted(fleet({"web": ["web1"], "hypervisor": ["hv1", "hv2"], "vm": ["guest"]}, {"guest": vm}))
    Updates(site["web1"])
    Systemd(site["web1"])
    for name in ("hv1", "hv2", "guest"):
        site[name].reachable = False
    assert "add accept=guest" in site.refusal(patch(accept=["hv1"]))
    assert site.run(patch(accept=["hv1", "hv2"])).ok
    assert site.changes == on("web1", UPGRADE, REBOOT)


def test_a_failed_unit_can_be_accepted(scripted: Script) -> None:
    """It does not fail the check after the upgrade either."""
    site, first, _ = two_hosts(scripted)
    first.sections["failed"] = "old.service"
    assert "add accept=web1:old.service" in site.refusal(patch(accept=["web1", "web2:old.service"]))
    assert site.run(patch(nodes=["web1"], accept=["web1:old.service"])).ok


def test_a_host_of_ceph_reboots_only_if_the_others_have_its_data(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """An upgrade alone stops nothing."""
    site = scripted(fleet({"ceph": ["s1", "s2", "s3"]}))
    for name in ("s1", "s2", "s3"):
        Updates(site[name])
    stand_in(monkeypatch, cluster_state, lambda task: Node(task).result(CephState(health="HEALTH_WARN", total=1)))
    assert "Ceph is still copying data" in site.refusal(patch())
    assert site.run(patch(reboot=False)).ok


# Compute nodes

EMPTY_NODE = ComputeNode("n1", "s", enabled=False)


def cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch, *nodes: ComputeNode) -> tuple[Site, dict[str, Updates]]:
    roles = {"web": ["ctl"], "compute": ["n1", "n2"], "cloud": ["cloud1"]}
    site = scripted(fleet(roles, {"cloud1": {"connection": "openstack"}}))
    stand_in(monkeypatch, list_compute_nodes, lambda task: Node(task).result(ComputeNodes(nodes)))
    return site, {name: Updates(site[name]) for name in ("ctl", "n1", "n2")}


def test_compute_nodes_reboot_last(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Their packages are upgraded first. A node that only waits for its reboot has no turn before."""
    site, updates = cloud(scripted, monkeypatch, EMPTY_NODE, ComputeNode("n2", "s", enabled=False))
    updates["n2"].sections |= updates["n2"].after_upgrade
    report = site.run(patch())
    assert site.changes == [*on("n1", UPGRADE), *on("ctl", UPGRADE, REBOOT), *on("n1", REBOOT), *on("n2", REBOOT)]
    assert [stage.name for stage in report.stages if stage.name.startswith("n2")] == ["n2/upgrade"]
    assert report.exit_code == 0


def test_a_compute_node_reboots_only_if_that_is_required_and_allowed(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that needs no reboot gets no warning, even if it is in use."""
    site, updates = cloud(scripted, monkeypatch, EMPTY_NODE, ComputeNode("n2", "s"))
    updates["n2"].after_upgrade = {"updates": ""}
    assert site.run(patch(nodes=["n1"], reboot=False)).exit_code == 3
    assert site.run(patch(nodes=["n2"])).exit_code == 0
    assert site.changes == [*on("n1", UPGRADE), *on("n2", UPGRADE)]
    assert site.run(patch(nodes=["n1"])).exit_code == 0
    assert site.changes[2:] == on("n1", REBOOT)


@pytest.mark.parametrize(
    ("node", "words"),
    [
        (ComputeNode("n1", "s", enabled=False, instances=(NodeInstance("i", "web", "ACTIVE"),)), "it has instances (web)"),
        (ComputeNode("n1", "s"), "it is enabled"),
        (ComputeNode("n2", "s", enabled=False), "Nova does not have a compute node of that name"),
    ],
)
def test_a_compute_node_in_use_is_not_rebooted(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, node: ComputeNode, words: str
) -> None:
    """A reboot would stop its instances. The warning names the commands that empty the compute node."""
    site, _ = cloud(scripted, monkeypatch, node)
    (warning,) = site.run(patch(nodes=["n1"])).stage("reboots").warnings
    assert site.changes == on("n1", UPGRADE)
    assert warning.startswith(f"n1: reboot required (requested by openssl), but {words}")
    assert "nova.drain_node node=n1, maintenance.patch nodes=n1 and nova.add_node node=n1" in warning


@pytest.mark.parametrize("needs_reboot", [True, False])
def test_no_compute_node_reboots_without_an_answer_of_nova(scripted: Script, needs_reboot: bool) -> None:
    """The warning says why Nova did not answer, but only if a reboot depends on that."""
    site = scripted(fleet({"compute": ["n1", "n2"]}))
    Updates(site["n2"], updates="")
    Updates(site["n1"]).after_upgrade["reboot-packages"] = "openssl" if needs_reboot else ""
    warnings = site.run(patch()).stage("reboots").warnings
    assert site.changes == on("n1", UPGRADE)
    if needs_reboot:
        assert warnings[0] == "The inventory has no host of the role cloud. Declare exactly one."
        assert warnings[1].startswith("n1: reboot required (requested by openssl), but its instances are unknown. Run")
    else:
        assert warnings == ()


def test_no_compute_node_reboots_after_another_one_has_failed(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """n2 answered during its upgrade, but not when the reboots begin."""
    site = scripted(fleet({"compute": ["n1", "n2"], "cloud": ["cloud1"]}, {"cloud1": {"connection": "openstack"}}))
    Updates(site["n1"])
    Updates(site["n2"])

    def lose_n2(task: Task) -> Result[ComputeNodes]:
        site["n2"].reachable = False
        return Node(task).result(ComputeNodes((EMPTY_NODE,)))

    stand_in(monkeypatch, list_compute_nodes, lose_n2)
    assert "No answer from n2" in reasons(site.run(patch(nodes=["n1", "n2"])))
    assert site.changes == [*on("n1", UPGRADE), *on("n2", UPGRADE)]


# Database members

DRAIN, UNDRAIN = (f"write {DRAIN_FLAG}", f"write {DRAIN_AT_BOOT}"), (f"remove {DRAIN_AT_BOOT}", f"remove {DRAIN_FLAG}")
STOP, START = "systemctl stop mariadb.service", "systemctl restart mariadb.service"
MEMBER_STEPS = [*DRAIN, STOP, UPGRADE, REBOOT, START, *UNDRAIN]


def database(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> tuple[Site, Members, list[Updates]]:
    site = scripted(fleet({"db": MEMBERS}, GALERA))
    return site, Members(site, monkeypatch), [Updates(site[name]) for name in MEMBERS]


def test_a_member_is_back_in_service_before_the_next_one_leaves(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The packages change only while the server is stopped."""
    site, *_ = database(scripted, monkeypatch)
    assert site.run(patch()).ok
    assert plain_changes(site) == [*on("db1", *MEMBER_STEPS), *on("db2", *MEMBER_STEPS), *on("db3", *MEMBER_STEPS)]


def test_a_member_leaves_service_whatever_its_other_roles(scripted, monkeypatch):
    site = scripted(fleet({"db": MEMBERS, "web": ["db1"]}, GALERA))
    Members(site, monkeypatch)
    for name in MEMBERS:
        Updates(site[name])
    assert site.run(patch(nodes=["db1"])).ok
    assert plain_changes(site) == on("db1", *MEMBER_STEPS)


def test_a_member_that_an_interrupted_run_left_drained_returns(scripted, monkeypatch):
    site, _, updates = database(scripted, monkeypatch)
    updates[0].sections["updates"] = ""
    site["db1"].files[DRAIN_FLAG] = ""
    assert site.run(patch(nodes=["db1"])).stage("updates").decided == ("db1: still drained.",)
    assert DRAIN_FLAG not in site["db1"].files


def test_a_member_that_started_at_boot_is_not_restarted(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It returns to service after mariadb-upgrade has ended."""
    site, members, _ = database(scripted, monkeypatch)
    members.faults[f"db1: {REBOOT}"] = {"db1": "synced A 9"}
    assert site.run(patch(nodes=["db1"])).ok
    assert plain_changes(site) == on("db1", *DRAIN, STOP, UPGRADE, REBOOT, *UNDRAIN)
    assert site["db1"].commands("wait for mariadb-upgrade")


def test_members_are_not_patched_without_a_healthy_cluster(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another release of the database needs galera.upgrade."""
    site, members, updates = database(scripted, monkeypatch)
    members.states["db3"] = "down A 8"
    assert "db3 is down" in site.refusal(patch())
    updates[0].sections["updates"] = "Inst mariadb-server [1:10.11.6-1] (1:11.4.3-1 Debian:13/stable [amd64])"
    assert "Run galera.upgrade first" in site.refusal(patch())


@pytest.mark.parametrize(
    ("moment", "fault", "reason", "changes"),
    [
        (DRAIN[0], {"db2": "down A 9"}, "db2 is down", [*DRAIN, *UNDRAIN]),
        (STOP, {"db1": "crashed A"}, "did not stop cleanly", [*DRAIN, STOP]),
        (REBOOT, {"db2": "down A 9"}, "db2 is down", [*DRAIN, STOP, UPGRADE, REBOOT]),
        (START, {"db1": "synced A 9 conf=4"}, "different values of wsrep_cluster_conf_id", MEMBER_STEPS),
    ],
)
def test_a_fault_of_the_cluster_stops_the_patching(  # noqa: PLR0917  a table
    scripted: Script, monkeypatch: pytest.MonkeyPatch, moment: str, fault: dict[str, str], reason: str, changes: list[str]
) -> None:
    """The cluster is checked before each step. A member that is not Synced stays drained."""
    site, members, _ = database(scripted, monkeypatch)
    members.faults[f"db1: {moment}"] = fault
    assert reason in reasons(site.run(patch(nodes=["db1"])))
    assert plain_changes(site) == on("db1", *changes)


def test_the_run_waits_for_the_sst_of_a_rebooted_member(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The member needs some time, which is no fault."""
    site, members, _ = database(scripted, monkeypatch)
    members.passing[f"db1: {REBOOT}"] = ["receiving A"] * 6 + ["synced A 9"]
    assert site.run(patch(nodes=["db1"])).ok
    assert plain_changes(site) == on("db1", *DRAIN, STOP, UPGRADE, REBOOT, *UNDRAIN)


def test_accept_does_not_override_the_quorum(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """No member stops while another one is silent."""
    site, *_ = database(scripted, monkeypatch)
    site["db3"].reachable = False
    assert "db3" in site.refusal(patch(accept=["db3"]))


# Load balancers

LEAVE, RETURN = "systemctl stop -- keepalived.service", "systemctl start -- keepalived.service"
BALANCER_STEPS = [LEAVE, UPGRADE, REBOOT, RETURN]


class Balancers:
    """Two load balancers. lb1 has the virtual IP until its keepalived stops.

    Attributes:
        faults: A change, to what the probes of load balancers print from that change on.
    """

    def __init__(self, scripted: Script) -> None:
        names = ["lb1", "lb2"]
        settings = {
            "virtual_address": "10.0.0.9",
            "listeners": {"writes": {"port": 3307}},
            "keepalived": {"virtual_router_id": 7, "secret": Secret(literal="vrrpword")},
        }
        self.site = scripted(fleet({"loadbalancer": names}, {name: {"loadbalancer": settings} for name in names}))
        self.faults: dict[str, dict[str, str]] = {}
        self.updates = {name: Updates(self.site[name]) for name in names}
        self.systemd = {name: Systemd(self.site[name], "keepalived.service", "haproxy.service") for name in names}
        self.site["lb1"].answer("read the state of the virtual IP", lambda _: self._probe("lb1"))
        self.site["lb2"].answer("read the state of the virtual IP", lambda _: self._probe("lb2"))

    def _probe(self, name: str) -> str:
        for change in self.site.changes:
            if name in self.faults.get(change, {}):
                return self.faults[change][name]
        lines = [unit.removesuffix(".service") for unit in self.systemd[name].running]
        owner = "lb2" if f"lb1: {LEAVE}" in self.site.changes else "lb1"
        return "\n".join([*lines, "present"] if name == owner else lines)


def test_the_owner_of_the_virtual_ip_leaves_last(scripted: Script) -> None:
    """Each load balancer is out of service during its upgrade."""
    site = Balancers(scripted).site
    assert site.run(patch()).ok
    assert site.changes == [*on("lb2", *BALANCER_STEPS), *on("lb1", *BALANCER_STEPS)]


def test_the_only_serving_load_balancer_is_not_patched(scripted: Script) -> None:
    """The refusal comes before any other host is patched."""
    balancers = Balancers(scripted)
    del balancers.systemd["lb2"].running["haproxy.service"]
    assert "no load balancer would take the virtual IP" in balancers.site.refusal(patch())


def test_an_interruption_of_the_virtual_ip_can_be_accepted(scripted: Script) -> None:
    """keepalived then keeps running, because no other load balancer would take the address."""
    balancers = Balancers(scripted)
    del balancers.systemd["lb2"].running["haproxy.service"]
    assert "add accept=lb1:virtual-ip" in balancers.site.refusal(patch(nodes=["lb1"]))
    assert balancers.site.run(patch(nodes=["lb1"], accept=["lb1:virtual-ip"])).ok
    assert balancers.site.changes == on("lb1", UPGRADE, REBOOT)


def test_the_virtual_ip_stays_if_the_other_load_balancer_fails(scripted: Script) -> None:
    """The load balancers were healthy when the run began."""
    balancers = Balancers(scripted)
    balancers.faults[f"lb2: {REBOOT}"] = {"lb2": "keepalived"}
    report = balancers.site.run(patch())
    assert "no load balancer would take the virtual IP" in reasons(report)
    assert balancers.site.changes == on("lb2", *BALANCER_STEPS)


def test_a_standby_stays_if_the_owner_has_no_haproxy(scripted: Script) -> None:
    """The standby is the only load balancer that could serve."""
    balancers = Balancers(scripted)
    del balancers.systemd["lb1"].running["haproxy.service"]
    assert "lb1 does not run both HAProxy and keepalived" in balancers.site.refusal(patch(nodes=["lb2"]))


@pytest.mark.parametrize(
    ("moment", "fault", "reason", "changes"),
    [
        (LEAVE, {"lb2": "keepalived\nhaproxy"}, "did not move from lb1", [LEAVE, RETURN]),
        (RETURN, {"lb1": "keepalived\nhaproxy\npresent"}, "both have the virtual IP", BALANCER_STEPS),
    ],
)
def test_exactly_one_load_balancer_has_the_virtual_ip(
    scripted: Script, moment: str, fault: dict[str, str], reason: str, changes: list[str]
) -> None:
    """Otherwise the run ends. keepalived starts again in any case."""
    balancers = Balancers(scripted)
    balancers.faults[f"lb1: {moment}"] = fault
    assert reason in reasons(balancers.site.run(patch(nodes=["lb1"])))
    assert balancers.site.changes == on("lb1", *changes)


def test_a_harmful_update_reaches_no_second_load_balancer(scripted: Script) -> None:
    """The services are checked after keepalived runs again."""
    balancers = Balancers(scripted)
    balancers.updates["lb2"].after_upgrade["active"] = ""
    assert "cron.service stopped" in reasons(balancers.site.run(patch()))
    assert balancers.site.changes == on("lb2", *BALANCER_STEPS)


@pytest.mark.parametrize("step", ["pending reboots", "what is left"])
def test_a_host_that_does_not_tell_what_is_left_is_named(scripted, monkeypatch, step) -> None:
    site, *_ = two_hosts(scripted)
    sentence = lose_answer(monkeypatch, step, "web1")
    assert sentence in site.run(patch(reboot=False)).stage(step).warnings
