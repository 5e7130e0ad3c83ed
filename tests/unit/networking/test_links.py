"""`networking.links` and `networking.deploy` keep a host reachable, and delete only what an earlier run created."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Check, Node, all_hosts
from nornir_stack.tasks.networking.deploy import deploy
from nornir_stack.tasks.networking.devices import offload
from nornir_stack.tasks.networking.links import configure_links, links
from nornir_stack.tasks.networking.state.applied_state import APPLIED_STATE_FILE
from tests.unit.fleets import fleet
from tests.unit.networking.model import IFUPDOWN, NETWORKMANAGER, device, observation
from tests.unit.rollback.model import NetworkChanges
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

FILES = "/etc/systemd/network/05-nornir-stack-"
ETH0, ETH1 = device("eth0", "10.0.0.11/24"), device("eth1")
BR0 = device("br0", "10.0.0.11/24", kind="bridge")
ETH1_DECLARED = {"links": {"eth1": {"addresses": ["10.1.0.11/24"]}}}
ETH1_CONFIGURED = device("eth1", "10.1.0.11/24")
BR0_DECLARED = {"links": {"br0": {"kind": "bridge", "ports": ["eth0"], "addresses": ["10.0.0.11/24"]}, "eth0": {}}}
STATIC_ROUTE = {"dst": "10.9.0.0/24", "protocol": "static"}
TWO_HOPS = [{"gateway": "10.1.0.1", "dev": "eth1"}, {"gateway": "10.1.0.2", "dev": "eth1"}]


@dataclass
class Hosts:
    """Creates hosts whose network is `before`, and `after` when a change has started."""

    scripted: Script
    patch: pytest.MonkeyPatch

    def create(
        self, declared: dict[str, Any], before: str, after: str = "", roles: dict[str, list[str]] | None = None
    ) -> tuple[Site, NetworkChanges]:
        """Return the site, and the changes of its host n1."""
        nr = fleet(roles or {"web": ["n1"]})
        site = self.scripted(nr)
        changes = {}
        for name, host in nr.inventory.hosts.items():
            host.data["networking"] = declared
            changes[name] = NetworkChanges(site[name], self.patch)
            self._answer(site, name, changes[name], before, after or before)
        return site, changes["n1"]

    def _answer(self, site: Site, name: str, changes: NetworkChanges, before: str, after: str) -> None:
        site[name].folders.update(["/etc/systemd/network", "/etc/nornir-stack"])
        site[name].answer("read the network", lambda _: after if changes.started else before)


@pytest.fixture
def hosts(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Hosts:
    return Hosts(scripted, monkeypatch)


def set_applied(site: Site, settings: dict[str, Any], *files: str) -> None:
    """Give n1 the files of an earlier run."""
    site["n1"].files[APPLIED_STATE_FILE] = json.dumps({"files": files, "settings": settings})
    site["n1"].files.update(dict.fromkeys(files, "old"))


@pytest.mark.parametrize(
    ("declared", "applied", "devices", "reason"),
    [
        (ETH1_DECLARED, BR0_DECLARED, [BR0, device("eth0", master="br0"), ETH1], "This run would delete br0"),
        ({}, BR0_DECLARED, [BR0, device("eth0", master="br0")], "This run would delete br0"),
        (
            ETH1_DECLARED,
            {"links": {"bond0": {"kind": "bond", "ports": ["eth0"]}}},
            [BR0, device("bond0", kind="bond", master="br0"), ETH1],
            "needs bond0, which is no longer declared",
        ),
    ],
)
def test_the_management_address_is_not_removed(
    hosts: Hosts, declared: dict[str, Any], applied: dict[str, Any], devices: list[dict[str, Any]], reason: str
) -> None:
    """An earlier run created a device that the address needs, and the inventory does not declare it any longer."""
    site, _ = hosts.create(declared, observation(*devices))
    set_applied(site, applied, f"{FILES}br0.netdev")
    refusal = site.refusal(links)
    assert "br0 has the management address 10.0.0.11" in refusal
    assert reason in refusal


def test_a_deployment_asks_the_guards_before_a_change(hosts: Hosts, monkeypatch: pytest.MonkeyPatch) -> None:
    check = Check(lambda task: Node(task).result(), lambda _: ["db2 is down."], all_hosts)
    monkeypatch.setattr("nornir_stack.execution.stage_checks.guard_checks", lambda *_, **__: [check])
    site, _ = hosts.create(ETH1_DECLARED, observation(ETH0, ETH1))
    assert "db2 is down" in site.refusal(configure_links)


def test_the_management_address_survives_a_reboot(hosts: Hosts) -> None:
    """With ifupdown, eth0 would keep its address until the next boot. So no rollback would notice the loss."""
    site, _ = hosts.create(ETH1_DECLARED, observation(ETH0, ETH1, units=IFUPDOWN, files="/sbin/ifup"))
    set_applied(site, {"links": {"eth0": {"addresses": ["10.0.0.11/24"]}}})
    site["n1"].files["/etc/network/interfaces"] = "auto lo\n"
    assert "unreachable after a reboot" in site.refusal(links)


NETPLAN_FILE = "/etc/netplan/50-cloud-init.yaml"
# For each manager: how a host shows it, and the installer's file for eth1.
INSTALLED = {
    "ifupdown": (
        {"units": IFUPDOWN, "files": "/sbin/ifup"},
        {"/etc/network/interfaces": "auto eth1\niface eth1 inet static\n  address 10.1.0.11/24\n"},
    ),
    "netplan": (
        {"files": f"/usr/sbin/netplan {NETPLAN_FILE}"},
        {NETPLAN_FILE: "network: {ethernets: {eth1: {addresses: [10.1.0.11/24]}}}\n"},
    ),
    "ifcfg": (
        {"units": "inactive\n" * 3 + "active\n", "files": "/etc/sysconfig/network-scripts"},
        {"/etc/sysconfig/network-scripts/ifcfg-eth1": "DEVICE=eth1\nIPADDR=10.1.0.11\n"},
    ),
}


def declare_eth1(hosts: Hosts, manager: str, before: dict[str, Any] = ETH1_CONFIGURED) -> Site:
    """Return a host on which eth1 was declared, and has now left the inventory."""
    sections, files = INSTALLED[manager]
    site, _ = hosts.create(ETH1_DECLARED, observation(ETH0, before, **sections), observation(ETH0, ETH1_CONFIGURED, **sections))
    site["n1"].files.update(files)
    site["n1"].answer("list the files of interfaces(5)")
    assert site.run(links).ok
    site.nr.inventory.hosts["n1"].data["networking"] = {}
    site.changes.clear()
    return site


@pytest.mark.parametrize("manager", INSTALLED)
def test_a_link_of_others_does_not_leave_with_its_address(hosts: Hosts, manager: str) -> None:
    """Its definition has left the installer's file. It may go after a run in which it was declared without addresses."""
    site = declare_eth1(hosts, manager)
    assert "No file would give eth1 10.1.0.11/24 at the next boot" in site.refusal(links)
    site["n1"].answer("read the network", observation(ETH0, ETH1, **INSTALLED[manager][0]))
    for declared in ({"links": {"eth1": {}}}, {}):
        site.nr.inventory.hosts["n1"].data["networking"] = declared
        assert site.run(links).ok


