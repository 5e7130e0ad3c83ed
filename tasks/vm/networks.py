"""The libvirt networks of a hypervisor."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task
lazy from libvirt import (
    VIR_CONNECT_LIST_DOMAINS_ACTIVE,
    VIR_NETWORK_SECTION_IP_DHCP_HOST,
    VIR_NETWORK_SECTION_IP_DHCP_RANGE,
    VIR_NETWORK_UPDATE_AFFECT_CONFIG,
    VIR_NETWORK_UPDATE_AFFECT_LIVE,
    VIR_NETWORK_UPDATE_COMMAND_ADD_LAST,
    VIR_NETWORK_UPDATE_COMMAND_DELETE,
    VIR_NETWORK_XML_INACTIVE,
    libvirtError,
    virConnect,
    virNetwork,
)

from nornir_stack import LibvirtClient, LibvirtError, Node, RefusedError, Result, parses_arguments, read_script, settings_of, sh
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.network import (
    DhcpReservation,
    NetworkChange,
    bridge_of,
    has_own_bridge,
    network_xml,
    plan_network_change,
    with_ovs_port,
)
from nornir_stack.tasks.vm.libvirt_xml.network_merge import merge_network
from nornir_stack.tasks.vm.settings import HypervisorSettings, VmSettings

_BRIDGE_PORTS = read_script("hypervisor/bridge_ports.sh")
_ATTACH_PORTS = read_script("hypervisor/attach_ports.sh")


@dataclass(frozen=True)
class NetworkStatus:
    """A network in libvirt: its definition, and its running XML or ''.

    `guests` are running VMs with a NIC on it, by name and device, even if the network itself does not run.
    """

    config: str = ""
    live: str = ""
    autostart: bool = False
    guests: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class BridgePorts:
    """The bridge of each port on a hypervisor, and the interfaces that carry the operator's SSH connection.

    `ovs_bridges` are the bridges of Open vSwitch.
    """

    ports: Mapping[str, str]
    management_devices: frozenset[str]
    ovs_bridges: frozenset[str] = frozenset()

    def on(self, bridge: str) -> list[str]:
        """Return the ports of a bridge."""
        return [device for device, at in self.ports.items() if at == bridge]


@parses_arguments
def networks(task: Task, *, restart: Sequence[str] = ()) -> Result[tuple[str, ...]]:
    """Define and start the declared libvirt networks.

    A network changes only if its XML has another meaning. Settings that the inventory cannot declare stay, such as DNS, PXE, port
    groups and reservations of others. Changes of DHCP apply while the network runs. Other changes need a restart. Then all VMs and
    devices are attached to its bridge again. If the network does not start, its earlier definition is restored. VMs that lost the
    bridge are attached again. Other networks stay.

    Args:
        restart: Networks that may restart while they are in use. VMs lose their connection for a moment.

    Returns:
        The names of the declared networks.

    Raises:
        RefusedError: If a network must restart and is in use, or carries the operator's SSH connection.
    """
    node = Node(task)
    settings = settings_of(task.host, HypervisorSettings)
    desired = {name: desired_network(task.host, task.nornir.inventory, name) for name in settings.networks}
    ports = list_bridge_ports(node)
    for name, (xml, autostart) in desired.items():
        _ensure_network(node, name, xml, ports, may_restart=name in restart, autostart=autostart)
    return node.result(tuple(settings.networks))


def desired_network(host: Host, inventory: Inventory, name: str) -> tuple[str, bool]:
    """Return the XML of a declared network, and whether it starts with libvirt."""
    declared = settings_of(host, HypervisorSettings).networks[name]
    plan = networks_of(host.defaults)
    planned = declared.network or name
    if declared.address is not None and planned not in plan:
        raise RefusedError(f"{host.name}: network {name} needs the 'cidr' of {planned!r} under 'networks' in defaults.yaml.")
    return network_xml(name, declared, plan.get(planned), dhcp_reservations(host.name, inventory, name)), declared.autostart


def dhcp_reservations(hypervisor: str, inventory: Inventory, network: str) -> list[DhcpReservation]:
    """List the VMs of a hypervisor that have an address on a network, in declared order."""
    return [
        DhcpReservation(mac_of(name, network), name, str(address))
        for name, vm in vms_of(hypervisor, inventory).items()
        if (address := vm.networks.get(network)) is not None
    ]


def vms_of(hypervisor: str, inventory: Inventory) -> dict[str, VmSettings]:
    """Return the VMs that the inventory has on a hypervisor, in declared order. Raises InventoryError."""
    vms = {name: settings_of(host, VmSettings) for name, host in inventory.hosts.items() if host.has_parent_group("vm")}
    return {name: vm for name, vm in vms.items() if vm.hypervisor == hypervisor}


def list_bridge_ports(node: Node) -> BridgePorts:
    """Read the ports of all bridges of a hypervisor."""
    lines = [line.split() for line in node.read(sh(_BRIDGE_PORTS, label="read the ports of the bridges")).lines]
    return BridgePorts(
        {words[1]: words[2] for words in lines if words[0] == "port"},
        frozenset(words[1] for words in lines if words[0] == "management"),
        frozenset(words[1] for words in lines if words[0] == "ovs"),
    )


def in_use_by(network: NetworkStatus, ports: BridgePorts) -> list[str]:
    """List the running VMs on a network, then the devices on its own bridge that do not belong to VMs."""
    taps = {tap for _, tap in network.guests}
    bridge = bridge_of(network.live) if network.live and has_own_bridge(network.live) else ""
    others = [device for device in ports.on(bridge) if device not in taps and device != f"{bridge}-nic"] if bridge else []
    return [*dict.fromkeys(guest for guest, _ in network.guests), *(f"the device {device}" for device in others)]


def check_management_path(hypervisor: str, name: str, live: str, ports: BridgePorts) -> None:
    """Raise RefusedError if a network that must stop carries the operator's SSH connection."""
    if live and has_own_bridge(live) and (bridge := bridge_of(live)) in ports.management_devices:
        raise RefusedError(
            f"{hypervisor}: network {name} must stop for this, and its bridge {bridge} carries your SSH connection. Connect "
            "through another network, or use virsh on the console of the hypervisor."
        )


