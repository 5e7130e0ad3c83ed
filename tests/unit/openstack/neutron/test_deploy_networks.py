"""`neutron.deploy_networks` restarts one network node after the other, and keeps existing networks and mappings."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import UsageError, bind, hosts
from nornir_stack.tasks.openstack.api.http_probe import ProbeResult
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.neutron import deploy as deploy_module
from nornir_stack.tasks.openstack.neutron.bridge_mappings import AGENT_INI
from nornir_stack.tasks.openstack.neutron.deploy import deploy_networks, deploy_projects
from nornir_stack.tasks.openstack.neutron.provider_networks import L3_INI, bridges, provider_network
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, OVS_AGENT
from tests.unit.maintenance.models import note_task, stand_in
from tests.unit.openstack.cloud_hosts import Units, cloud_fleet, unit_changes
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.openstack.neutron.examples import POOL, PUBLIC
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from nornir_stack import Chain
    from tests.unit.scripted import Script, Site

BRIDGE = "installed 1\ndatapath system\nports ex1\nup/br-ex 1\nup/ex1 1\nbridge/ex1 br-ex\n"
LISTENERS = "list listeners and addresses"
NETWORK = {"is_router_external": True, "provider_network_type": "flat", "provider_physical_network": "physnet1"}
SUBNET = {
    "network_id": "public",
    "ip_version": 4,
    "cidr": "203.0.113.0/24",
    "gateway_ip": "203.0.113.1",
    "allocation_pools": [POOL],
    "dns_nameservers": [],
    "is_dhcp_enabled": False,
}
CREATE = bind(provider_network, network="public")


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> MemoryCloud:
    cloud = MemoryCloud(monkeypatch)
    for name in ("n1", "n2"):
        cloud.add("agent", name, host=name, binary=OVS_AGENT, is_alive=True)
        cloud.item("agent", name)["configuration"] = {"bridge_mappings": {"physnet1": "br-ex"}}
    return cloud


@pytest.fixture
def site(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return a cloud that has the physical network `old`. The bridge of the new one exists already."""
    data = {"cloud1": {"neutron": {"provider_networks": {"public": PUBLIC}}}}
    site = scripted(cloud_fleet({"controller": ["c1"], "network": ["n1", "n2"]}, data, virtual_ips=False))
    Units(site["c1"], "neutron-api").configure(ML2_CONF, "[ml2_type_flat]\nflat_networks = old\n")
    site["c1"].answer(LISTENERS, "LISTEN 0 128 *:9696 *:*\n----\n")
    monkeypatch.setattr("nornir_stack.tasks.openstack.service_probe.http_get", lambda *_: ProbeResult("network"))
    for name in ("n1", "n2"):
        units = Units(site[name], "openvswitch-switch", OVS_AGENT, "neutron-l3-agent")
        units.configure(AGENT_INI, "[ovs]\nbridge_mappings = old:br-old\n")
        site[name].answer("read the bridge", BRIDGE)
        site[name].files["/etc/systemd/system/multi-user.target.wants/nornir-stack-bridge-br-ex.service"] = ""
    return site


def restarts(site: Site) -> list[str]:
    return [change for change in unit_changes(site) if "restart" in change]


def test_the_network_is_created_after_the_server_and_the_agents_know_it(site: Site, cloud: MemoryCloud) -> None:
    """Only running units with a changed file restart. The old physical network stays, and a second run changes nothing."""
    assert site.run(deploy_networks()).ok
    assert restarts(site) == ["c1: restart neutron-api", f"n1: restart {OVS_AGENT}", f"n2: restart {OVS_AGENT}"]
    assert [change for change in unit_changes(site) if change.startswith("c1")] == ["c1: restart neutron-api"]
    assert site.changes[-2:] == ["cloud1: create the network public", "cloud1: create the subnet 203.0.113.0/24 of public"]
    assert "flat_networks = old,physnet1\n" in site["c1"].files[ML2_CONF]
    assert "bridge_mappings = old:br-old,physnet1:br-ex\n" in site["n1"].files[AGENT_INI]
    report = site.run(deploy_networks())
    assert (report.ok, report.changed, len(cloud.requests)) == (True, (), 2)


@pytest.mark.usefixtures("cloud")
def test_no_agent_restarts_while_the_server_is_down(site: Site) -> None:
    """A restarted agent needs the server to restore its ports."""
    site["c1"].answer(LISTENERS, "----\n")
    assert "network does not answer yet" in reasons(site.run(deploy_networks()))
    assert restarts(site) == ["c1: restart neutron-api"]


@pytest.mark.usefixtures("cloud")
def test_a_failed_node_leaves_the_next_one_unchanged(site: Site) -> None:
    """The routers of the second node keep working."""
    site["n1"].answer("systemctl restart", Reply(exit_code=1))
    site["n1"].answer("journal of")
    assert not site.run(deploy_networks()).ok
    assert {change.partition(":")[0] for change in site.changes} == {"c1", "n1"}


def test_no_network_is_created_while_an_agent_lacks_its_bridge(site: Site, cloud: MemoryCloud) -> None:
    """A router on this node would have no gateway."""
    cloud.item("agent", "n2")["configuration"] = {}
    assert "n2: the agent maps physnet1 to no bridge" in reasons(site.run(deploy_networks()))
    assert cloud.requests == []


