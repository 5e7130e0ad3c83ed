"""Move the virtual IPs away from a load balancer that has lost the LAN of its users.

keepalived cannot notice that. Its peers answer in another network, and the NIC of a VM keeps its carrier when the cable of the
hypervisor is pulled. So each load balancer pings the LAN. A control VM has no address there, and its ping leaves by NAT.
"""

from collections.abc import Sequence

from nornir.core.inventory import Inventory

from nornir_stack import Node, has_file, settings_of, write_own_file
from nornir_stack.inventory import networks_of
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.haproxy_config import render_template
from nornir_stack.tasks.loadbalancer.keepalived_config import LAN_LOST, LOADED, VrrpPair
from nornir_stack.tasks.loadbalancer.settings import LAN_CHECK, PEER_PORT, LoadBalancer
from nornir_stack.tasks.system.door import UNIT_FOLDER, write_unit_file
from nornir_stack.value_parsers import as_address
lazy from nornir_stack.tasks.vm.door import machine_of

UNIT = "nornir-stack-lan-watch.service"
SCRIPT = "/usr/local/sbin/lan-watch"
HOOK = "/usr/local/sbin/lan-watch-hook"  # If it exists, it gets `lost` or `back`. It is called again until it succeeds.
_UNIT_FILE = f"{UNIT_FOLDER}/{UNIT}"


def list_lan_targets(pair: VrrpPair, inventory: Inventory) -> list[str]:
    """List who can prove that the LAN works: its router, and the machines of the peers in case the router ignores pings."""
    if pair.public is None or not pair.peers:
        return []
    networks = [network for network in networks_of(inventory.defaults).values() if pair.public.address in network.cidr]
    targets = [pair.public.gateway, *(network.gateway for network in networks)]
    for peer in pair.peers:
        machine = inventory.hosts.get(machine_of(inventory, peer))
        address = as_address(machine.hostname) if machine is not None else None
        if address and any(address in network.cidr for network in networks):
            targets.append(address)
    return [str(target) for target in dict.fromkeys(targets) if target]


def render_watch(pair: VrrpPair, targets: Sequence[str], *, interface: str, stats_socket: str) -> str:
    """Return the script of the service. `interface` is the NIC of the public virtual IP."""
    values = {
        "targets": targets,
        "interface": interface,
        "stats_socket": stats_socket,
        "peers": list(pair.peers.values()),
        "peer_port": PEER_PORT,
        "lan_lost": LAN_LOST,
        "loaded": LOADED,
        "hook": HOOK,
        "check": LAN_CHECK,
    }
    return render_template("lan-watch", values)


def watch_lan(node: Node, pair: VrrpPair, interface: str) -> None:
    """Run the service on a load balancer that shares a public virtual IP, and remove it from any other."""
    targets = list_lan_targets(pair, node.inventory)
    if not targets:
        remove_lan_watch(node)
        return
    node.run_task(system.packages, present=["iputils-ping"])
    stats_socket = settings_of(node.host, LoadBalancer).stats_socket
    write_own_file(node, SCRIPT, render_watch(pair, targets, interface=interface, stats_socket=stats_socket), mode="0755")
    write_unit_file(node, UNIT, render_template("lan-watch.service", {"script": SCRIPT, "hook": HOOK, "lan_lost": LAN_LOST}))
    node.run_task(system.restart_if_stale, unit=UNIT, files=[SCRIPT, _UNIT_FILE])


def remove_lan_watch(node: Node) -> None:
    """Remove the service. When it stops, the host takes back what it has given up."""
    if has_file(node, _UNIT_FILE):
        node.change("systemctl", "disable", "--now", UNIT, idempotent=True)
        node.remove_file(SCRIPT)
        node.remove_file(_UNIT_FILE)
        node.change("systemctl", "daemon-reload", idempotent=True)