def _ensure_network(node: Node, name: str, desired: str, ports: BridgePorts, *, may_restart: bool, autostart: bool) -> None:
    virt = LibvirtClient(node)
    network = virt.read(f"network {name}", lambda link: read_network(link, name), ignore_pending=True)
    is_ovs = not has_own_bridge(desired) and bridge_of(desired) in ports.ovs_bridges
    xml = merge_network(with_ovs_port(desired) if is_ovs else desired, network.config or network.live)
    change = plan_network_change(network.config, network.live, xml)
    if change.restart:
        check_management_path(node.name, name, network.live, ports)
        if (users := in_use_by(network, ports)) and not may_restart:
            raise RefusedError(
                f"{node.name}: network {name} must restart for this change, and is in use ({', '.join(users)}). To disconnect "
                f"these for a moment, repeat with restart={name}.\n" + "\n".join(change.lines)
            )
    diff = "\n".join([f"--- network {name}", f"+++ network {name}", *change.lines, ""])
    if change.updates or change.live:
        virt.change(f"network {name}: update DHCP", lambda link: _update_dhcp(link, name, change), diff=diff)
    elif change.define:
        virt.change(f"define network {name}", lambda link: link.networkDefineXML(xml) and None, diff=diff)
    _ensure_running(node, virt, name, network, ports, restart=change.restart)
    if network.autostart != autostart:
        virt.change(
            f"start network {name} {'with libvirt' if autostart else 'only by hand'}",
            lambda link: link.networkLookupByName(name).setAutostart(int(autostart)) and None,
            idempotent=True,
        )


