"""Connect to the listening ports from where a wrong client would, and judge what answers."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_network

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, find_open_ports, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.loadbalancer.door import LoadBalancer
from nornir_stack.tasks.networking.door import PRIVATE_RANGES, UplinkSettings
from nornir_stack.tasks.openstack.audit.listeners import HostListeners
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_BALANCERS
from nornir_stack.tasks.openstack.firewall.ports import Address, host_ports, own_addresses, parse_address
from nornir_stack.tasks.system.door import Finding
from nornir_stack.tasks.vm.door import HYPERVISORS, VMS, HypervisorSettings, VmSettings
from nornir_stack.value_parsers import IPV4, AnyNetwork

_INSTANCES, _THIS_MACHINE = "the network of instances", "this machine"


@dataclass(frozen=True)
class Target:
    """A port at an address of a host."""

    host: str
    address: Address
    port: int
    program: str


@dataclass(frozen=True, kw_only=True)
class Position:
    """A place from which to connect.

    Attributes:
        title: For people.
        host: The host that connects. For this machine, any host whose task does it.
        source: The address from which it connects, or '' for its usual one.
        device: The device through which it connects, or '' for its routes.
    """

    title: str
    host: str
    targets: tuple[Target, ...]
    source: str = ""
    device: str = ""


def plan_positions(inventory: Inventory, listeners: Mapping[str, HostListeners]) -> list[Position]:
    """List the positions that have a port to try. Only addresses of the audited hosts are tried."""
    targets = list(_list_targets(listeners))
    positions = [
        *_among_hosts(inventory, targets),
        *_among_instances(inventory, targets),
        *_from_this_machine(inventory, targets),
    ]
    return [position for position in positions if position.targets and position.host in listeners]


def _list_targets(listeners: Mapping[str, HostListeners]) -> Iterator[Target]:
    for host, found in listeners.items():
        for listener in found.listeners:
            if listener.protocol == "tcp":
                yield from (Target(host, address, listener.port, listener.program) for address in found.addresses_of(listener))


def _among_hosts(inventory: Inventory, targets: Sequence[Target]) -> Iterator[Position]:
    """Let each host try the ports of the others that it does not need."""
    ports = {name: host_ports(inventory, inventory.hosts[name]) for name in dict.fromkeys(target.host for target in targets)}
    known = {name: {*own_addresses(inventory.hosts[name]), *ports[name].addresses} for name in ports}
    for name in ports:
        others = [target for target in targets if target.host != name and target.address in known[target.host]]
        denied = [
            target
            for target in others
            if not any(ports[target.host].allows(source, target.address, target.port) for source in known[name])
        ]
        yield Position(title="other hosts", host=name, targets=tuple(denied))


def _among_instances(inventory: Inventory, targets: Sequence[Target]) -> Iterator[Position]:
    """Connect from the public virtual IP to the hypervisor, and from its bridge to the VMs. Both are in the network of instances."""
    ipv4 = [target for target in targets if target.address.version == IPV4]
    vms = {name: settings_of(inventory.hosts[name], VmSettings).hypervisor for name in VMS.resolve(inventory)}
    for name in CLOUD_BALANCERS.resolve(inventory):
        public = settings_of(inventory.hosts[name], LoadBalancer).public
        if public and public.interface and name in vms:
            machine = tuple(target for target in ipv4 if target.host == vms[name])
            yield Position(title=_INSTANCES, host=name, targets=machine, source=str(public.address))
    plan = networks_of(inventory.defaults)
    for name in HYPERVISORS.resolve(inventory):
        own_vms = tuple(target for target in ipv4 if vms.get(target.host) == name)
        for title, network in settings_of(inventory.hosts[name], HypervisorSettings).networks.items():
            planned = plan.get(network.network or title)
            if planned and planned.kind == "public" and network.bridge and network.address:
                yield Position(title=_INSTANCES, host=name, targets=own_vms, source=str(network.address), device=network.bridge)


def _from_this_machine(inventory: Inventory, targets: Sequence[Target]) -> Iterator[Position]:
    """Try the addresses that this machine uses anyway. Another private address could belong to somebody else in its own network."""
    names = list(dict.fromkeys(target.host for target in targets))
    if not names or any(inventory.hosts[name].get("connection") == "local" for name in names):
        return
    addresses = {str(inventory.hosts[name].hostname) for name in names if not VMS.matches(inventory.hosts[name])}
    addresses |= {str(host_ports(inventory, inventory.hosts[name]).public_address) for name in names}
    yield Position(title=_THIS_MACHINE, host=names[0], targets=tuple(one for one in targets if str(one.address) in addresses))


def connect(task: Task, *, position: Position) -> Result[tuple[tuple[Target, Address], ...]]:
    """Try all targets of a position. Return those that answer, each with the address from which the connection came."""
    node = Node(task)
    targets = {(str(target.address), target.port): target for target in position.targets}
    is_local = position.title == _THIS_MACHINE
    found = find_open_ports(node, list(targets), source=position.source, device=position.device, from_this_machine=is_local)
    return node.result(tuple((targets[target], parse_address(source)) for target, source in found.items()))


def judge(inventory: Inventory, position: Position, connections: Sequence[tuple[Target, Address]]) -> list[Finding]:
    """Return a finding for each address at which a connection should have failed."""
    reached = defaultdict(list)
    for target, source in connections:
        ports = host_ports(inventory, inventory.hosts[target.host])
        is_denied = not ports.allows(source, target.address, target.port)
        is_hidden = position.title == _INSTANCES and target.address != ports.public_address and _is_hidden(inventory, target)
        if is_denied or is_hidden:
            reached[target.host, target.address, "site.deploy_cloud" if is_hidden else "openstack.deploy_firewall"].append(
                target
            )

    client = position.host if position.title == "other hosts" else position.title
    findings = []
    for (host, address, remedy), (first, *others) in reached.items():
        text = f"{first.program} answers {client} at {address}. Run {remedy}."
        if others:
            text += f" The rules seem to be missing, because these ports answer too: {', '.join(str(other.port) for other in others)}."
        findings.append(Finding("severe", host, f"port {first.port}/tcp", text))
    return findings


def _is_hidden(inventory: Inventory, target: Target) -> bool:
    """Tell whether instances must not reach an address at all. They may reach the public address of a machine, as everybody may."""
    host = inventory.hosts[target.host]
    allowed = _open_to_instances(host) if HYPERVISORS.matches(host) else []
    if any(target.address in network for network in allowed):
        return False
    return str(target.address) != host.hostname or any(target.address in ip_network(cidr) for cidr in PRIVATE_RANGES)


def _open_to_instances(hypervisor: Host) -> list[AnyNetwork]:
    """List the networks that the inventory opens, and those of bridged uplinks: there, an instance is a neighbour like any other."""
    plan, uplinks = networks_of(hypervisor.defaults), settings_of(hypervisor, UplinkSettings).networks
    bridged = [plan[name].cidr for name, uplink in uplinks.items() if uplink.mode == "bridged"]
    return [*settings_of(hypervisor, HypervisorSettings).open_to_instances, *bridged]
