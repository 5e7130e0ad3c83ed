"""Encrypt the tunnels of the instances between machines, with WireGuard.

OVN's own IPsec would not serve Neutron's agents, and would need a smaller MTU in each network that exists.
"""

import hashlib
from base64 import b64encode
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Run, Secret, Survey, bind, hosts, read_script, read_text, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.neutron.agents import has_kernel_datapath
from nornir_stack.tasks.openstack.services.neutron import TUNNEL_PORTS, WIREGUARD_PORT
from nornir_stack.tasks.openstack.topology import COMPUTE, NETWORK, address_of, cloud_password, controller_settings
from nornir_stack.tasks.system.door import write_unit_file
from nornir_stack.tasks.vm.door import machine_of
from nornir_stack.text import url_host

TUNNELS_UNIT = "nornir-stack-tunnels.service"
_NODES = NETWORK | COMPUTE
_DEVICE = "ns-tunnels"
_TABLE = 6181  # of the routes. The way back of a conversion empties it
_KEYS = f"/etc/wireguard/{_DEVICE}.conf"
_ROUTED_PEERS = "/etc/nornir-stack/tunnel-peers"
_PROGRAM = "/usr/local/sbin/route-tunnels"
_HEADER = "# Written by nornir_stack (openstack.deploy).\n"
_UNIT = """\
[Unit]
Description=Encrypt the tunnels of the instances
DefaultDependencies=no
After=local-fs.target
Before=network-pre.target
Wants=network-pre.target

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutStartSec=120
ExecStart={command}
ExecReload={command}
ExecStop=-/usr/sbin/ip link delete {device}

[Install]
WantedBy=sysinit.target
"""
# WireGuard renews a session every two minutes, and ends it after three.
_CONNECTED = """wg show "$1" latest-handshakes | while read -r key time; do
    [ $(($(date +%s) - time)) -gt 180 ] || echo "$key"
done"""
_CONNECT_SECONDS = 45.0


@dataclass(frozen=True)
class TunnelEnd:
    """A network or compute node.

    Attributes:
        can_encrypt: Open vSwitch uses the kernel. In userspace it sends its tunnels past all routes of the host.
        routed: The addresses to which its tunnels are encrypted.
    """

    can_encrypt: bool
    routed: tuple[str, ...]


def encrypt_tunnels(run: Run, *, lost: Collection[str] = ()) -> None:
    """Encrypt the tunnels that leave a machine. Hosts that are `lost` or left out keep their old peers."""
    inventory = run.inventory
    nodes = _NODES.resolve(inventory)
    if len({machine_of(inventory, name) for name in nodes}) <= 1:
        return
    ends = run.read(read_tunnel_end, _NODES - hosts(*lost), name="tunnels")
    run.refuse(ends.unreachable_problems())
    left_out = run.left_out(_NODES)
    present = [name for name, end in ends.items() if end.can_encrypt and name not in left_out]
    if not present:
        return
    # A host that is lost or left out may lack WireGuard, and then its instances would be cut off.
    routed = {address for end in ends.values() for address in end.routed}
    routed |= {address_of(inventory.hosts[name]) for name, end in ends.items() if end.routed}
    absent = [name for name in nodes if name in {*lost, *left_out} and address_of(inventory.hosts[name]) in routed]
    connected = Check(
        list_connected_peers,
        partial(unconnected_peer_problems, peers={name: _peers_of(inventory, name, present) for name in present}),
        hosts(*present),
        timeout=_CONNECT_SECONDS,
    )
    # New keys cut a host off until its peers have theirs, so the slow step comes first.
    run.stage("WireGuard", [bind(system.packages, present=("wireguard-tools",))], hosts(*present))
    run.stage("connect tunnels", [connect_peers], hosts(*present), after=connected)
    run.stage("encrypt tunnels", [bind(route_tunnels, nodes=sorted([*present, *absent]))], hosts(*present))


def _peers_of(inventory: Inventory, name: str, nodes: Sequence[str]) -> list[str]:
    return [other for other in nodes if machine_of(inventory, other) != machine_of(inventory, name)]


