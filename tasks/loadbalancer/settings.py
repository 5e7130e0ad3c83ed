"""Settings of load balancers: the key `loadbalancer` of hosts with the role `loadbalancer`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from nornir.core.inventory import Host, Inventory
from pydantic import Field, Strict

from nornir_stack import Secret, role, settings_of
from nornir_stack.inventory import read_networks
from nornir_stack.settings import (
    Address,
    AddressClaim,
    Device,
    Port,
    SettingsProblem,
    Text,
    address_from_hostname,
    matching,
)
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import HOST_NAME

LOADBALANCER = role("loadbalancer")
ListenerName = Annotated[str, matching(r"[A-Za-z0-9_-]+", "a listener's name: letters, digits, _ and -")]
Weight = Annotated[int, Strict(), Field(ge=0, le=256)]
# HAProxy accepts 97 bytes. In an address of socat, which asks the socket, `:` separates parameters.
SocketPath = Annotated[
    str, matching(r"/[\w./+@~-]{1,96}", "the absolute path of a socket (up to 97 letters, digits and _ . / + @ ~ -)")
]
DnsName = Annotated[str, matching(HOST_NAME, "a DNS name, such as cloud.example.net")]
RouterId = Annotated[int, Strict(), Field(ge=1, le=255)]
METRICS_PORT = 8405  # the port in the examples of HAProxy's manual
PEER_PORT = 8406  # load balancers with a common virtual IP ask each other here
FAILOVER_SECONDS = 20.0  # until keepalived takes a free address after its start: four seconds, with reserve
# HAProxy takes a backend out after `fall` failed checks, and back in after `rise` good ones.
# tasks/galera/member/time_limits.py has the times that follow from these.
BACKEND_CHECK = "inter 2s fastinter 500ms downinter 1s fall 2 rise 2"
# keepalived gives up the virtual IP after `fall` failed checks of its HAProxy. The times are seconds.
KEEPALIVED_CHECK = {"interval": 1, "timeout": 2, "fall": 2, "rise": 2}
# A load balancer pings the LAN after each `pause`, and acts after `rounds` equal results. Its peers trust a result for `max_age`.
LAN_CHECK = {"pause": 2, "rounds": 3, "max_age": 10}
MAX_CONNECTIONS = 4096
CONNECT_TIMEOUT = "5s"
IDLE_TIMEOUT = "8h"  # the database server itself closes idle connections after 8 hours (wait_timeout)


@dataclass(frozen=True, kw_only=True)
class Listener:
    """A port of the virtual IP and its backends.

    Attributes:
        mode: `balanced` distributes connections over all backends. `single-writer` sends all connections to one backend,
            and moves them to the first one that is up only if that backend fails.
        weights: Weight by host. The default weight is 1, and 0 excludes a backend.
        allow_donors: True keeps a Galera member in service while it sends an SST. The only member always stays.
    """

    port: Port
    mode: Literal["balanced", "single-writer"] = "balanced"
    balance: Literal["roundrobin", "leastconn"] = "roundrobin"
    backend_role: Text = "db"
    weights: Mapping[Text, Weight] = field(default_factory=dict)
    allow_donors: bool = False
    check_port: Port = 9200


@dataclass(frozen=True, kw_only=True)
class Keepalived:
    """Settings of load balancers that share a virtual IP by VRRP (RFC 3768). They use unicast.

    Attributes:
        virtual_router_id: The number of this group. It must be unique in the network.
        secret: 4 to 8 letters and digits, equal on all load balancers of the group. VRRP sends it in clear text, so it prevents
            mistakes, not attacks.
        preempt: True returns the virtual IP to the first declared load balancer when that is up again. This interrupts
            clients a second time.
    """

    virtual_router_id: RouterId
    secret: Secret
    preempt: bool = False


@dataclass(frozen=True, kw_only=True)
class PublicAddress:
    """A second virtual IP, at which the users of a cloud reach HTTPS.

    Attributes:
        name: Its DNS name, in the public URLs and in the certificate.
        interface: The NIC towards the users, if the host has no address in their network. It needs `gateway`.
        gateway: The router on that NIC. Only answers from the virtual IP go there.
    """

    address: Address
    name: DnsName
    interface: Device | None = None
    gateway: Address | None = None

    def __post_init__(self) -> None:
        if (self.interface is None) != (self.gateway is None):
            raise ValueError("interface and gateway: set both, or none")
        if any(address and address.version != 4 for address in (self.address, self.gateway)):  # noqa: PLR2004  IP version 4
            raise ValueError("address and gateway must be IPv4 addresses")


@dataclass(frozen=True, kw_only=True)
class LoadBalancer:
    """A load balancer: one virtual IP in a declared network, and its listeners by name.

    Attributes:
        name: A DNS name of the virtual IP. All hosts get it in /etc/hosts.
        public: On the controller of a cloud, this puts all services behind the two virtual IPs.
        address: The load balancer's own address in the network. The default is its hostname. Only keepalived needs it.
        keepalived: Set this if several load balancers share the virtual IP.
    """

    key: ClassVar[str] = "loadbalancer"

    virtual_address: Address
    name: DnsName | None = None
    public: PublicAddress | None = None
    network: Text = "data"
    address: Address | None = None
    keepalived: Keepalived | None = None
    listeners: Mapping[ListenerName, Listener]
    stats_socket: SocketPath = "/run/haproxy/admin.sock"

    def __post_init__(self) -> None:
        if not self.listeners:
            raise ValueError("listeners is empty: declare at least one")
        if self.public and self.name in {None, self.public.name}:
            raise ValueError("name: with 'public', the internal virtual IP needs a name too, and another one")
        taken: dict[int, str] = {}
        for name, listener in self.listeners.items():
            if listener.port in taken:
                raise ValueError(f"listeners {taken[listener.port]} and {name} both have port {listener.port}")
            taken[listener.port] = name

    from_host = staticmethod(address_from_hostname)

    def addresses(self) -> Iterator[AddressClaim]:
        yield AddressClaim("virtual_address", self.virtual_address, self.network, shared=True)
        if self.keepalived and self.address:
            yield AddressClaim("address", self.address, self.network)
        if self.public:
            yield AddressClaim("public.address", self.public.address, shared=True)

    def names(self) -> dict[str, str]:
        """Map the names of the virtual IPs to their addresses."""
        names = {self.name: str(self.virtual_address)} if self.name else {}
        if self.public:
            names[self.public.name] = str(self.public.address)
        return names

    @staticmethod
    def check(mine: Mapping[str, LoadBalancer], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check the backends of each listener, and that load balancers with a common virtual IP have equal settings."""
        for name, balancer in mine.items():
            yield from _backend_problems(name, balancer, inventory)
            if balancer.keepalived:
                yield from _shared_address_problems(name, balancer, inventory)
        yield from _group_problems(mine)


