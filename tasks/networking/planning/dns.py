"""The DNS servers of links: the declared ones, or those that the host has now.

Without a declaration they follow the link's address, for example from a NIC to the bridge above it, and back. Servers from
DHCP are not included. Netplan's other files keep theirs.
"""

from collections.abc import Mapping
from dataclasses import dataclass

_SERVER_KEYS = {"DNS", "dns", "dns-nameservers", "dns-nameserver"}
_SEARCH_KEYS = {"Domains", "DOMAIN", "dns-search", "dns-domain"}


@dataclass(frozen=True)
class DnsConfig:
    """DNS servers, as text (networkd's may have a port or a name), and search domains."""

    servers: tuple[str, ...] = ()
    search: tuple[str, ...] = ()


NO_DNS = DnsConfig()


def parse_dns(text: str, names: Mapping[str, str]) -> dict[str, DnsConfig]:
    """Parse lines `MANAGER LINK KEY VALUES` of observe.sh.

    Args:
        text: The lines. networkd's have the index of the link instead of its name.
        names: Index to name of each link.
    """
    found: dict[str, DnsConfig] = {}
    for line in text.splitlines():
        manager, link, key, *values = line.replace("=", " ", 1).translate(str.maketrans(";,\"'", "    ")).split() + [""] * 3
        name = names.get(link, "") if manager == "networkd" else link
        now, more = found.get(name, NO_DNS), tuple(value for value in values if value)
        if key in _SERVER_KEYS or (key.startswith("DNS") and key[3:].isdigit()):
            found[name] = DnsConfig(_join(now.servers, more), now.search)
        elif key in _SEARCH_KEYS:
            found[name] = DnsConfig(now.servers, _join(now.search, more))
    return {name: one for name, one in found.items() if name and one != NO_DNS}


def _join(one: tuple[str, ...], two: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys([*one, *two]))
