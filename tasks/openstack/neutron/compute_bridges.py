"""Provider networks on compute nodes, for instances that have a port directly on such a network."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, apply_with_rollback, command, observe, read_script, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.networking.door import ovs_bridge
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings, ProviderNetwork
from nornir_stack.tasks.openstack.existing.network_driver import require_node_driver
from nornir_stack.tasks.openstack.neutron.bridge_mappings import bridge_mappings, check_mappings
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import controller_settings
from nornir_stack.tasks.system.door import write_unit_file
from nornir_stack.text import parse_pairs

_READ_DEVICE = read_script("read_provider_device.sh")


@dataclass(frozen=True)
class ProviderDevice:
    """The device through which a compute node would reach a provider network.

    Attributes:
        name: The name of the device.
        exists: The host has it.
        is_linux_bridge: It is a bridge of Linux, such as the one to which a hypervisor connects its network node.
        is_free: It has no address, and no other device uses it.
        is_connected: It already leads to the provider network's bridge.
    """

    name: str
    exists: bool = False
    is_linux_bridge: bool = False
    is_free: bool = False
    is_connected: bool = False


def compute_bridges(task: Task) -> Result[tuple[str, ...]]:
    """Connect a compute node to the provider networks that it can reach, and return their physical networks.

    The node uses the device under `openstack: provider_nics`, or else a free NIC with the name that the network nodes use.

    Raises:
        RefusedError: A declared device does not exist or is in use, or the host maps a network to another bridge.
    """
    node = Node(task)
    require_node_driver(node, controller_settings(task.nornir.inventory).network_driver)
    declared = settings_of(task.host, OpenStackSettings).provider_nics
    networks = cloud_settings(task.nornir.inventory, NeutronSettings).provider_networks.values()
    devices: dict[str, ProviderDevice] = {}
    mappings: dict[str, str] = {}
    for network in networks:
        name = declared.get(network.physical_network)
        device = _read_device(node, name or network.nic, network)
        if name and not device.exists:
            raise RefusedError(f"{node.name}: the device {name} does not exist. Correct openstack.provider_nics.")
        if name or device.is_connected or device.is_free:
            devices[network.bridge] = device
            mappings[network.physical_network] = network.bridge
    if mappings:
        check_mappings(node, mappings)
    for bridge, device in devices.items():
        node.run_task(ovs_bridge, bridge=bridge, ports=[] if device.is_linux_bridge else [device.name])
        if device.is_linux_bridge:
            _join_linux_bridge(node, bridge, device)
    node.run_task(bridge_mappings, mappings=mappings)
    return node.result(tuple(mappings))


def _read_device(node: Node, name: str, network: ProviderNetwork) -> ProviderDevice:
    script = sh(_READ_DEVICE, name, network.bridge, label=f"read the device {name}")
    facts = parse_pairs(observe(node, script).stdout)
    return ProviderDevice(
        name,
        exists="exists" in facts,
        is_linux_bridge="bridge" in facts,
        is_free="free" in facts,
        is_connected="connected" in facts,
    )


def _join_linux_bridge(node: Node, bridge: str, linux_bridge: ProviderDevice) -> None:
    """Make the device of an Open vSwitch bridge a port of a bridge of Linux, now and at each boot."""
    if not linux_bridge.is_connected:
        # A new port can change the MAC address and the MTU of the bridge, which may carry our connection.
        apply_with_rollback(node, [command("ip", "link", "set", bridge, "master", linux_bridge.name)])
    unit = f"nornir-stack-join-{bridge}.service"
    write_unit_file(node, unit, join_unit(bridge, linux_bridge.name))
    node.run_task(system.service, unit=unit, enabled=True)


def join_unit(bridge: str, linux_bridge: str) -> str:
    """Return the unit that connects the two bridges at a boot. libvirt creates its bridges late, so the unit tries again."""
    lines = [
        "[Unit]",
        f"Description=Connect the Open vSwitch bridge {bridge} to {linux_bridge}",
        "After=network.target openvswitch-switch.service libvirtd.service",
        "PartOf=openvswitch-switch.service",
        "StartLimitIntervalSec=0",
        "[Service]",
        "Type=oneshot",
        "RemainAfterExit=yes",
        f"ExecStart=ip link set {bridge} master {linux_bridge} up",
        "Restart=on-failure",
        "RestartSec=5",
        "[Install]",
        "WantedBy=multi-user.target openvswitch-switch.service",
    ]
    return "".join(f"{line}\n" for line in lines)