def test_a_host_without_neutrons_server_is_refused(site: Site) -> None:
    """The error names the host on which the task belongs."""
    del site["c1"].files[ML2_CONF]
    assert "on the host of Neutron's server" in site.refusal(deploy_networks())


@pytest.mark.parametrize(
    ("mapping", "reason"),
    [("physnet1:br-old", "maps physnet1 to br-old"), ("old:br-ex", "maps old to br-ex"), ("", "Install Neutron's")],
)
def test_a_conflicting_mapping_is_refused_before_the_bridge_is_created(site: Site, mapping: str, reason: str) -> None:
    """The networks of the old mapping would lose their bridge."""
    site["n1"].files[AGENT_INI] = f"[ovs]\nbridge_mappings = {mapping}\n"
    site["n1"].answer("read the bridge", "installed 1\nup/ex1 1\n")
    if not mapping:
        del site["n1"].files[AGENT_INI]
    assert reason in site.refusal(bridges, on=hosts("n1"))


def test_stopped_agents_stay_stopped(site: Site) -> None:
    """Their files change nevertheless."""
    Units(site["n1"], "openvswitch-switch").configure(L3_INI, "[DEFAULT]\nexternal_network_bridge = br-ex\n")
    site["n1"].answer("read the bridge", BRIDGE)
    assert site.run(bridges, on=hosts("n1")).ok
    assert "br-ex" not in site["n1"].files[L3_INI]
    assert [change for change in unit_changes(site) if "neutron" in change] == []


def test_only_the_difference_of_the_declared_subnet_is_sent(site: Site, cloud: MemoryCloud) -> None:
    """A second subnet of the network stays."""
    cloud.add("network", "public", **NETWORK)
    cloud.add("subnet", "second", **SUBNET | {"cidr": "198.51.100.0/24"})
    cloud.add("subnet", "declared", **SUBNET | {"gateway_ip": "203.0.113.2"})
    assert site.run(CREATE, on=CLOUD).ok
    assert cloud.requests == ["update_subnet declared gateway_ip=203.0.113.1"]


@pytest.mark.parametrize(
    ("kind", "attributes", "reason"),
    [
        ("network", {"is_router_external": False}, "is_router_external is False"),
        ("network", {"provider_physical_network": "old"}, "provider_physical_network is 'old'"),
        ("subnet", {"cidr": "198.51.100.0/24"}, "The subnet of public is 198.51.100.0/24"),
        ("agent", {"configuration": {}}, "No agent maps the physical network"),
    ],
)
def test_another_network_of_the_same_name_stays(
    site: Site, cloud: MemoryCloud, kind: str, attributes: dict[str, Any], reason: str
) -> None:
    """With the declared gateway, its instances would lose their connection."""
    cloud.add("network", "public", **NETWORK)
    cloud.add("subnet", "s", **SUBNET | {"gateway_ip": "198.51.100.1"})
    for item in cloud.items[kind]:
        item.update(attributes)
    assert reason in site.refusal(CREATE, on=CLOUD)


def test_an_undeclared_network_is_refused(site: Site) -> None:
    """The error suggests the declared name."""
    assert "Did you mean 'public'" in site.refusal(bind(provider_network, network="publik"), on=CLOUD)


@pytest.mark.parametrize(("chain", "reason"), [(deploy_networks(), "no provider network"), (deploy_projects(), "no project")])
def test_an_incomplete_inventory_is_refused(scripted: Script, chain: Chain, reason: str) -> None:
    """No host gets a command."""
    assert reason in scripted(cloud_fleet({"controller": ["c1"]})).refusal(chain)


@pytest.mark.parametrize("clouds", [[], ["cloud1", "cloud2"]])
def test_the_inventory_must_have_one_cloud(scripted: Script, clouds: list[str]) -> None:
    """The chain does not guess."""
    with pytest.raises(UsageError, match=r"of the role cloud.*Declare exactly one"):
        scripted(cloud_fleet({"cloud": clouds, "controller": ["c1"]})).run(deploy_networks())


@pytest.mark.parametrize("chain", [deploy_networks(), deploy_projects()], ids=lambda chain: chain.name)
def test_a_skipped_cloud_prevents_all_changes(site: Site, chain: Chain) -> None:
    """Neutron would restart, and nothing could check its agents."""
    site.nr.inventory.hosts["cloud1"].data["skip"] = "moving"
    assert "cloud1: the inventory skips this host" in site.refusal(chain)


@pytest.mark.usefixtures("cloud")
def test_a_failure_on_one_compute_node_spares_the_next(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its network stays as it is."""
    data = {"cloud1": {"neutron": {"provider_networks": {"public": PUBLIC}}}}
    site = scripted(cloud_fleet({"controller": ["c1"], "network": ["n1"], "compute": ["n2", "s1"]}, data))
    for name in ("ml2_config", "bridges"):
        stand_in(monkeypatch, vars(deploy_module)[name], note_task(name))
    Units(site["c1"], "neutron-api")
    site["c1"].answer(LISTENERS, "LISTEN 0 128 *:9696 *:*\n----\n")
    monkeypatch.setattr("nornir_stack.tasks.openstack.service_probe.http_get", lambda *_: ProbeResult("network"))
    for name in ("n2", "s1"):
        Units(site[name])
        site[name].answer("read the device", Reply(exit_code=1, err="no such program"))
    assert "no such program" in reasons(site.run(deploy_networks()))
    assert [len(site[name].commands("read the device")) for name in ("n2", "s1")] == [1, 0]
