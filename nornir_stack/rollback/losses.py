"""Find what a network change has removed although its dry run did not name it.

Addresses and routes may move to another link, as from a NIC to its bridge. What other programs create and remove is ignored:
the devices of guests with their routes, the routes of routing daemons, and virtual IPs.
"""

import re
from collections.abc import Iterable, Iterator
from collections.abc import Set as AbstractSet

from nornir_stack.rollback.snapshot import MAIN_TABLE, Address, Snapshot

_WORD = re.compile(r"[\w.:/-]*\w")
_IP_FORWARD = "/proc/sys/net/ipv4/ip_forward"
_SYSCTL_OF_LINK = re.compile(r"/proc/sys/net/ipv./conf/(?!all/|default/)([^/]+)/")


def find_losses(before: Snapshot, after: Snapshot, announcement: Iterable[str]) -> list[str]:
    """List what the host has lost.

    Args:
        before: The network before the change.
        after: The network after it.
        announcement: The lines of the dry run. What they name may be lost: an address, the network of a route, a port, the
            priority of a rule, an MTU, a sysctl or a table. A link that they name may go away or down, with all that it has.
    """
    named = set(_WORD.findall("\n".join(announcement)))
    given_up = _find_given_up_links(before, after, named)
    losses = [
        *_lost_addresses(before, after, named, given_up),
        *_lost_routes(before, after, named, given_up),
        *_lost_rules(before, after, named),
        *_lost_ports(before, after, named),
        *_lost_forwarding(before, after, named),
        *_lost_proxies(before, after, named, given_up),
        *_lost_filters(before, after, named),
    ]
    return list(dict.fromkeys(losses))


def _find_given_up_links(before: Snapshot, after: Snapshot, named: AbstractSet[str]) -> set[str]:
    """Find the links that are gone or down on purpose. The device of a guest has no address, and ends with its guest."""
    with_address = {address.link for address in before.addresses}
    gone = before.links.keys() - after.links.keys()
    down = {name for name, link in after.links.items() if not link.is_up}
    return ((gone | down) & named) | (gone - with_address)


def _lost_addresses(before: Snapshot, after: Snapshot, named: AbstractSet[str], given_up: AbstractSet[str]) -> Iterator[str]:
    for address in before.addresses:
        if address.link in given_up or _is_virtual_ip(address, before):
            continue
        heirs = [after.links[other.link] for other in after.addresses if _replaces(other, address)]
        if not heirs:
            if named.isdisjoint({str(address.value), str(address.value.ip)}):
                yield f"the address {address.value} of {address.link}"
            continue
        old_mtu, new_mtu = before.links[address.link].mtu, max(link.mtu for link in heirs)
        if new_mtu < old_mtu and named.isdisjoint({str(old_mtu), str(new_mtu)}):
            yield f"the MTU {old_mtu} of {address.link}"
        if before.links[address.link].is_up and not any(link.is_up for link in heirs):
            yield f"the link {address.link}, which is down"


def _replaces(new: Address, old: Address) -> bool:
    """Check for the same address. A new lease may have another one in the same network."""
    return new.value.network == old.value.network if old.is_dynamic else new.value == old.value


def _is_virtual_ip(address: Address, snapshot: Snapshot) -> bool:
    """Check for a single address next to a whole network, as keepalived and Pacemaker add it."""
    siblings = [other.value for other in snapshot.addresses if other.link == address.link]
    has_network = any(other.version == address.value.version and other.network.num_addresses > 1 for other in siblings)
    return has_network and address.value.network.num_addresses == 1


def _lost_routes(before: Snapshot, after: Snapshot, named: AbstractSet[str], given_up: AbstractSet[str]) -> Iterator[str]:
    for (table, target), all_hops in before.routes.items():
        hops = [hop for hop in all_hops if hop.link not in given_up]
        if not hops or _names_target(named, target):
            continue
        where = target if table == MAIN_TABLE else f"{target} in table {table}"
        gateways = [hop.gateway for hop in after.routes.get((table, target), ())]
        for hop in hops:
            if hop.gateway not in gateways and not hop.is_of_address:
                yield f"the route to {where} {hop.gateway}"
        if hops[0].gateway in gateways[1:] and gateways[0] != hops[0].gateway:
            yield f"the route to {where} {hops[0].gateway}, because the one {gateways[0]} now comes first"


def _names_target(named: AbstractSet[str], target: str) -> bool:
    """Check for a network in any form that `ip route` accepts."""
    if target == "0.0.0.0/0":
        return target in named or "default" in named
    if target == "::/0":
        return target in named or {"-6", "default"} <= named
    return target in named or re.sub(r"/(32|128)$", "", target) in named


def _lost_rules(before: Snapshot, after: Snapshot, named: AbstractSet[str]) -> Iterator[str]:
    addresses = {word.partition("/")[0] for word in named}
    remaining = [{**rule, "protocol": ""} for rule in after.rules]
    for rule in before.rules:
        is_named = str(rule["priority"]) in named or rule.get("dst") in addresses or rule.get("src") in addresses - {"all"}
        if {**rule, "protocol": ""} not in remaining and not is_named:
            yield f"the policy rule with the priority {rule['priority']}"


def _lost_ports(before: Snapshot, after: Snapshot, named: AbstractSet[str]) -> Iterator[str]:
    for name, link in before.links.items():
        if link.master and name in after.links and not after.links[name].master and name not in named:
            yield f"the port {name} of {link.master}"


def _lost_forwarding(before: Snapshot, after: Snapshot, named: AbstractSet[str]) -> Iterator[str]:
    paths = [path for path in before.forwarding if path not in after.forwarding]
    if _IP_FORWARD in paths:  # it switches all links
        paths = [path for path in paths if not re.search(r"/ipv4/.*/forwarding$", path)]
    routing_links = {address.link for address in after.addresses}
    routing_links |= {hop.link for hops in after.routes.values() for hop in hops}
    for path in paths:
        link = _SYSCTL_OF_LINK.match(path)
        if not _names(named, path) and (link is None or link[1] in routing_links):
            yield f"forwarding ({path})"


def _lost_proxies(before: Snapshot, after: Snapshot, named: AbstractSet[str], given_up: AbstractSet[str]) -> Iterator[str]:
    for address, link in before.proxied.items():
        if address not in after.proxied and address not in named and link not in given_up:
            yield f"the proxy entry for {address} on {link}"


def _lost_filters(before: Snapshot, after: Snapshot, named: AbstractSet[str]) -> Iterator[str]:
    """Find the tables that are gone. Their rules are not compared, since Docker, libvirt and fail2ban change theirs all the time."""
    words = {word.removesuffix(".service") for word in named}
    for table in before.filters:
        family, _, name = table.partition(" ")
        # firewalld empties the tables of iptables when it starts or stops.
        names = {family, "firewalld"} if family.endswith("tables") else {name}
        if table not in after.filters and words.isdisjoint({*names, "ruleset"}):
            yield f"the packet filter '{table}'"


def _names(named: AbstractSet[str], sysctl: str) -> bool:
    return sysctl in named or sysctl.removeprefix("/proc/sys/").replace("/", ".") in named
