"""Parse the bridges and ports in Open vSwitch's database."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class PortState:
    """A port of an Open vSwitch bridge. A bond has two interfaces or more."""

    interfaces: tuple[str, ...]
    tag: int = 0
    trunks: tuple[int, ...] = ()
    bond_mode: str = ""
    type: str = ""
    peer: str = ""
    error: str = ""


@dataclass(frozen=True)
class BridgeState:
    """A bridge of Open vSwitch."""

    datapath: str  # `system` (the kernel's) or `netdev` (userspace)
    ports: Mapping[str, PortState]


def parse_bridges(bridges: str, ports: str, interfaces: str) -> dict[str, BridgeState]:
    """Parse three tables, as `ovs-vsctl --format=json list TABLE` prints them. Return the bridges by name.

    The port with the name of its bridge is the bridge's own device. It is not in the result.
    """
    port_rows, interface_rows = _rows(ports), _rows(interfaces)
    found = {}
    for bridge in _rows(bridges).values():
        mine = [port_rows[uuid] for uuid in _list(bridge["ports"]) if uuid in port_rows]
        states = {port["name"]: _port(port, interface_rows) for port in mine if port["name"] != bridge["name"]}
        found[bridge["name"]] = BridgeState(bridge["datapath_type"] or "system", states)
    return found


def _port(port: Mapping[str, Any], interfaces: Mapping[str, Any]) -> PortState:
    members = [interfaces[uuid] for uuid in _list(port["interfaces"]) if uuid in interfaces]
    return PortState(
        interfaces=tuple(sorted(one["name"] for one in members)),
        tag=_first(port["tag"]) or 0,
        trunks=tuple(sorted(_list(port["trunks"]))),
        bond_mode=_first(port["bond_mode"]) or "",
        type=members[0]["type"] if members else "",
        peer=members[0]["options"].get("peer", "") if members else "",
        error="; ".join(str(_first(one["error"])) for one in members if _first(one.get("error"))),
    )


def _rows(text: str) -> dict[str, dict[str, Any]]:
    """Return the rows of a table by their UUID."""
    if not text.strip():
        return {}
    table = json.loads(text)
    rows = [dict(zip(table["headings"], map(_plain, row), strict=True)) for row in table["data"]]
    return {row["_uuid"]: row for row in rows}


def _plain(value: Any) -> Any:
    """Convert OVSDB's JSON (RFC 7047, 5.1): a set becomes a list, a map becomes a dict."""
    if not isinstance(value, list):
        return value
    kind, inner = value
    if kind == "uuid":
        return inner
    if kind == "map":
        return {key: _plain(one) for key, one in inner}
    return [_plain(one) for one in inner]


def _list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _first(value: Any) -> Any:
    return next(iter(_list(value)), None)
