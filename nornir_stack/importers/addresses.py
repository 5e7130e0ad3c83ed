"""Make an inventory from the addresses of plain hosts."""

import re
from typing import Any

from nornir_stack.errors import UsageError
from nornir_stack.inventory.roles import EVERYONE
from nornir_stack.inventory.writer import InventoryData, to_host_names
from nornir_stack.value_parsers import parse_host, parse_port

_HOST = re.compile(
    r"(?:(?P<name>[A-Za-z0-9][\w.-]*)=)?(?:(?P<user>\w[\w.-]*)@)?(?P<address>[A-Za-z0-9][\w.-]*|\[[0-9A-Fa-f:.]+\])(?::(?P<port>\d+))?",
    re.ASCII,
)
_GROUPS = "Hosts that share a group restart one after the other. Add your groups to groups.yaml, and name them in hosts.yaml."


def read_addresses(text: str) -> InventoryData:
    """Parse a list such as `web1,shop=admin@192.0.2.7:2222`. No host is asked.

    Raises:
        UsageError: An entry has another form, or two have the same name.
    """
    hosts: dict[str, dict[str, Any]] = {}
    for word in map(str.strip, text.split(",")):
        entry = _HOST.fullmatch(word)
        if entry is None:
            raise UsageError(f"--hosts: {word!r} is not [NAME=][USER@]ADDRESS[:PORT]. An IPv6 address needs brackets.")
        try:
            address = parse_host(entry["address"].strip("[]"))
            port = parse_port(entry["port"]) if entry["port"] else None
        except ValueError as error:
            raise UsageError(f"--hosts: {word!r}: {error}") from None
        (name,) = to_host_names([entry["name"] or address]).values()
        if name in {"", EVERYONE}:
            raise UsageError(f"--hosts: a host cannot be called '{name}'. Give it another name: NAME={address}")
        if name.lower() in map(str.lower, hosts):
            raise UsageError(f"--hosts: two hosts would be called '{name}'. Give one another name: NAME={word}")
        hosts[name] = {"hostname": address}
        if entry["user"]:
            hosts[name]["username"] = entry["user"]
        if port:
            hosts[name]["port"] = port
    return InventoryData(origin="a list of addresses", hosts=hosts, groups={}, notes=(_GROUPS,))
