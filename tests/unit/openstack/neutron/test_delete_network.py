"""The requests that delete a network, in the order that Neutron requires."""

from types import SimpleNamespace
from typing import Any

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.openstack.neutron.delete_network import plan_deletions

row = SimpleNamespace


def port(network: str, owner: str, device: str, address: str) -> SimpleNamespace:
    ips = [{"ip_address": address, "subnet_id": f"subnet-{network}"}]
    return row(network_id=network, device_owner=owner, device_id=device, fixed_ips=ips)


def client(*more: SimpleNamespace) -> Any:
    """Neutron with the network `public`, a floating IP, and a router between `public` and another network."""
    gateway = port("n", "network:router_gateway", "r", "203.0.113.100")
    ports = [gateway, port("inner", "network:router_interface", "r", "10.1.0.1"), *more]

    def list_ports(**query: str) -> list[SimpleNamespace]:
        return [one for one in ports if all(getattr(one, key) == value for key, value in query.items())]

    return row(
        find_network=lambda name: row(id="n", name=name) if name == "public" else None,
        ports=list_ports,
        routers=lambda: [row(id="r", name="test", external_gateway_info={"network_id": "n"})],
        ips=lambda **_: [row(id="f", floating_ip_address="203.0.113.101", fixed_ip_address="10.1.0.5")],
        subnets=lambda **_: [row(id="s", cidr="203.0.113.0/24")],
    )


def test_the_order_of_deletions() -> None:
    """Routers stay by default. They only lose their external gateway."""
    deletions = plan_deletions(client(), "public", delete_routers=False)
    assert [deletion.description for deletion in deletions] == [
        "delete the floating IP 203.0.113.101 of 10.1.0.5",
        "remove the external gateway of the router test (r)",
        "delete the subnet 203.0.113.0/24",
        "delete the network public (n)",
    ]


def test_deleted_routers_lose_their_other_interfaces_first() -> None:
    """Neutron does not delete a router that still has an interface."""
    deletions = plan_deletions(client(), "public", delete_routers=True)
    assert [(deletion.method, deletion.id, deletion.options) for deletion in deletions[1:]] == [
        ("update_router", "r", {"external_gateway_info": {}}),
        ("remove_interface_from_router", "r", {"subnet_id": "subnet-inner"}),
        ("delete_router", "r", {}),
        ("delete_subnet", "s", {}),
        ("delete_network", "n", {}),
    ]


def test_ports_of_instances_block_the_deletion() -> None:
    """The error names the ports. A network that does not exist needs no deletion."""
    used = client(port("n", "compute:nova", "web", "203.0.113.7"))
    with pytest.raises(RefusedError, match=r"in use by compute:nova 203\.0\.113\.7\. Delete these ports first"):
        plan_deletions(used, "public", delete_routers=False)
    assert plan_deletions(used, "other", delete_routers=False) == []
