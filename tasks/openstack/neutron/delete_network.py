"""Delete a network of the cloud, and what depends on it, in the order that Neutron requires."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, Result, parses_arguments
from nornir_stack.text import require_confirmation

_ROUTER_INTERFACES = frozenset({"network:router_interface", "network:ha_router_replicated_interface"})
# Neutron creates and deletes these ports itself.
_NEUTRON_PORTS = _ROUTER_INTERFACES | {
    "network:router_gateway",
    "network:dhcp",
    "network:floatingip",
    "network:distributed",
}


@dataclass(frozen=True)
class Deletion:
    """A request that deletes or detaches an object.

    Attributes:
        description: The request in words. Names are not unique in a cloud, so routers and networks have their ID here.
        method: The method of openstacksdk's network client.
        id: The object's ID.
        options: More arguments of the method.
    """

    description: str
    method: str
    id: str
    options: Mapping[str, Any] = field(default_factory=dict)

    def send(self, cloud: Any) -> None:
        """Send the request."""
        getattr(cloud.network, self.method)(self.id, **self.options)


@parses_arguments
def delete_network(task: Task, *, network: str, routers: bool = False, confirm: str = "") -> Result[tuple[str, ...]]:
    """Delete a network with its floating IPs and subnets, and detach its routers.

    The first run only lists the deletions, and the token that confirms them.

    Args:
        task: Nornir's task.
        network: The network's name.
        routers: Also delete the routers whose external gateway is on the network.
        confirm: The token. It is valid until the list changes.

    Raises:
        RefusedError: The token is missing or wrong, or instances have ports on the network.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    deletions = cloud.read(f"the network {network}", lambda c: plan_deletions(c.network, network, delete_routers=routers))
    descriptions = tuple(deletion.description for deletion in deletions)
    if deletions:
        require_confirmation(confirm, f"This deletes the network {network}, in this order:", descriptions)
    for deletion in deletions:
        # A router's interface cannot be detached twice.
        cloud.change(deletion.description, deletion.send, idempotent=deletion.method != "remove_interface_from_router")
    return node.result(descriptions)


def plan_deletions(client: Any, name: str, *, delete_routers: bool) -> list[Deletion]:
    """List the requests that delete a network, in their order. The list is empty if the network does not exist.

    Args:
        client: The network client of openstacksdk.
        name: The network's name.
        delete_routers: Also delete the routers whose external gateway is on the network.

    Raises:
        RefusedError: Instances or other services have ports on the network.
    """
    network = client.find_network(name)
    if network is None:
        return []
    ports = list(client.ports(network_id=network.id))
    if blocking := [_describe_port(port) for port in ports if port.device_owner not in _NEUTRON_PORTS]:
        raise RefusedError(f"The network {name} is in use by {'; '.join(blocking)}. Delete these ports first.")
    routers = {router.id: router for router in client.routers()}
    gateways = [router for router in routers.values() if (router.external_gateway_info or {}).get("network_id") == network.id]
    interfaces = [(routers[port.device_id], port) for port in ports if port.device_id in routers]
    if delete_routers:  # Neutron does not delete a router that still has an interface.
        interfaces += [
            (router, port) for router in gateways for port in client.ports(device_id=router.id) if port.network_id != network.id
        ]
    return [
        *(
            Deletion(f"delete the floating IP {_describe_floating_ip(address)}", "delete_ip", address.id)
            for address in client.ips(floating_network_id=network.id)
        ),
        *(
            Deletion(
                f"remove the external gateway of the router {_describe(router)}",
                "update_router",
                router.id,
                {"external_gateway_info": {}},
            )
            for router in gateways
        ),
        *(deletion for router, port in interfaces for deletion in _detach(router, port)),
        *(
            Deletion(f"delete the router {_describe(router)}", "delete_router", router.id)
            for router in (gateways if delete_routers else ())
        ),
        *(
            Deletion(f"delete the subnet {subnet.cidr}", "delete_subnet", subnet.id)
            for subnet in client.subnets(network_id=network.id)
        ),
        Deletion(f"delete the network {_describe(network)}", "delete_network", network.id),
    ]


def _detach(router: Any, port: Any) -> Iterator[Deletion]:
    """Detach a router from the subnets of a port, if the port is an interface of the router."""
    if port.device_owner in _ROUTER_INTERFACES:
        for ip in port.fixed_ips:
            description = f"detach the router {_describe(router)} from {ip['ip_address']}"
            yield Deletion(description, "remove_interface_from_router", router.id, {"subnet_id": ip["subnet_id"]})


def _describe(item: Any) -> str:
    return f"{item.name} ({item.id})"


def _describe_floating_ip(address: Any) -> str:
    used_by = f" of {address.fixed_ip_address}" if address.fixed_ip_address else ""
    return f"{address.floating_ip_address}{used_by}"


def _describe_port(port: Any) -> str:
    return f"{port.device_owner or 'a port'} {', '.join(ip['ip_address'] for ip in port.fixed_ips)}"
