"""List the hosts and flavors of a running cloud, as its APIs report them."""

from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from nornir_stack.tasks.openstack.nova.nodes.node_status import get_json

_NOVA_ROLES = {"nova-compute": "compute", "nova-conductor": "controller", "nova-scheduler": "controller"}
_NEUTRON_ROLES = {"neutron-l3-agent": "network", "neutron-dhcp-agent": "network", "OVN Controller Gateway agent": "network"}


@dataclass(frozen=True)
class CloudHost:
    """A host of a cloud. `address` is '' if no service reports one."""

    address: str
    roles: tuple[str, ...]


def list_cloud_hosts(cloud: Any) -> dict[str, CloudHost]:
    """Read the hosts from Nova's services and Neutron's agents, by the names that these have."""
    services = get_json(cloud.compute, "/os-services", "2.53")["services"]
    hypervisors = get_json(cloud.compute, "/os-hypervisors/detail", "2.53")["hypervisors"]
    agents = list(cloud.network.agents())
    roles: defaultdict[str, set[str]] = defaultdict(set)
    for known, found in (
        (_NOVA_ROLES, [(each["host"], each["binary"]) for each in services]),
        (_NEUTRON_ROLES, [(each.host, name) for each in agents for name in (each.binary, each.agent_type)]),
    ):
        for host, program in found:
            if role := known.get(program):
                roles[host].add(role)
    tunnels = {}
    for agent in agents:  # of a host's agents, only that of Open vSwitch has an address
        if address := (agent.configuration or {}).get("tunneling_ip"):
            tunnels[agent.host] = address
    addresses = {each["service"]["host"]: each["host_ip"] for each in hypervisors}
    return {
        host: CloudHost(addresses.get(host) or tunnels.get(host) or "", tuple(sorted(found)))
        for host, found in sorted(roles.items())
    }


def list_flavors(cloud: Any) -> dict[str, dict[str, int]]:
    """Read the public flavors, as the setting `nova.flavors` has them."""
    return {one.name: {"vcpus": one.vcpus, "ram": one.ram, "disk": one.disk} for one in cloud.compute.flavors(is_public=True)}
