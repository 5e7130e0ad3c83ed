"""The health endpoint: load balancers ask each member on a port whether it can have clients. A flag drains the member."""

from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from shlex import quote

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, observe, parses_arguments, probe_http, settings_of, sh
from nornir_stack.inventory import addresses_of, networks_of
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.member.client_access import FULL_DISK_BYTES, blocks_clients
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.loadbalancer.door import health_check_ports, load_balancers
from nornir_stack.tasks.system.door import UNIT_FOLDER, is_stale, render_own_file
from nornir_stack.text import format_endpoint

SCRIPT = "/usr/local/sbin/galera-health"
SOCKET = "galera-health.socket"
DRAIN_FLAG = "/run/galera-health.drained"
DRAIN_AT_BOOT = "/etc/tmpfiles.d/galera-health-drained.conf"  # systemd reads it before it opens the endpoint's socket
_TCP_RETRIES = 6  # 0.2 seconds, doubled six times (tcp(7), tcp_retries2)
_OK = 200
_LISTENERS = 'for port; do ss -Hltnp "sport = :$port"; done'
_TEMPLATES = Path(__file__).with_name("templates")


@dataclass(frozen=True)
class HealthAnswer:
    """The answer of a health endpoint: an HTTP status and a message. The status 0 means no answer."""

    status: int
    message: str

    @property
    def is_ok(self) -> bool:
        """Whether the member can have clients."""
        return self.status == _OK


def health_endpoint(task: Task) -> Result[tuple[int, ...]] | Result[None]:
    """Let load balancers ask this member for its health. Return the ports.

    A systemd socket starts a shell script for each request, so no extra service runs. The script asks the server by its Unix
    socket: MariaDB as the system user `mysql`, which needs no password, and Percona as root. It needs nothing in the database,
    and answers 503 while the server is down.

    Raises:
        RefusedError: Another program listens on the port, such as a health check by xinetd (`clustercheck`).
    """
    node = Node(task)
    ports = health_check_ports(task.host, task.nornir.inventory)
    if not ports:
        return node.skipped("no load balancer has this host as a backend")
    galera = settings_of(task.host, Galera)
    listeners = sh(_LISTENERS, *map(str, ports), label="list the programs on the health ports")
    # ss names systemd for our socket and for those of others.
    is_ours = system.service_status(task, unit=SOCKET).value.running
    if not is_ours and (others := other_listeners(observe(node, listeners).lines, galera.address)):
        raise RefusedError(
            f"{node.name}: {', '.join(others)}. Stop that program, or set a different check_port for the listeners of the load balancer."
        )
    values = {
        "client": galera.vendor.client,
        "user": galera.vendor.health_user,
        "sockets": " ".join(map(quote, MySqlClient.sockets(task.host))),
        "drain_flag": DRAIN_FLAG,
        "blocks_clients": blocks_clients(galera.server_options),
        "datadir": quote(galera.datadir),
        "full_disk": FULL_DISK_BYTES,
        "script": SCRIPT,
        "listens": [format_endpoint(galera.address, port) for port in ports],
        "clients": " ".join(known_clients(task.host, task.nornir.inventory)),
    }
    node.write_file(SCRIPT, render_own_file(_TEMPLATES / "galera-health.j2", values), mode="0755")
    service_changed = node.write_file(
        f"{UNIT_FOLDER}/galera-health@.service", render_own_file(_TEMPLATES / "galera-health@.service.j2", values)
    )
    socket_changed = node.write_file(f"{UNIT_FOLDER}/{SOCKET}", render_own_file(_TEMPLATES / f"{SOCKET}.j2", values))
    socket_changed = socket_changed or is_stale(node, SOCKET, [f"{UNIT_FOLDER}/{SOCKET}"], ignore_pending=True)
    if service_changed or socket_changed:
        node.change("systemctl", "daemon-reload", idempotent=True)
    if socket_changed:
        node.change("systemctl", "try-restart", SOCKET, idempotent=True)
    node.run_task(system.service, unit=SOCKET, state="started", enabled=True)
    return node.result(ports)


