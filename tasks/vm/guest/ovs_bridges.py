"""Connect the NICs of a network node to Open vSwitch, one bridge for each provider network."""

from collections.abc import Mapping

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, read_script, settings_of, sh
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.networking.door import open_vswitch, ovs_bridge
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.settings import VmSettings
from nornir_stack.text import parse_pairs

_NIC_NAMES = read_script("nic_names.sh")


def ovs_bridges(task: Task) -> Result[tuple[str, ...]]:
    """Create the Open vSwitch bridges of a VM, each with the VM's NIC on that network as a port.

    The inventory names the bridge of a network (`networks: NAME: bridge`). Only NICs without an address become ports.

    Returns:
        The names of the bridges.

    Raises:
        RefusedError: If the VM does not have the NIC yet.
    """
    node = Node(task)
    bridges = bridges_of(task.host)
    if not bridges:
        return node.result(())
    nics = parse_pairs(node.read(sh(_NIC_NAMES, label="read the MAC addresses")).stdout)
    for network in bridges:
        if (mac := mac_of(node.name, network)) not in nics:
            raise RefusedError(f"{node.name} has no NIC on {network} ({mac}). Run vm.create on its hypervisor first.")
    node.run_task(open_vswitch)
    for network, bridge in bridges.items():
        node.run_task(ovs_bridge, bridge=bridge, ports=[nics[mac_of(node.name, network)]])
    return node.result(tuple(bridges.values()))


def bridges_of(host: Host) -> Mapping[str, str]:
    """Map each network on which the VM has a NIC without an address to its declared bridge."""
    plan = networks_of(host.defaults)
    addresses = settings_of(host, VmSettings).networks
    return {
        name: str(plan[name].bridge)
        for name, address in addresses.items()
        if address is None and name in plan and plan[name].bridge
    }
