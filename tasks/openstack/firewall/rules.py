"""The nftables rules that deny the ports of a host to all but their clients."""

from collections.abc import Iterable, Sequence

from nornir_stack.tasks.networking.door import format_nft_chain, format_nft_names, format_nft_set, format_nft_tables
from nornir_stack.tasks.openstack.firewall.ports import PUBLIC_PORTS, Address, HostPorts
from nornir_stack.tasks.openstack.services.service_definition import Port
from nornir_stack.value_parsers import IPV4, IPV6

TABLE = "nornir_stack_ports"
_FAMILIES = {IPV4: "ip", IPV6: "ip6"}
# Not a reset. A client can then tell a firewall from a service that is down.
_DENY = "reject with icmpx admin-prohibited"


def render_rules(
    host: HostPorts, *, cables: Sequence[str], private_addresses: Sequence[Address], provider_networks: Sequence[str]
) -> str:
    """Return the file for `nft -f`.

    Args:
        host: Its ports.
        cables: Devices that only carry the packets of instances and users. Linux would accept any of its addresses there.
        private_addresses: The addresses that must not answer on these devices.
        provider_networks: The networks behind these devices. The host may have further addresses in them.
    """
    # Only the first packet of a TCP connection is judged. So the rules need no connection tracking, and answers always pass.
    lines = ['iifname "lo" accept', "tcp flags & (syn | ack) != syn accept"]
    if host.public_address:
        lines.append(f"ip daddr {host.public_address} tcp dport {format_nft_set(PUBLIC_PORTS)} accept")
        lines.append(f"ip daddr {host.public_address} meta l4proto {{ tcp, udp }} {_DENY}")
    arp = []
    if cables:
        match = f"iifname {format_nft_names(cables)}"
        lines.append(f"{match} ip6 daddr fe80::/10 meta l4proto {{ tcp, udp }} drop")
        lines += [f"{match} {family} daddr {addresses} drop" for family, addresses in _by_family(private_addresses).items()]
        others = "".join(f"ip daddr != {network} " for network in provider_networks)
        lines.append(f"{match} {others}meta l4proto {{ tcp, udp }} fib daddr . iif type unicast drop")  # of another device
        if addresses := _by_family(private_addresses).get("ip"):
            arp.append(f"{match} arp operation request arp daddr ip {addresses} drop")
    for port in host.ports:
        lines += _accept(host, port)
    for port in host.ports:
        lines += _deny(host, port)
    bodies = {"inet": format_nft_chain("input", list(dict.fromkeys(lines))), "arp": format_nft_chain("input", arp)}
    return format_nft_tables(TABLE, bodies, comment="written by nornir_stack from the roles in the inventory")


def _accept(host: HostPorts, port: Port) -> list[str]:
    own = _by_family(host.addresses)
    lines = []
    for version, family in _FAMILIES.items():
        sources = [network for network in host.sources[port.clients] if network.version == version]
        # The sender of a datagram is easy to forge. So tunnels are accepted only where outsiders cannot send them.
        is_narrow = port.protocol == "udp" or not port.all_addresses
        if sources and (family in own or not is_narrow):
            target = f"{family} daddr {own[family]} " if is_narrow else ""
            lines.append(f'{target}{_match(port)} {family} saddr {format_nft_set(sources)} accept comment "{port.name}"')
    return lines


def _deny(host: HostPorts, port: Port) -> list[str]:
    if port.clients == "anyone":
        return []
    if port.all_addresses:
        return [f"{_match(port)} {_DENY}"]
    return [f"{family} daddr {addresses} {_match(port)} {_DENY}" for family, addresses in _by_family(host.addresses).items()]


def _match(port: Port) -> str:
    return f"{port.protocol} dport {port.numbers.partition('/')[0]}"


def _by_family(addresses: Iterable[Address]) -> dict[str, str]:
    found: dict[str, list[Address]] = {}
    for address in addresses:
        found.setdefault(_FAMILIES[address.version], []).append(address)
    return {family: format_nft_set(same) for family, same in found.items()}