def known_clients(host: Host, inventory: Inventory) -> list[str]:
    """Return the addresses from which the health endpoint is asked: those of the load balancers, and the member's own.

    A load balancer asks from its address in the member's network. If the inventory does not have that address, return []: then the
    endpoint answers everybody.
    """
    galera = settings_of(host, Galera)
    network = networks_of(inventory.defaults).get(galera.network)
    if network is None or galera.address not in network.cidr:
        return []
    found = [str(galera.address)]
    for name, balancer in load_balancers(inventory).items():
        near = sorted(str(address) for address in addresses_of(inventory.hosts[name]) if address in network.cidr)
        if not near:
            return []
        found += [*near, str(balancer.virtual_address)]
    return found


def other_listeners(lines: Sequence[str], address: IPv4Address | IPv6Address) -> list[str]:
    """Return a sentence for each program that has a health port of this address. The lines are from `ss -Hltnp`."""
    found = []
    for words in map(str.split, lines):
        host, _, port = words[3].rpartition(":")
        if host.partition("%")[0].strip("[]") in {"*", "0.0.0.0", "::", str(address)}:  # noqa: S104  compared, not bound
            program = words[-1].partition('(("')[2].partition('"')[0] or "another program"
            found.append(f"{program} already listens on port {port}")
    return found


@parses_arguments
def check_health(task: Task, *, donors: bool = False) -> Result[HealthAnswer]:
    """Ask this member's health endpoint, as a load balancer does.

    Args:
        donors: Ask as a listener that also sends clients to donors.
    """
    node = Node(task)
    ports = health_check_ports(task.host, task.nornir.inventory) or (9200,)
    address = str(settings_of(task.host, Galera).address)
    path = "/donor-ok" if donors else "/"
    answer = node.gate.read(f"ask {address}:{ports[0]}{path}", lambda: probe_http(node, (address, ports[0]), path))
    return node.result(HealthAnswer(answer.status, answer.reason))


@parses_arguments
def drain(task: Task, *, drained: bool) -> Result[bool]:
    """Drain a member, or return it to service.

    Args:
        drained: True makes the health endpoint answer 503, even after a reboot.
    """
    node = Node(task)
    if drained:
        node.write_file(DRAIN_FLAG, "")
        node.write_file(DRAIN_AT_BOOT, f"# Written by nornir_stack (galera.drain).\nf {DRAIN_FLAG} 0644 root root -\n")
    else:
        node.remove_file(DRAIN_AT_BOOT)
        node.remove_file(DRAIN_FLAG)
    return node.result(drained)


def open_ports_for_load_balancers(task: Task) -> Result[None]:
    """Open the firewall for load balancers: the port of the database and those of the health endpoint."""
    node = Node(task)
    inventory = task.nornir.inventory
    found = {name: (inventory.hosts[name].hostname, one.address) for name, one in load_balancers(inventory).items()}
    balancers = list(dict.fromkeys(str(address) for both in found.values() for address in both if address))
    ports = ["3306/tcp", *(f"{port}/tcp" for port in health_check_ports(task.host, inventory))]
    opened = system.firewall(task, purpose="balancers", ports=ports, sources=balancers)
    return node.skipped(opened.skipped) if opened.skipped else node.result()


def set_tcp_retries(task: Task) -> Result[None]:
    """Let the kernel close connections to a failed load balancer after 25 seconds. The default is 15 minutes.

    Until then a session keeps its locks, and clients of the other load balancer wait for them. This is for load balancers that fail
    during an answer. Keepalives of the server detect the others. Skip this if no load balancers share a virtual IP.
    """
    node = Node(task)
    if not any(balancer.keepalived for balancer in load_balancers(task.nornir.inventory).values()):
        return node.skipped("no load balancers share a virtual IP")
    system.sysctl(task, values={"net.ipv4.tcp_retries2": _TCP_RETRIES}, label="balancers")
    return node.result()
