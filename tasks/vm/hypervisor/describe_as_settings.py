"""Describe what runs on a hypervisor as settings of the inventory. Nothing is declared that `vm.deploy` would change."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address, ip_interface
from typing import Any, cast

lazy from libvirt import (
    VIR_DOMAIN_INTERFACE_ADDRESSES_SRC_ARP,
    VIR_DOMAIN_INTERFACE_ADDRESSES_SRC_LEASE,
    VIR_IP_ADDR_TYPE_IPV4,
    libvirtError,
    virConnect,
    virDomain,
)

from nornir_stack import RefusedError
from nornir_stack.inventory import Network
from nornir_stack.inventory import Pool as AddressPool
from nornir_stack.tasks.vm.libvirt_xml.diff import POOL_ADDED, differences, parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import is_nova_instance
from nornir_stack.tasks.vm.libvirt_xml.network import NetworkChange, network_xml, plan_network_change
from nornir_stack.tasks.vm.libvirt_xml.network_merge import merge_network
from nornir_stack.tasks.vm.lifecycle import read_domains
from nornir_stack.tasks.vm.networks import NetworkStatus, read_network
from nornir_stack.tasks.vm.pools import pool_xml, read_pools
from nornir_stack.tasks.vm.settings import HypervisorSettings, Pool, VirtualNetwork

_MODES = ("isolated", "nat", "route", "bridge")


@dataclass(frozen=True)
class HypervisorDescription:
    """A hypervisor as the inventory declares it.

    Attributes:
        name: The name that the hypervisor has for itself.
        settings: The settings below `hypervisor`.
        networks: The address ranges of the networks, for defaults.yaml.
        vms: The address of each VM, or '' if it has none now. Instances of Nova are not included.
        left_out: Networks and pools that the inventory cannot declare as they are.
    """

    name: str
    settings: HypervisorSettings
    networks: Mapping[str, Network]
    vms: Mapping[str, str]
    left_out: tuple[str, ...]


def describe_hypervisor(link: virConnect) -> HypervisorDescription:
    """Read the networks, pools and VMs of a hypervisor."""
    names = sorted(each.name() for each in link.listAllNetworks())
    networks = {name: describe_network(name, read_network(link, name)) for name in names}
    pools = {name: describe_pool(name, *state) for name, state in sorted(read_pools(link).items())}
    vms = {name: vm for name, vm in read_domains(link).items() if not is_nova_instance(name, vm.config)}
    return HypervisorDescription(
        name=link.getHostname(),
        settings=HypervisorSettings(
            networks={name: each[0] for name, each in networks.items() if each},
            pools={name: each for name, each in pools.items() if each},
        ),
        networks={name: each[1] for name, each in networks.items() if each and each[1]},
        vms={name: _address(link.lookupByName(name)) if vm.running else "" for name, vm in vms.items()},
        left_out=(
            *(f"network {name}" for name, each in networks.items() if not each),
            *(f"pool {name}" for name, each in pools.items() if not each),
        ),
    )


def describe_network(name: str, network: NetworkStatus) -> tuple[VirtualNetwork, Network | None] | None:
    """Return the settings of a network, and its address range. None: the inventory cannot declare it as it is."""
    if not (network.config and network.live):  # vm.deploy would define or start it
        return None
    xml = parse_xml(network.config)
    forward, bridge, ip = xml.find("forward"), xml.find("bridge"), xml.find("ip")
    mode = forward.get("mode", "nat") if forward is not None else "isolated"
    own = ip_interface(f"{ip.get('address')}/{ip.get('prefix') or ip.get('netmask')}") if ip is not None else None
    ranges = [(ip_address(each.get("start", "")), ip_address(each.get("end", ""))) for each in xml.iterfind("ip/dhcp/range")]
    plan = (
        Network(cidr=own.network, pools=tuple(AddressPool(first=first, last=last) for first, last in ranges)) if own else None
    )
    with suppress(RefusedError, ValueError):  # ValueError: the settings do not fit together
        declared = VirtualNetwork(
            mode=cast("Any", mode),
            bridge=bridge.get("name") if bridge is not None and mode == "bridge" else None,
            address=own.ip if own else None,
            uplink=forward.get("dev") if forward is not None else None,
            dhcp=bool(ranges),
            autostart=network.autostart,
        )
        desired = merge_network(network_xml(name, declared, plan, []), network.config)
        if mode in _MODES and plan_network_change(network.config, network.live, desired) == NetworkChange():
            return declared, plan
    return None


def describe_pool(name: str, config: str, active: bool, autostart: bool) -> Pool | None:
    """Return the settings of a pool. None: the inventory cannot declare it as it is."""
    xml = parse_xml(config)
    with suppress(ValueError):
        is_group = xml.get("type") == "logical"
        pool = Pool(volume_group=xml.findtext("source/name")) if is_group else Pool(path=xml.findtext("target/path"))
        if active and autostart and not differences(config, pool_xml(name, pool), POOL_ADDED):
            return pool
    return None


def _address(domain: virDomain) -> str:
    """Return an IPv4 address of a running VM, or ''. libvirt knows it from its own DHCP, or from the traffic of the VM."""
    for source in (VIR_DOMAIN_INTERFACE_ADDRESSES_SRC_LEASE, VIR_DOMAIN_INTERFACE_ADDRESSES_SRC_ARP):
        with suppress(libvirtError):
            for nic in domain.interfaceAddresses(source).values():
                for each in nic["addrs"] or ():
                    if each["type"] == VIR_IP_ADDR_TYPE_IPV4:
                        return str(each["addr"])
    return ""