@pytest.mark.parametrize("manager", ["ifupdown", "netplan"])
def test_a_link_may_return_to_the_file_of_others(hosts: Hosts, manager: str) -> None:
    site = declare_eth1(hosts, manager)
    site["n1"].files.update(INSTALLED[manager][1])
    assert site.run(links).ok


def test_a_link_that_nobody_used_before_may_leave(hosts: Hosts) -> None:
    assert declare_eth1(hosts, "ifupdown", before=ETH1).run(links).ok


BRIDGED = {"br1": {"kind": "bridge", "ports": ["eth1"], "addresses": ["10.1.0.11/24"]}, "eth1": {}}


@pytest.mark.parametrize(
    ("applied", "declared", "reason"),
    [
        (BRIDGED, {}, "No file would give br1 10.1.0.11/24"),
        ({"eth1": {"dhcp": True}}, {}, "No file would give eth1 its address by DHCP"),
        (BRIDGED, {"br1": {"kind": "bridge"}}, ""),
        (ETH1_DECLARED["links"], {"br2": {"kind": "bridge", "addresses": ["10.1.0.11/24"]}}, ""),
        ({"eth9": {"dhcp": True}}, {}, ""),
    ],
)
def test_an_older_state_protects_each_nic(hosts: Hosts, applied: dict[str, Any], declared: dict[str, Any], reason: str) -> None:
    """It does not say which links others had configured. A port may leave its bridge, an address may move, and a NIC may be gone."""
    site, _ = hosts.create({"links": declared}, observation(ETH0, ETH1, **INSTALLED["ifupdown"][0]))
    set_applied(site, {"links": applied}, "/etc/network/interfaces.d/nornir-stack")
    told = reasons(site.run(links))
    assert reason in told
    assert ("No file would give" in told) == bool(reason)


