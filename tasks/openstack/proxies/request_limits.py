"""The limits that HAProxy sets for each client of the cloud. The requests of the services have none."""

from pathlib import Path

from nornir.core.inventory import Inventory

from nornir_stack import Node, sh, write_own_file
from nornir_stack.tasks.openstack.firewall.ports import client_networks
from nornir_stack.tasks.openstack.topology import Topology, get_topology
from nornir_stack.tasks.system.door import render_own_file

ADMIN_SOCKET = "/run/haproxy-openstack/admin.sock"
SERVICE_ADDRESSES = "/etc/haproxy/openstack-services.acl"
PAUSE_ACTION = "/etc/haproxy/openstack-pause.lua"
# A connection may hold one of Apache's threads. It has 150 or more, so one client cannot take all.
HTTPS_SHARE = 96
OBJECTS_SHARE = 32
_MOST_CONNECTIONS = 512  # of one client at one port, with those that wait
_PUBLIC_CONNECTIONS = 1024  # of all clients at one port. The services need the rest of HAProxy's connections
_TEMPLATE = Path(__file__).with_name("templates") / "pause.lua.j2"
_QUEUES = 128  # at each API. Further clients share them
_MOST_REQUESTS = 64  # of one client at the APIs, with those that wait
_PAUSE_SECONDS = 3  # as after a wrong password on Debian
_TELL_PROXY = """[ ! -S "$1" ] || echo "$2" | socat - "UNIX-CONNECT:$1\""""


def queue_values(topology: Topology) -> dict[str, object]:
    """Return the values for the template of the queues. A client gets half of the processes of an API."""
    return {
        "queues": _QUEUES,
        "share": max(1, (topology.workers or 1) // 2),
        "most_requests": _MOST_REQUESTS,
        "most_connections": _MOST_CONNECTIONS,
        "public_connections": _PUBLIC_CONNECTIONS,
        "pause": _PAUSE_SECONDS,
        "pause_action": PAUSE_ACTION,
        "from_services": f"{{ src -f {SERVICE_ADDRESSES} }}",
    }


def list_service_addresses(inventory: Inventory) -> list[str]:
    """List the addresses from which services call the APIs. A controller calls a virtual IP that it has from that address."""
    addresses = {get_topology(inventory).virtual_ips.internal_address}
    for clients in ("controller", "nodes", "storage"):
        addresses.update(str(network.network_address) for network in client_networks(inventory, clients))
    return sorted(addresses)


def replace_addresses(addresses: list[str]) -> str:
    """Return the line for HAProxy's socket that replaces the addresses of the services."""
    additions = [f"add acl {SERVICE_ADDRESSES} {address}" for address in addresses]
    return "; ".join([f"clear acl {SERVICE_ADDRESSES}", *additions])


def tell_proxy(node: Node, line: str, *, description: str) -> None:
    """Send a line to HAProxy's socket, if HAProxy runs."""
    node.change(sh(_TELL_PROXY, ADMIN_SOCKET, line), description=description, idempotent=True)


def write_queue_files(node: Node) -> None:
    """Write the files that the queues need. A running HAProxy learns new addresses without a restart, which would cut its sessions."""
    write_own_file(node, PAUSE_ACTION, render_own_file(_TEMPLATE, {}))
    addresses = list_service_addresses(node.task.nornir.inventory)
    text = "".join(f"{address}\n" for address in addresses)
    if node.read_file(SERVICE_ADDRESSES, ignore_pending=True) not in {None, text}:
        tell_proxy(node, replace_addresses(addresses), description="tell HAProxy the addresses of the services")
    write_own_file(node, SERVICE_ADDRESSES, text)
