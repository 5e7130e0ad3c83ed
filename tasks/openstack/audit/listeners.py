"""The ports at which a host listens, compared with the declared ones."""

import re
from collections.abc import Collection
from dataclasses import dataclass

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, login_parameters, sh
from nornir_stack.tasks.galera.door import BINLOG_PORT
from nornir_stack.tasks.openstack.firewall.ports import Address, host_ports, parse_address
from nornir_stack.tasks.system.door import Finding

_READ = "ss -Htulnp && echo ---- && ip -o address show scope global"
_PROGRAM = re.compile(r'users:\(\("([^"]*)"')
_SSH_PORT = 22
# UDP ports of the system: DHCP and NTP. And what Linux chooses for clients (ip_local_port_range).
_SYSTEM_UDP, _FIRST_EPHEMERAL = frozenset({67, 68, 123, 546}), 32768
_DNS_PORT = 53


@dataclass(frozen=True)
class Listener:
    """A socket. `address` is None for all addresses."""

    protocol: str
    address: Address | None
    port: int
    program: str


@dataclass(frozen=True)
class HostListeners:
    """The sockets that other hosts could reach, and all addresses of the host."""

    listeners: tuple[Listener, ...]
    addresses: tuple[Address, ...]

    def addresses_of(self, listener: Listener) -> tuple[Address, ...]:
        """Return the addresses at which a socket accepts connections."""
        return self.addresses if listener.address is None else (listener.address,)


def read_listeners(task: Task) -> Result[HostListeners]:
    """List the ports of this host that are not limited to the loopback address."""
    node = Node(task)
    return node.result(parse_listeners(node.read(sh(_READ, label="list the listening ports")).stdout))


def parse_listeners(text: str) -> HostListeners:
    """Parse the output of `ss -Htulnp`, a line of dashes, and the output of `ip -o address`."""
    sockets, _, addresses = text.partition("----\n")
    listeners = []
    for line in sockets.splitlines():
        protocol, _, _, _, local, *_ = line.split()
        host, _, port = local.rpartition(":")
        host = host.partition("%")[0].strip("[]").removeprefix("::ffff:")
        address = None if host in {"*", "0.0.0.0", "::"} else parse_address(host)  # noqa: S104  compared, not bound
        program = _PROGRAM.search(line)
        if address is None or not address.is_loopback:
            listeners.append(Listener(protocol, address, int(port), program[1] if program else "the kernel"))
    own = [parse_address(line.split()[3].partition("/")[0]) for line in addresses.splitlines()]
    return HostListeners(tuple(dict.fromkeys(listeners)), tuple(own))


def find_undeclared(inventory: Inventory, name: str, found: HostListeners, known_ports: Collection[int]) -> list[Finding]:
    """Report each socket that no role of the host declares. The library's firewall does not close such a port."""
    ports = host_ports(inventory, inventory.hosts[name])
    expected = {*known_ports, login_parameters(inventory.hosts[name], "ssh")["port"] or _SSH_PORT, BINLOG_PORT}
    problems = []
    for listener in found.listeners:
        addresses = found.addresses_of(listener)
        is_declared = all(ports.find(listener.protocol, address, listener.port) for address in addresses)
        if not is_declared and listener.port not in expected and not _belongs_to_system(listener):
            where = (
                f"{listener.program} listens at {listener.address or 'all addresses'}, but no role declares this port there."
            )
            remedy = "Stop the program, limit it to 127.0.0.1, or add the port to maintenance.known_ports."
            if listener.program == "systemd":
                remedy = "`systemctl list-sockets` names its unit. Disable that, or add the port to maintenance.known_ports."
            problems.append(Finding("warning", name, f"port {listener.port}/{listener.protocol}", f"{where} {remedy}"))
    return problems


def _belongs_to_system(listener: Listener) -> bool:
    if listener.port == _DNS_PORT and listener.program == "dnsmasq":  # of libvirt's networks
        return listener.address is not None
    return listener.protocol == "udp" and (listener.port in _SYSTEM_UDP or listener.port >= _FIRST_EPHEMERAL)
