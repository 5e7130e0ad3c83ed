"""`neutron.delete_network` deletes only what the operator confirmed, and only the objects of one network."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind
from nornir_stack.tasks.openstack.neutron.delete_network import delete_network
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import MemoryCloud

if TYPE_CHECKING:
    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Script, Site

DISCONNECT = ["delete_ip ip-public", "update_router router-public external_gateway_info={}"]
DELETE = ["delete_subnet subnet-public", "delete_network public"]
DETACH = "remove_interface_from_router router-public subnet_id=subnet-public-inner"


def add_port(cloud: MemoryCloud, network: str, device: str, owner: str) -> None:
    addresses = [{"ip_address": "10.1.0.1", "subnet_id": f"subnet-{network}"}]
    cloud.add("port", f"{network}-{device}", network_id=network, device_id=device, device_owner=owner, fixed_ips=addresses)


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> MemoryCloud:
    """Return a cloud with two provider networks. Each has a floating IP, and a router with a project's network."""
    cloud = MemoryCloud(monkeypatch)
    for name in ("public", "other"):
        for network in (name, f"{name}-inner"):
            cloud.add("network", network)
            cloud.add("subnet", f"subnet-{network}", network_id=network)
        cloud.add("ip", f"ip-{name}", floating_network_id=name)
        cloud.add("router", f"router-{name}", external_gateway_info={"network_id": name})
        add_port(cloud, name, f"router-{name}", "network:router_gateway")
        add_port(cloud, f"{name}-inner", f"router-{name}", "network:router_interface")
    add_port(cloud, "other", "web", "compute:nova")
    return cloud


@pytest.fixture
def site(scripted: Script) -> Site:
    return scripted(cloud_fleet({}))


def confirmed(site: Site, network: str = "public", *, routers: bool = False) -> BoundTask:
    """Return the task with the token that its refusal shows."""
    token = site.refusal(bind(delete_network, network=network, routers=routers)).partition("confirm=")[2].split()[0]
    return bind(delete_network, network=network, routers=routers, confirm=token)


@pytest.mark.parametrize(
    ("network", "routers", "requests"),
    [
        ("public", False, [*DISCONNECT, *DELETE]),
        ("public", True, [*DISCONNECT, DETACH, "delete_router router-public", *DELETE]),
        ("public-inner", True, [DETACH, "delete_subnet subnet-public-inner", "delete_network public-inner"]),
    ],
)
def test_only_the_objects_of_the_network_are_deleted(
    site: Site, cloud: MemoryCloud, *, network: str, routers: bool, requests: list[str]
) -> None:
    """A router is deleted only on request, and only if its gateway is on the network. A second run needs no token."""
    assert site.run(confirmed(site, network, routers=routers)).ok
    assert site.run(bind(delete_network, network=network)).ok
    assert cloud.requests == requests


def test_a_token_does_not_confirm_a_further_deletion(site: Site, cloud: MemoryCloud) -> None:
    """A user has created a floating IP in the meantime."""
    task = confirmed(site)
    cloud.add("ip", "new", floating_network_id="public", floating_ip_address="203.0.113.7")
    assert "delete the floating IP 203.0.113.7" in site.refusal(task)


@pytest.mark.parametrize("owner", ["compute:nova", "Octavia", ""])
def test_a_network_in_use_stays_in_spite_of_the_token(site: Site, cloud: MemoryCloud, owner: str) -> None:
    """Neutron would refuse only after the floating IPs and gateways are gone."""
    task = confirmed(site)
    add_port(cloud, "public", "web", owner)
    assert "The network public is in use" in site.refusal(task)
