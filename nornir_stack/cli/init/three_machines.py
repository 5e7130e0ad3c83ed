"""`init --cloud` with three machines: what they have in common, and the link between them."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Network

from nornir_stack.cli.init.uplink import CloudUplink, choose_uplink
from nornir_stack.errors import UsageError
from nornir_stack.text import shorten_list
lazy from nornir_stack.importers.machine import Machine

MACHINES = 3  # the fewest whose majority survives the loss of one
_MAX_VLAN = 4094


@dataclass(frozen=True, kw_only=True)
class Hypervisor:
    """What differs between the machines of a cloud. The fields are those of CloudMachine and CloudUplink."""

    host: str
    address: str
    interface: str
    has_dhcp_bridge: bool = False


@dataclass(frozen=True)
class DataLink:
    """The link that connects the machines with each other: a NIC, or a VLAN on it."""

    nic: str
    vlan: int | None = None

    @property
    def name(self) -> str:
        # Not `eno1.99`: the name of a NIC can already have all 15 characters.
        return f"vlan{self.vlan}" if self.vlan else self.nic


def common_machine(machines: Sequence[Machine]) -> Machine:
    """Return the first machine with the sizes of the smallest, and with the networks of all."""
    networks = [network for machine in machines for network in machine.networks]
    return replace(
        machines[0],
        cpus=min(machine.cpus for machine in machines),
        memory=min(machine.memory for machine in machines),
        free_space=min(machine.free_space for machine in machines),
        networks=tuple(networks),
    )


def list_hypervisors(machines: Mapping[str, Machine], public: Sequence[IPv4Network], interface: str) -> tuple[Hypervisor, ...]:
    """Describe the machines, by their address. `interface` is the operator's choice of the uplink for all, or ''.

    Raises:
        UsageError: Two machines have the same name, or one cannot join the LAN with the public addresses.
    """
    names = [machine.name for machine in machines.values()]
    hypervisors = []
    for address, machine in machines.items():
        if names.count(machine.name) > 1:
            raise UsageError(
                f"--address: several machines are called {machine.name}. Give each its own name: hostnamectl set-hostname NAME"
            )
        if {"br-control", "br-public"} <= set(machine.links):
            raise UsageError(
                f"--address: {machine.name} already has a cloud. Add the other machines to its inventory, as"
                " docs/how-to/three-machines.md shows."
            )
        nic = interface or machine.interface
        has_dhcp = _choose_bridge(public, machine, nic, address).has_dhcp_bridge
        hypervisors.append(Hypervisor(host=machine.name, address=address, interface=nic, has_dhcp_bridge=has_dhcp))
    return tuple(hypervisors)


def _choose_bridge(public: Sequence[IPv4Network], machine: Machine, nic: str, address: str) -> CloudUplink:
    try:
        return choose_uplink(public, mode="bridged", machine=machine, interface=nic, address=address)
    except UsageError:
        lan = shorten_list([str(held.network) for held in machine.addresses.get(nic, ())]) or "no network"
        raise UsageError(
            "--public-addresses: they move between the machines, so they must be one free block of at least 8 addresses in a wired"
            f" LAN of all three. {nic} of {machine.name} is in {lan}."
        ) from None


def parse_data_link(text: str, machines: Mapping[str, Machine], hypervisors: Sequence[Hypervisor]) -> DataLink:
    """Parse `eno2`, or `eno1.99` for a VLAN.

    Raises:
        UsageError: A machine does not have this NIC, or already uses it.
    """
    match = re.fullmatch(r"(?P<nic>[\w-]{1,15})(\.(?P<vlan>[1-9]\d{0,3}))?", text, re.ASCII)
    if match is None or int(match["vlan"] or 0) > _MAX_VLAN:
        raise UsageError(
            "--data-interface: name the NIC that connects the machines with each other, such as eno2, or a VLAN, such as eno1.99."
        )
    link = DataLink(match["nic"], int(match["vlan"]) if match["vlan"] else None)
    for hypervisor in hypervisors:
        machine = machines[hypervisor.address]
        if link.nic not in machine.wired_links:
            raise UsageError(
                f"--data-interface: {machine.name} has no wired {link.nic}, only {shorten_list(machine.wired_links)}"
            )
        if link.name == hypervisor.interface or machine.addresses.get(link.name):
            raise UsageError(
                f"--data-interface: {machine.name} already uses {link.name}. Name a NIC without an address, or a new VLAN, such as"
                f" {link.nic}.99."
            )
    return link
