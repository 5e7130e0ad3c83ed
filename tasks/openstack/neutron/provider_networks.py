"""Provider networks: bridges on the network nodes, and the network with its subnet in Neutron."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, Result, UsageError, parses_arguments, read_text
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.networking.door import open_vswitch, ovs_bridge
from nornir_stack.tasks.openstack.api.lookups import find_provider_network
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.operator_options import require_as_declared
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings, ProviderNetwork
from nornir_stack.tasks.openstack.existing.network_driver import require_node_driver
from nornir_stack.tasks.openstack.neutron.agents import list_physical_networks
from nornir_stack.tasks.openstack.neutron.bridge_mappings import bridge_mappings, check_mappings
from nornir_stack.tasks.openstack.services.neutron import AGENT_FILES, L3_AGENT
from nornir_stack.tasks.openstack.services.old_releases import SINGLE_NETWORK_OPTIONS
from nornir_stack.tasks.openstack.topology import controller_settings
from nornir_stack.tasks.system.door import write_unit_file
from nornir_stack.text import did_you_mean

L3_INI = AGENT_FILES[L3_AGENT]
L3_UNIT = f"{L3_AGENT}.service"
# After a reboot, a bridge and its NIC are down. Open vSwitch restores the bridge, but does not set its links up.
_LINK_UP_UNIT = "nornir-stack-provider-links-up.service"


@dataclass(frozen=True)
class NetworkState:
    """A provider network and its subnet in Neutron.

    Attributes:
        network: The network's ID.
        subnet: The subnet's ID.
        physical_network: The physical network.
        pool: First and last address for routers and floating IPs.
    """

    network: str
    subnet: str
    physical_network: str
    pool: tuple[str, str]


def bridges(task: Task) -> Result[None]:
    """Create the bridges of the declared provider networks on a network node, and map them for Neutron's agent.

    Other mappings stay. A systemd unit sets the bridges and their NICs up after each reboot. The task empties the options that
    limit the L3 agent to one provider network.
    """
    node = Node(task)
    require_node_driver(node, controller_settings(task.nornir.inventory).network_driver)
    open_vswitch(task)
    networks = cloud_settings(task.nornir.inventory, NeutronSettings).provider_networks.values()
    mappings = {network.physical_network: network.bridge for network in networks}
    check_mappings(node, mappings)
    nics: dict[str, str] = {}
    for network in networks:
        if network.bridge not in nics:
            node.run_task(ovs_bridge, bridge=network.bridge, ports=[network.nic])
            nics[network.bridge] = network.nic
    node.run_task(bridge_mappings, mappings=mappings)
    write_unit_file(node, _LINK_UP_UNIT, link_up_unit(nics))
    node.run_task(system.service, unit=_LINK_UP_UNIT, state="started", enabled=True)
    if options := single_network_options(read_text(node, L3_INI)):
        any_network = {"DEFAULT": dict.fromkeys(options, "")}
        require_as_declared(task.host, L3_INI, any_network)
        edit_config(node, L3_INI, any_network)
    if not node.gate.pending and system.service_status(task, unit=L3_UNIT).value.running:
        node.run_task(system.restart_if_stale, unit=L3_UNIT, files=[L3_INI])
    return node.result()


def single_network_options(text: str) -> list[str]:
    """Return the options in l3_agent.ini that limit the agent to one provider network.

    If an option is not set, the release's default applies. The packaged file has the default in a comment: `br-ex` in Kilo.
    """
    found = []
    for key in SINGLE_NETWORK_OPTIONS:
        default = re.findall(rf"^#[ \t]*{key}[ \t]*=(.*)", text, re.MULTILINE)
        if any(value.strip() for value in (*default, *get_values(text, "DEFAULT", key))[-1:]):
            found.append(key)
    return found


def link_up_unit(nics: Mapping[str, str]) -> str:
    """Return the systemd unit that sets bridges and their NICs up at each boot.

    Args:
        nics: Bridge to NIC.
    """
    devices = " ".join(name for pair in nics.items() for name in pair)
    lines = [
        "[Unit]",
        "Description=Set the bridges of provider networks and their NICs up",
        "After=network.target openvswitch-switch.service openvswitch.service",
        "[Service]",
        "Type=oneshot",
        "RemainAfterExit=yes",
        f"ExecStart=/bin/sh -c 'bad=0; for d in {devices}; do ip link set dev \"$$d\" up || bad=1; done; exit $$bad'",
        "[Install]",
        "WantedBy=multi-user.target",
    ]
    return "".join(f"{line}\n" for line in lines)


@parses_arguments
def provider_network(task: Task, *, network: str) -> Result[NetworkState]:
    """Create a provider network of the inventory with its subnet, or correct the subnet.

    Existing objects keep their IDs.

    Args:
        task: Nornir's task.
        network: The network's name in the inventory.

    Raises:
        UsageError: The inventory does not declare the network.
        RefusedError: No agent maps the physical network, or a different network or subnet has its place.
    """
    node = Node(task)
    declared = cloud_settings(task.nornir.inventory, NeutronSettings).provider_networks
    if network not in declared:
        raise UsageError(f"Unknown provider network {network!r}{did_you_mean(network, declared)}")
    desired, cloud = declared[network], OpenStackClient(node)
    mapped = cloud.read("the agents' physical networks", list_physical_networks)
    if desired.physical_network not in mapped:
        raise RefusedError(
            f"No agent maps the physical network {desired.physical_network!r}. Mapped are: {', '.join(mapped) or 'none'}."
            " Run neutron.bridges on the network nodes first.",
            run="neutron.bridges --limit network",
        )
    current = cloud.read(f"the network {network}", lambda c: find_provider_network(c, network))
    if current is None:
        attributes = _network_attributes(desired)
        cloud.change(f"create the network {network}", lambda c: c.network.create_network(name=network, **attributes))
    else:
        _require_same_network(network, current, desired)
    if desired.shared is not None and desired.shared != bool(current and current.is_shared):
        cloud.change(
            f"{'share' if desired.shared else 'stop sharing'} the network {network}",
            lambda c: c.network.update_network(find_provider_network(c, network).id, is_shared=desired.shared),
            idempotent=True,
        )
    _change_subnet(cloud, network, current and current.id, desired)
    return node.result(lambda: cloud.read("the network", lambda c: _read_network_state(c, network, desired)))


def _change_subnet(cloud: OpenStackClient, network: str, network_id: str | None, desired: ProviderNetwork) -> None:
    """Create or correct the subnet. `network_id` is None if the network is new."""
    subnet = cloud.read(f"the subnet of {network}", lambda c: _find_subnet(c, network_id, desired)) if network_id else None
    attributes = _subnet_attributes(desired)
    if subnet is None:
        cloud.change(
            f"create the subnet {desired.cidr} of {network}",
            lambda c: c.network.create_subnet(
                network_id=find_provider_network(c, network).id,
                name=f"{network}-subnet",
                ip_version=4,
                cidr=str(desired.cidr),
                **{"is_dhcp_enabled": False, **attributes},
            ),
        )
        return
    if subnet.cidr != str(desired.cidr):
        raise RefusedError(
            f"The subnet of {network} is {subnet.cidr}, not {desired.cidr}."
            " Correct the inventory, or delete the network with neutron.delete_network."
        )
    if old := {key: getattr(subnet, key) for key, value in attributes.items() if getattr(subnet, key) != value}:
        cloud.change(
            f"correct the subnet of {network}",
            lambda c: c.network.update_subnet(subnet.id, **{key: attributes[key] for key in old}),
            diff="".join(f"-{key} {value}\n+{key} {attributes[key]}\n" for key, value in old.items()),
            idempotent=True,
        )


def _network_attributes(desired: ProviderNetwork) -> dict[str, Any]:
    return {
        "is_router_external": True,
        "provider_network_type": "flat" if desired.vlan is None else "vlan",
        "provider_physical_network": desired.physical_network,
        **({} if desired.vlan is None else {"provider_segmentation_id": desired.vlan}),
    }


def _subnet_attributes(desired: ProviderNetwork) -> dict[str, Any]:
    return {
        "gateway_ip": str(desired.gateway),
        "allocation_pools": [{"start": str(desired.allocation_pool.start), "end": str(desired.allocation_pool.end)}],
        "dns_nameservers": [str(address) for address in desired.dns],
        **({} if desired.shared is None else {"is_dhcp_enabled": desired.shared}),
    }


def _require_same_network(name: str, current: Any, desired: ProviderNetwork) -> None:
    for key, value in _network_attributes(desired).items():
        if getattr(current, key) != value:
            raise RefusedError(
                f"The cloud has a different network {name}: {key} is {getattr(current, key)!r}, not {value!r}."
                " Rename one of the two networks."
            )


def _find_subnet(cloud: Any, network_id: str, desired: ProviderNetwork) -> Any:
    """Return the IPv4 subnet with the desired addresses, or else the first one, or None.

    A network may have more subnets, for IPv6 or as a second pool.
    """
    subnets = list(cloud.network.subnets(network_id=network_id, ip_version=4))
    return next((subnet for subnet in subnets if subnet.cidr == str(desired.cidr)), next(iter(subnets), None))


def _read_network_state(cloud: Any, name: str, desired: ProviderNetwork) -> NetworkState:
    network = find_provider_network(cloud, name)
    subnet = _find_subnet(cloud, network.id, desired)
    pool = subnet.allocation_pools[0]
    return NetworkState(network.id, subnet.id, network.provider_physical_network, (pool["start"], pool["end"]))
