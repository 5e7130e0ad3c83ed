"""The output of observe.sh for scripted hosts."""

import json
from typing import Any

NETWORKD, NETWORKMANAGER, IFUPDOWN = "active\n", "inactive\nactive\n", "inactive\ninactive\nactive\n"


def device(name: str, *addresses: str, kind: str = "", **more: Any) -> dict[str, Any]:
    """Return a device that is up, as `ip -json` prints its link and its addresses."""
    pairs = [address.split("/") for address in addresses]
    return {
        "ifname": name,
        "flags": ["UP", "LOWER_UP"],
        "mtu": 1500,
        "linkinfo": {"info_kind": kind},
        "addr_info": [{"local": address, "prefixlen": length} for address, length in pairs],
        **more,
    }


def observation(*devices: dict[str, Any], routes: tuple[dict[str, Any], ...] = (), **sections: str) -> str:
    """Return the state of a host with systemd-networkd and the management address 10.0.0.11."""
    empty = ["routes6", "rules", "rules6", "kernel", "tx_checksum_offload_disabled", "files", "configured_links", "dns"]
    parts = {
        **dict.fromkeys(empty, ""),
        "links": json.dumps(devices),
        "addresses": json.dumps(devices),
        "routes": json.dumps(routes),
        "sysctl": "/proc/sys/net/ipv4/ip_forward 0",
        "units": NETWORKD,
        "management_address": "10.0.0.1 50000 10.0.0.11 22",
        **sections,
    }
    return "".join(f"\x1e{title}\n{text}" for title, text in parts.items())