def load_balancers(inventory: Inventory) -> dict[str, LoadBalancer]:
    """Return the settings of all load balancers by host, in declared order."""
    return {name: settings_of(inventory.hosts[name], LoadBalancer) for name in LOADBALANCER.resolve(inventory)}


def check_ports(host: Host, inventory: Inventory) -> tuple[int, ...]:
    """Return the sorted check ports of all listeners that have this host as a backend."""
    listeners = [listener for balancer in load_balancers(inventory).values() for listener in balancer.listeners.values()]
    return tuple(sorted({one.check_port for one in listeners if host.has_parent_group(one.backend_role)}))


def backends_of(listener: Listener, inventory: Inventory) -> tuple[str, ...]:
    """List the hosts of a listener's role. The role may be misspelled: then there are none."""
    return tuple(name for name, host in inventory.hosts.items() if host.has_parent_group(listener.backend_role))


def _backend_problems(name: str, balancer: LoadBalancer, inventory: Inventory) -> Iterator[SettingsProblem]:
    for title, listener in balancer.listeners.items():
        backends = backends_of(listener, inventory)
        if not backends:
            others = set(inventory.groups) - {listener.backend_role}
            text = f"no backends: no host has the role {listener.backend_role!r}"
            yield SettingsProblem(name, f"listeners.{title}", text + did_you_mean(listener.backend_role, others))
            continue
        for unknown in [host for host in listener.weights if host not in backends]:
            text = f"no host of the role {listener.backend_role!r}{did_you_mean(unknown, backends)}"
            yield SettingsProblem(name, f"listeners.{title}.weights.{unknown}", text)


def _shared_address_problems(name: str, balancer: LoadBalancer, inventory: Inventory) -> Iterator[SettingsProblem]:
    if balancer.address is None:
        yield SettingsProblem(
            name, "address", "the hostname is not an address: set this load balancer's own address in the network"
        )
    if balancer.virtual_address.version == 6:  # noqa: PLR2004  IP version 6
        yield SettingsProblem(
            name, "virtual_address", f"{balancer.virtual_address} is IPv6, but load balancers can share only IPv4"
        )
    network = read_networks(inventory.defaults.data)[0].get(balancer.network)
    if network and any(balancer.virtual_address in pool for pool in (*network.pools, *network.floating)):
        text = f"{balancer.virtual_address} is in a pool of network {balancer.network!r}: use an address outside all pools"
        yield SettingsProblem(name, "virtual_address", text)


def _group_problems(mine: Mapping[str, LoadBalancer]) -> Iterator[SettingsProblem]:
    first: dict[object, str] = {}
    routers: dict[tuple[str, int], str] = {}
    for name, balancer in mine.items():
        other = first.setdefault(balancer.virtual_address, name)
        if other != name:
            yield from _difference_problems(name, balancer, other, mine[other])
        if balancer.keepalived and other == name:
            number = (balancer.network, balancer.keepalived.virtual_router_id)
            same = routers.setdefault(number, name)
            if same != name:
                text = f"{same} has {number[1]} too, but another virtual IP: use a different number for each virtual IP"
                yield SettingsProblem(name, "keepalived.virtual_router_id", text)
    for address, name in first.items():
        if mine[name].keepalived and sum(one.virtual_address == address for one in mine.values()) == 1:
            text = f"only {name} has the virtual IP {address}, so failover is impossible: give it to a second load balancer"
            yield SettingsProblem(name, "keepalived", text, warning=True)


def _difference_problems(name: str, one: LoadBalancer, other: str, first: LoadBalancer) -> Iterator[SettingsProblem]:
    if one.keepalived is None or first.keepalived is None:
        text = f"{other} has {one.virtual_address} too: set keepalived on both, or change one address"
        yield SettingsProblem(name, "virtual_address", text)
        return
    for setting in ("network", "keepalived"):
        if getattr(one, setting) != getattr(first, setting):
            yield SettingsProblem(
                name, setting, f"differs from {other}: load balancers with a common virtual IP need equal values"
            )