def test_netplan_keeps_the_management_address_for_the_next_boot(hosts: Hosts) -> None:
    """What stays of the installer's definition counts only if it asks for DHCP."""
    site, _ = hosts.create({}, observation(ETH0, **INSTALLED["netplan"][0]))
    set_applied(site, {"links": {"eth0": {"addresses": ["10.0.0.11/24"]}}}, "/etc/netplan/90-nornir-stack.yaml")
    site["n1"].files[NETPLAN_FILE] = "network: {ethernets: {eth0: {dhcp4: no, set-name: eth0}}}\n"
    assert "unreachable after a reboot" in site.refusal(links)
    site["n1"].files[NETPLAN_FILE] = "network: {ethernets: {eth0: {dhcp4: yes}}}\n"
    assert site.run(links).ok


@pytest.mark.parametrize(
    ("declared", "state", "reason"),
    [
        ({"links": {"eth1": {"parent": "eth0"}}}, observation(ETH0, ETH1), "networking.links.eth1"),
        (
            {"links": {"vlan5": {"kind": "vlan", "parent": "eth0", "vlan": 5}}},
            observation(ETH0),
            "would remove its addresses (10.0.0.11/24)",
        ),
        (ETH1_DECLARED, observation(ETH0), "the network device eth1 does not exist"),
        (ETH1_DECLARED, observation(ETH0, ETH1, units="active\nactive\n"), "Choose one"),
        (ETH1_DECLARED, observation(ETH0, device("eth1", master="bond9")), "would remove eth1 from bond9"),
        (ETH1_DECLARED, observation(ETH0, device("eth1", "10.1.0.20/32")), "would remove the virtual IP 10.1.0.20/32"),
        (
            ETH1_DECLARED,
            observation(ETH0, device("eth1", "10.1.0.11/24", "10.1.0.20/32")),
            "would remove the virtual IP 10.1.0.20/32",
        ),
        (
            ETH1_DECLARED,
            observation(ETH0, ETH1_CONFIGURED, routes=({**STATIC_ROUTE, "nexthops": TWO_HOPS},)),
            "has several next hops",
        ),
        (
            ETH1_DECLARED,
            observation(ETH0, ETH1_CONFIGURED, routes=({**STATIC_ROUTE, **TWO_HOPS[0], "prefsrc": "10.0.0.11"},)),
            "has the source 10.0.0.11",
        ),
        (
            {"links": {"br-ex": {"kind": "ovs-bridge"}}},
            observation(ETH0, units=NETWORKMANAGER) + "\x1eovs-Bridge\n",
            "has no plugin for Open vSwitch",
        ),
        (
            ETH1_DECLARED,
            observation(ETH0, ETH1, units=NETWORKMANAGER, networkmanager="profile 1\t999\teth1\toffice\n"),
            "the next boot would activate the profile",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) and "\x1e" not in value else "",
)
def test_a_change_that_loses_something_is_refused(hosts: Hosts, declared: dict[str, Any], state: str, reason: str) -> None:
    """The host would still answer after most of these changes, so the rollback would not help."""
    site, _ = hosts.create(declared, state)
    assert reason in site.refusal(links)


def test_a_host_without_declared_links_is_left_alone(hosts: Hosts) -> None:
    """It does not even get the file with the applied state."""
    site, _ = hosts.create({}, observation(ETH0))
    assert site.run(links).ok
    assert site.changes == []


def test_a_link_is_configured_once_with_a_rollback(hosts: Hosts) -> None:
    """All changes are steps that the host can roll back. The virtual IP of another link is no obstacle."""
    eth0 = device("eth0", "10.0.0.11/24", "10.0.0.20/32")
    site, changes = hosts.create(ETH1_DECLARED, observation(eth0, ETH1), observation(eth0, ETH1_CONFIGURED))
    assert site.run(links).ok
    assert site.run(links).ok
    assert len(site.changes) == 1
    assert changes.steps == [f"write {FILES}eth1.network", f"write {APPLIED_STATE_FILE}", "networkctl reload, reconfigure eth1"]
    assert set(changes.started[0].files) == {f"{FILES}eth1.network", APPLIED_STATE_FILE, offload.ENABLED_LINK}
    assert changes.restore == ["networkctl reload, reconfigure eth1"]
    assert changes.verdict == "confirmed"


def test_a_change_without_the_declared_result_is_rolled_back(hosts: Hosts) -> None:
    """The host answers, but eth1 does not get its address."""
    site, changes = hosts.create(ETH1_DECLARED, observation(ETH0, ETH1))
    assert "was rolled back. eth1: no address 10.1.0.11/24" in reasons(site.run(links))
    assert changes.verdict == "rolled-back"


def test_only_what_an_earlier_run_created_is_deleted(hosts: Hosts) -> None:
    """The bridge goes after its NIC has the management address. Devices and files of others stay, and so does br1."""
    br1 = {"br1": {"kind": "bridge"}}
    others = [device("br1", kind="bridge"), device("docker0", kind="bridge")]
    before = observation(BR0, device("eth0", master="br0"), *others)
    site, changes = hosts.create(
        {"links": {"eth0": {"addresses": ["10.0.0.11/24"]}, **br1}}, before, observation(ETH0, *others)
    )
    stale = [f"{FILES}br0.netdev", f"{FILES}br0.network"]
    set_applied(site, {"links": {**BR0_DECLARED["links"], **br1}}, *stale, f"{FILES}eth0.network")
    assert site.run(links).ok
    assert [step for step in changes.steps if not step.startswith("write ")] == [
        f"rm -f -- {' '.join(stale)}",
        "networkctl reload, reconfigure eth0",
        "ip link delete dev br0",
    ]
    assert set(stale) < set(changes.started[0].files)
    assert changes.restore == ["networkctl reload, reconfigure eth0 br1 br0"]


def test_a_rollback_deletes_only_new_devices(hosts: Hosts) -> None:
    """br0 existed before the change."""
    declared = {"links": {**BR0_DECLARED["links"], "br1": {"kind": "bridge"}}}
    site, changes = hosts.create(declared, observation(BR0, device("eth0", master="br0")))
    site.run(links)
    assert [line for line in changes.restore if "delete" in line] == ["ip link delete br1"]


def test_only_routes_of_an_earlier_run_are_deleted(hosts: Hosts) -> None:
    """The route that is still declared stays, and so does the route of another program."""
    kept, stale = {"to": "10.7.0.0/24", "via": "10.1.0.1"}, {"to": "10.8.0.0/24", "via": "10.1.0.1"}
    routes = tuple({"dst": f"10.{number}.0.0/24", **TWO_HOPS[0]} for number in (7, 8, 9))
    site, changes = hosts.create({**ETH1_DECLARED, "routes": [kept]}, observation(ETH0, ETH1_CONFIGURED, routes=routes))
    set_applied(site, {**ETH1_DECLARED, "routes": [kept, stale]})
    assert "not deleted: ip -4 route delete 10.8.0.0/24" in reasons(site.run(links))
    assert [step for step in changes.steps if "delete" in step] == ["ip -4 route delete 10.8.0.0/24 via 10.1.0.1 dev eth1"]


def test_hosts_of_one_role_change_their_links_one_after_the_other(hosts: Hosts) -> None:
    """The second host keeps its network, because the first host rolled back."""
    site, _ = hosts.create(ETH1_DECLARED, observation(ETH0, ETH1), roles={"storage": ["n1", "n2"]})
    assert "rolled back" in reasons(site.run(links))
    assert [change[:2] for change in site.changes] == ["n1"]


def test_deploy_tries_the_first_host_alone(hosts: Hosts) -> None:
    """All hosts get the names. A wrong setting then reaches only one host, even if the hosts do not replace each other."""
    site, _ = hosts.create(ETH1_DECLARED, observation(ETH0, ETH1), roles={"web": ["n1"], "mail": ["n2"]})
    site.nr.inventory.hosts["n1"].hostname = "10.0.0.11"
    assert "rolled back" in reasons(site.run(deploy()))
    assert sorted(site.changes[:2]) == ["n1: write /etc/hosts", "n2: write /etc/hosts"]
    assert [change[:19] for change in site.changes[2:]] == ["n1: with a rollback"]


def test_a_definition_of_netplan_that_would_win_is_refused(hosts: Hosts) -> None:
    """Another file configures eth1 under another ID."""
    path = "/etc/netplan/50-cloud-init.yaml"
    site, _ = hosts.create(ETH1_DECLARED, observation(ETH0, ETH1, files=f"/usr/sbin/netplan {path}"))
    site["n1"].files[path] = "network: {ethernets: {lan: {match: {name: eth1}}}}\n"
    assert "the definition lan is for eth1" in site.refusal(links)
    site["n1"].files[path] = "network: [\n"
    site["n1"].answer("netplan get", Reply(exit_code=1))
    assert f"netplan cannot read {path}" in site.refusal(links)