def _ensure_running(
    node: Node, virt: LibvirtClient, name: str, network: NetworkStatus, ports: BridgePorts, *, restart: bool
) -> None:
    """Start or restart a network, and attach the devices that lost its bridge."""
    taps = [tap for _, tap in network.guests if tap]
    own_bridge = bridge_of(network.live) if network.live and has_own_bridge(network.live) else ""
    if restart:
        devices = list(dict.fromkeys([*taps, *(ports.on(own_bridge) if own_bridge else [])]))
        try:
            virt.change(f"restart network {name}", lambda link: _restart(link, name, network.live))
        except LibvirtError:  # it runs with its earlier definition again
            _attach_ports(node, virt, name, devices)
            raise
        _attach_ports(node, virt, name, devices)
    elif not network.live:
        virt.change(f"start network {name}", lambda link: link.networkLookupByName(name).create() and None)
        _attach_ports(node, virt, name, taps)
    elif own_bridge:
        _attach_ports(node, virt, name, [tap for tap in taps if ports.ports.get(tap) != own_bridge])


def _restart(link: virConnect, name: str, before: str) -> None:
    """Restart a network. If it does not start, restore the definition `before`, and start that."""
    network = link.networkLookupByName(name)
    network.destroy()
    try:
        network.create()
    except libvirtError:
        link.networkDefineXML(before).create()
        raise


def _attach_ports(node: Node, virt: LibvirtClient, name: str, devices: Sequence[str]) -> None:
    """Attach devices to the bridge of a running network."""
    if not devices:
        return
    description = f"attach {', '.join(devices)} to network {name}"
    if node.dry_run:  # the bridge may not exist yet
        node.change("true", description=description, idempotent=True)
        return
    bridge = virt.read(f"the bridge of {name}", lambda link: bridge_of(link.networkLookupByName(name).XMLDesc()))
    node.change(sh(_ATTACH_PORTS, bridge, *devices, label=description), keeps_connection=True, idempotent=True)


def _update_dhcp(link: virConnect, name: str, change: NetworkChange) -> None:
    network = link.networkLookupByName(name)
    commands = {"add": VIR_NETWORK_UPDATE_COMMAND_ADD_LAST, "delete": VIR_NETWORK_UPDATE_COMMAND_DELETE}
    sections = {"host": VIR_NETWORK_SECTION_IP_DHCP_HOST, "range": VIR_NETWORK_SECTION_IP_DHCP_RANGE}
    for updates, affected in (
        (change.updates, VIR_NETWORK_UPDATE_AFFECT_CONFIG),
        (change.live, VIR_NETWORK_UPDATE_AFFECT_LIVE),
    ):
        for each in updates:
            network.update(commands[each.action], sections[each.section], 0, each.xml, affected)


def read_network(link: virConnect, name: str) -> NetworkStatus:
    """Read a network by its name. A network that does not exist has no definition."""
    network = next((each for each in link.listAllNetworks() if each.name() == name), None)
    if network is None:
        return NetworkStatus()
    return NetworkStatus(
        config=network.XMLDesc(VIR_NETWORK_XML_INACTIVE) if network.isPersistent() else "",
        live=network.XMLDesc() if network.isActive() else "",
        autostart=bool(network.autostart()) if network.isPersistent() else False,
        guests=tuple(guests_on(link, network)),
    )


def guests_on(link: virConnect, network: virNetwork) -> list[tuple[str, str]]:
    """Return the running VMs with a NIC on a network or on its own bridge, each with the device on the hypervisor."""
    live = network.XMLDesc()
    bridge = bridge_of(live) if has_own_bridge(live) else ""
    active = link.listAllDomains(VIR_CONNECT_LIST_DOMAINS_ACTIVE)
    return [(each.name(), tap) for each in active for tap in taps_on(each.XMLDesc(), network.name(), bridge)]


def taps_on(domain: str, network: str, bridge: str) -> list[str]:
    """Return the devices of a VM's NICs on a network, found by the network or by its own bridge ('' if it has none)."""
    found = []
    for nic in parse_xml(domain).iterfind("devices/interface"):
        source, target = nic.find("source"), nic.find("target")
        if source is not None and (source.get("network") == network or (bridge and source.get("bridge") == bridge)):
            found.append(target.get("dev", "") if target is not None else "")
    return found
