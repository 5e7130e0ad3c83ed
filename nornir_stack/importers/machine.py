"""Read a machine that is to become a cloud."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any

from nornir.core.task import Task

from nornir_stack.commands import read_script, sh
from nornir_stack.errors import ConnectError
from nornir_stack.execution.host_runner import survey
from nornir_stack.importers.temporary import open_temporary
from nornir_stack.inventory.writer import InventoryData
from nornir_stack.node import Node
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, read_network
from nornir_stack.tasks.networking.uplink_settings import can_join_bridge, list_wireless_nics
from nornir_stack.tasks.vm.hypervisor.kvm import KvmState, read_kvm
from nornir_stack.tasks.vm.hypervisor.network_check import find_firewall

_READ = read_script("machine.sh")
_KIB_PER_GIB = 1 << 20
_LOGIN_SECONDS = 10


@dataclass(frozen=True, kw_only=True)
class Machine:
    """What a machine has.

    Attributes:
        name: Its host name.
        cpus: Its processors.
        memory: GiB, rounded up, because the kernel keeps a part.
        free_space: GiB for the file of Ceph or for the disks of VMs, whichever has less.
        size: GiB of the whole file system that gets the file of Ceph.
        kvm: Whether KVM works.
        is_virtual: It is a VM or a container.
        firewall: The program that manages its firewall, or ''.
        links: The names of its network devices.
        interface: The device of its default route, or ''.
        gateway: The router of its default route.
        addresses: The IPv4 addresses of each device.
        wired_links: The devices that can be a port of a bridge.
        dhcp_links: The devices that have an address by DHCP.
        networks: The IPv4 networks that it has, or has a route to.
    """

    name: str
    cpus: int
    memory: int
    free_space: int
    size: int = 0
    kvm: KvmState
    is_virtual: bool = False
    firewall: str = ""
    links: tuple[str, ...] = ()
    interface: str = ""
    gateway: IPv4Address | None = None
    addresses: Mapping[str, Sequence[IPv4Interface]] = field(default_factory=dict)
    wired_links: tuple[str, ...] = ()
    dhcp_links: tuple[str, ...] = ()
    networks: tuple[IPv4Network, ...] = ()


def read_machine(address: str, user: str) -> Machine:
    """Read a machine by SSH as root or as a user with sudo, or this one if `address` is empty. Nothing is changed.

    Raises:
        ConnectError: The machine does not answer.
    """
    login: dict[str, Any] = {"data": {"connection": "local"}}
    if address:
        login = {"hostname": address, "connection_options": {"ssh": {"extras": {"connect_timeout": _LOGIN_SECONDS}}}}
    data = InventoryData(origin="a machine", hosts={"machine": login}, groups={}, defaults={"username": user})
    with open_temporary(data) as nr:
        machines = survey(nr, _read, all_hosts)
    if machines.missing:
        raise ConnectError(machines.missing["machine"])
    return machines["machine"]


def _read(task: Task) -> Result[Machine]:
    node = Node(task)
    lines = node.read(sh(_READ, label="read the machine")).lines
    facts = dict(line.split("=", 1) for line in lines)
    facts["firewall"] = find_firewall(node)
    return node.result(_describe(facts, read_network(node), kvm=read_kvm(node), wireless=list_wireless_nics(node)))


def _describe(facts: Mapping[str, str], network: NetworkState, *, kvm: KvmState, wireless: Sequence[str]) -> Machine:
    routes = [route for route in network.routes if isinstance(route.target, IPv4Network)]
    default_routes = [route for route in routes if route.table == "main" and not route.target.prefixlen]
    default_routes.sort(key=lambda route: route.metric)
    gateway = default_routes[0].via if default_routes else ""
    return Machine(
        name=facts["name"],
        cpus=int(facts["cpus"]),
        memory=math.ceil(int(facts["memory"]) / _KIB_PER_GIB),
        free_space=int(facts["free"]) // _KIB_PER_GIB,
        size=int(facts["size"]) // _KIB_PER_GIB,
        kvm=kvm,
        is_virtual="virtual" in facts,
        firewall=facts.get("firewall", ""),
        links=tuple(name for name in network.links if name != "lo"),
        interface=default_routes[0].link if default_routes else "",
        gateway=IPv4Address(gateway) if "." in gateway else None,  # it can also be an IPv6 address
        addresses={name: _ipv4_addresses(link) for name, link in network.links.items()},
        wired_links=tuple(name for name, link in network.links.items() if can_join_bridge(link) and name not in wireless),
        dhcp_links=tuple(name for name, link in network.links.items() if link.dhcp_addresses),
        networks=tuple(cidr for cidr in network.used_networks if isinstance(cidr, IPv4Network) and not cidr.is_loopback),
    )


def _ipv4_addresses(link: LinkState) -> list[IPv4Interface]:
    return [address for address in (*link.addresses, *link.dynamic) if isinstance(address, IPv4Interface)]
