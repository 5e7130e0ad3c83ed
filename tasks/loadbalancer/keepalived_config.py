"""Render keepalived.conf, and decide whether a load balancer may take the virtual IP. No host is contacted."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from nornir.core.inventory import Inventory

from nornir_stack import RefusedError, UsageError
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.loadbalancer.haproxy_config import render_template
from nornir_stack.tasks.loadbalancer.settings import KEEPALIVED_CHECK, Keepalived, LoadBalancer, PublicAddress, load_balancers
from nornir_stack.text import parse_lists

CONFIG = "/etc/keepalived/keepalived.conf"
KEEPALIVED_UNIT = "keepalived.service"
LOADED = "/run/nornir-stack-keepalived.loaded"
LAN_LOST = "/run/nornir-stack-lan-lost"
ALIVE_SCRIPT = "/usr/local/sbin/haproxy-alive"
RELEASE_SCRIPT = "/usr/local/sbin/haproxy-release-sessions"
HEADER = "# Written by nornir_stack"
PUBLIC_TABLE = 4443  # any routing table that others are unlikely to use
_SECRET = re.compile(r"[A-Za-z0-9._-]{4,8}", re.ASCII)
# VRRP has the priorities 1 to 254. With steps of 50 each later load balancer waits 0.2 seconds longer. So two that start
# together do not both take the address.
_FIRST, _STEP = 250, 50


@dataclass(frozen=True)
class VrrpPair:
    """A load balancer and the peers that share its virtual IP."""

    name: str
    own: str
    virtual: str
    peers: Mapping[str, str]
    priority: int
    vrrp: Keepalived
    public: PublicAddress | None = None
    routes: tuple[str, ...] = ()


@dataclass(frozen=True)
class VrrpProbe:
    """What a load balancer's host shows about the virtual IP.

    Attributes:
        interface: The interface with the load balancer's own address, or ''.
        has_address: Whether this host has the virtual IP.
        loaded: Checksum of the configuration that keepalived loaded last.
        neighbours: MAC address by IP address.
        routers: IP address by virtual router ID, for other virtual routers in the network.
        writable: Folders above keepalived's scripts that others than root may change.
    """

    interface: str = ""
    has_address: bool = False
    loaded: str = ""
    neighbours: Mapping[str, str] = field(default_factory=dict)
    routers: Mapping[int, str] = field(default_factory=dict)
    writable: tuple[str, ...] = ()


def find_pair(name: str, inventory: Inventory) -> VrrpPair:
    """Return a load balancer with its peers.

    Raises:
        UsageError: Their settings differ, or `address` is missing.
    """
    balancers = load_balancers(inventory)
    mine = balancers[name]
    group = {other: one for other, one in balancers.items() if one.virtual_address == mine.virtual_address}
    for problem in LoadBalancer.check(group, inventory):
        if not problem.warning:
            raise UsageError(f"{problem.host}: loadbalancer.{problem.field}: {problem.text}")
    if mine.keepalived is None:
        raise UsageError(f"{name}: loadbalancer.keepalived is not set")
    addresses = {other: str(one.address) for other, one in group.items()}
    peers = {other: address for other, address in addresses.items() if other != name}
    priority = _FIRST - list(addresses).index(name) * min(_STEP, (_FIRST - 1) // len(addresses))
    return VrrpPair(
        name=name,
        own=addresses[name],
        virtual=str(mine.virtual_address),
        peers=peers,
        priority=priority,
        vrrp=mine.keepalived,
        public=mine.public,
        routes=list_public_routes(mine.public, inventory),
    )


def list_public_routes(public: PublicAddress | None, inventory: Inventory) -> tuple[str, ...]:
    """List the routes for answers from the public virtual IP, in the words of ip-route(8).

    Neighbours get their answers directly. A router with a firewall would see only half of each connection, and drop it.
    """
    if public is None or public.gateway is None:
        return ()
    way = f"dev {public.interface} table {PUBLIC_TABLE}"
    declared = [network.cidr for network in networks_of(inventory.defaults).values()]
    neighbours = [f"{cidr} {way} scope link" for cidr in declared if public.address in cidr]
    return (*neighbours, f"0.0.0.0/0 via {public.gateway} {way} onlink")


def require_vrrp_secrets(inventory: Inventory) -> None:
    """Read the secret of each load balancer with keepalived, so that a missing or wrong one raises before the first change."""
    for name, balancer in load_balancers(inventory).items():
        if balancer.keepalived:
            _read_secret(name, balancer.keepalived)


def _read_secret(host: str, vrrp: Keepalived) -> str:
    secret = vrrp.secret.reveal()
    if not _SECRET.fullmatch(secret):
        raise UsageError(f"{host}: loadbalancer.keepalived.secret must have 4 to 8 letters, digits, dots, _ or -")
    return secret


def render_keepalived(pair: VrrpPair, interface: str, public_interface: str = "") -> str:
    """Return the text of keepalived.conf, with the secret. The public virtual IP moves together with the internal one.

    Raises:
        UsageError: VRRP would truncate or misread the secret.
    """
    values = {
        "name": pair.name,
        "alive_script": ALIVE_SCRIPT,
        "check": KEEPALIVED_CHECK,
        "release_script": RELEASE_SCRIPT,
        "interface": interface,
        "router": pair.vrrp.virtual_router_id,
        "priority": pair.priority,
        "preempt": pair.vrrp.preempt,
        "own": pair.own,
        "peers": list(pair.peers.values()),
        "secret": _read_secret(pair.name, pair.vrrp),
        "virtual": pair.virtual,
        "public": pair.public.address if pair.public else "",
        "public_interface": public_interface,
        "routes": pair.routes,
    }
    return render_template("keepalived.conf", values)


def same_vrrp_dialect(before: str | None, text: str) -> bool:
    """Return whether the peers understand a load balancer before and after this change of its configuration.

    If the text is unchanged but not loaded yet, the loaded configuration is unknown, and the answer is False.
    """
    return before is not None and before != text and _vrrp_lines(before) == _vrrp_lines(text)


def _vrrp_lines(text: str) -> list[str]:
    options = ("virtual_router_id ", "auth_type ", "auth_pass ", "advert_int ", "unicast_src_ip ")
    return [line.strip() for line in text.splitlines() if line.strip().startswith(options)]


def parse_probe(text: str) -> VrrpProbe:
    """Parse the output of keepalived.sh."""
    values = parse_lists(text)
    routers = dict(value.split(" ", 1) for value in values["router"])
    return VrrpProbe(
        interface="".join(values["interface"][:1]),
        has_address="present" in values,
        loaded="".join(values["loaded"][:1]),
        neighbours=dict(value.split(" ", 1) for value in values["neighbour"]),
        routers={int(number, 16): address for number, address in routers.items()},
        writable=tuple(values["writable"]),
    )


def check_conflicts(pair: VrrpPair, probe: VrrpProbe) -> None:
    """Raise RefusedError if another host has the virtual IP or the router ID, or if keepalived would disable its scripts."""
    if folders := " ".join(probe.writable):
        raise RefusedError(
            f"{pair.name}: keepalived would not check HAProxy, because others than root may change the folder of its scripts. Run"
            f" 'chown root:root {folders}' and 'chmod go-w {folders}'."
        )
    if not probe.interface:
        raise RefusedError(
            f"{pair.name}: no interface has the address {pair.own}. Set loadbalancer.address to this host's address in the network"
            " of the virtual IP."
        )
    peers = {probe.neighbours[address] for address in pair.peers.values() if address in probe.neighbours}
    owner = probe.neighbours.get(pair.virtual)
    if not probe.has_address and owner and owner not in peers:
        raise RefusedError(
            f"{pair.name}: another host ({owner}) already answers at {pair.virtual}. Remove the address there, or use a free one."
        )
    number = pair.vrrp.virtual_router_id
    if number in probe.routers:
        raise RefusedError(
            f"{pair.name}: {probe.routers[number]} uses the virtual router ID {number} in this network. Use a different"
            " loadbalancer.keepalived.virtual_router_id."
        )