def read_tunnel_end(task: Task) -> Result[TunnelEnd]:
    """Show whether this host can encrypt its tunnels, and which ones it does."""
    node = Node(task)
    return node.result(TunnelEnd(has_kernel_datapath(node), tuple(read_text(node, _ROUTED_PEERS).split())))


def connect_peers(task: Task) -> None:
    """Give this host its WireGuard device. The tunnels to a new peer do not use it yet."""
    node = Node(task)
    port = TUNNEL_PORTS[controller_settings(node.inventory).network_driver]
    family = ip_address(address_of(task.host)).version
    command = f"{_PROGRAM} {_DEVICE} {_TABLE} -{family} {port} {_ROUTED_PEERS}"
    write_own_file(node, _KEYS, _format_keys(node.inventory, node.name), mode="0600")
    write_own_file(node, _PROGRAM, f"#!/bin/sh\n{_HEADER}{read_script('route_tunnels.sh')}", mode="0755")
    write_unit_file(node, TUNNELS_UNIT, _HEADER + _UNIT.format(command=command, device=_DEVICE))
    node.run_task(system.restart_if_stale, unit=TUNNELS_UNIT, files=[_KEYS, _PROGRAM], reload=True)


def route_tunnels(task: Task, *, nodes: Sequence[str]) -> None:
    """Send the tunnels to those of the nodes that are on other machines through WireGuard."""
    node = Node(task)
    peers = _peers_of(node.inventory, node.name, nodes)
    node.make_directory("/etc/nornir-stack", ignore_pending=True)
    write_own_file(node, _ROUTED_PEERS, "".join(f"{address_of(node.inventory.hosts[peer])}\n" for peer in peers))
    node.run_task(system.restart_if_stale, unit=TUNNELS_UNIT, files=[_ROUTED_PEERS], reload=True)


def list_connected_peers(task: Task) -> Result[tuple[str, ...]]:
    """List the nodes with which this host has a session of WireGuard."""
    node = Node(task)
    keys = node.read(sh(_CONNECTED, _DEVICE, label="read the sessions of WireGuard")).lines
    nodes = _NODES.resolve(node.inventory)
    return node.result(tuple(name for name in nodes if _public_key(node.inventory, name) in keys))


def unconnected_peer_problems(survey: Survey[tuple[str, ...]], *, peers: Mapping[str, Sequence[str]]) -> list[str]:
    """Return a problem for each host that lacks a session with one of its `peers`."""
    problems = survey.missing_problems()
    for host, connected in survey.items():
        if missing := [peer for peer in peers[host] if peer not in connected]:
            problems.append(
                f"{host}: WireGuard gets no answer from {', '.join(missing)}."
                f" Open UDP port {WIREGUARD_PORT} between them in external firewalls, and run the command again."
            )
    return problems


def _format_keys(inventory: Inventory, name: str) -> Secret:
    private_key = b64encode(_derive_key(inventory, name).private_bytes_raw()).decode()
    lines = ["[Interface]", f"PrivateKey = {private_key}", f"ListenPort = {WIREGUARD_PORT}"]
    for peer in _peers_of(inventory, name, _NODES.resolve(inventory)):
        address = address_of(inventory.hosts[peer])
        lines += ["[Peer]", f"PublicKey = {_public_key(inventory, peer)}", f"AllowedIPs = {address}"]
        lines.append(f"Endpoint = {url_host(address)}:{WIREGUARD_PORT}")
        lines.append("PersistentKeepalive = 25")  # so there is a session before the first packet
    return Secret(literal=_HEADER + "\n".join(lines) + "\n")


def _derive_key(inventory: Inventory, name: str) -> X25519PrivateKey:
    password = cloud_password(inventory, f"tunnels of {name}")
    return X25519PrivateKey.from_private_bytes(hashlib.sha256(password.reveal().encode()).digest())


def _public_key(inventory: Inventory, name: str) -> str:
    return b64encode(_derive_key(inventory, name).public_key().public_bytes_raw()).decode()
