"""The parts of a host's network that are compared before and after a change."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Interface, IPv6Interface, ip_interface, ip_network
from typing import Any

MAIN_TABLE = "254"
# linux/rtnetlink.h. Routes of other protocols belong to programs that add and remove them, such as a routing daemon.
_KERNEL, _BOOT, _STATIC, _RA, _DHCP = "2", "3", "4", "9", "16"
_UNICAST, _REJECTING = "1", ("6", "7", "8", "9")
_LINES = 8  # of snapshot.sh


@dataclass(frozen=True)
class Link:
    """A network device. `master` is the bridge or bond that it is a port of."""

    is_up: bool
    mtu: int
    master: str = ""


@dataclass(frozen=True)
class Address:
    """An address of a link. A dynamic one is from DHCP or from a router advertisement."""

    link: str
    value: IPv4Interface | IPv6Interface
    is_dynamic: bool = False


@dataclass(frozen=True)
class NextHop:
    """Where a route leads. `gateway` is `via GATEWAY`, `on its link` or `that rejects`. The kernel adds a route for each address."""

    gateway: str
    link: str
    is_of_address: bool = False


@dataclass(frozen=True)
class Snapshot:
    """The network of a host.

    Attributes:
        routes: For each table and network, its next hops. The kernel uses the first.
        rules: The policy rules, each with its conditions.
        forwarding: The sysctls for forwarding and for proxy ARP that are on.
        proxied: The single addresses of others for which the host answers its neighbours, each with its link.
        filters: The tables of other programs, such as `inet filter` of nftables, or `iptables nat` if it has rules.
    """

    links: Mapping[str, Link] = field(default_factory=dict)
    addresses: Sequence[Address] = ()
    routes: Mapping[tuple[str, str], Sequence[NextHop]] = field(default_factory=dict)
    rules: Sequence[Mapping[str, Any]] = ()
    forwarding: Sequence[str] = ()
    proxied: Mapping[str, str] = field(default_factory=dict)
    filters: Sequence[str] = ()


def parse_snapshot(text: str) -> Snapshot:
    """Parse the output of snapshot.sh. The snapshot of a host without iproute2 is empty."""
    *lines, forwarding, filters = [*text.split("\n"), *[""] * _LINES][:_LINES]
    links, routes4, routes6, rules4, rules6, proxied = (list(filter(None, json.loads(line or "[]"))) for line in lines)
    return Snapshot(
        links={link["ifname"]: Link("UP" in link["flags"], link["mtu"], link.get("master", "")) for link in links},
        addresses=[address for link in links for address in _parse_addresses(link)],
        routes=_parse_routes(routes4, "0.0.0.0/0") | _parse_routes(routes6, "::/0"),
        rules=[*rules4, *rules6],
        forwarding=forwarding.split(),
        proxied={entry["dst"]: entry.get("dev", "") for entry in proxied},
        filters=filters.split(",")[:-1],
    )


def _parse_addresses(link: Mapping[str, Any]) -> Iterator[Address]:
    for item in link.get("addr_info", []):
        is_expiring = item.get("dynamic") and item.get("deprecated")
        if "local" not in item or is_expiring:
            continue
        value = ip_interface(f"{item['local']}/{item['prefixlen']}")
        if not (value.is_link_local or value.is_loopback):
            yield Address(link["ifname"], value, is_dynamic=bool(item.get("dynamic")))


def _parse_routes(items: Sequence[Mapping[str, Any]], default: str) -> dict[tuple[str, str], Sequence[NextHop]]:
    routes = defaultdict(list)
    for item in sorted(items, key=lambda item: item.get("metric", 0)):
        kind, protocol = item.get("type", _UNICAST), item.get("protocol", _BOOT)
        if kind not in {_UNICAST, *_REJECTING} or protocol not in {_KERNEL, _BOOT, _STATIC, _RA, _DHCP}:
            continue
        target = str(ip_network(default if item["dst"] == "default" else item["dst"]))
        for hop in item.get("nexthops", [item]):
            gateway = "that rejects" if kind in _REJECTING else _describe_gateway(hop)
            routes[item.get("table", MAIN_TABLE), target].append(NextHop(gateway, hop.get("dev", ""), protocol == _KERNEL))
    return dict(routes)


def _describe_gateway(hop: Mapping[str, Any]) -> str:
    gateway = hop.get("gateway") or hop.get("via", {}).get("host")
    return f"via {gateway}" if gateway else "on its link"
