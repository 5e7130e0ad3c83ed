"""The name of a host, and the names in its /etc/hosts."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, continues_dry_run, parses_arguments, settings_of
from nornir_stack.inventory import declared_names
from nornir_stack.tasks.system.facts import facts
from nornir_stack.tasks.system.settings import System
from nornir_stack.text import format_diff, short_name
from nornir_stack.value_parsers import as_address, is_host_name

BEGIN = "# BEGIN nornir-stack: names of the inventory"
END = "# END nornir-stack"
# cloud-init with `manage_etc_hosts: true` writes /etc/hosts at each boot. The comment in the file names the template for it.
_TEMPLATE = re.compile(r"^#.*(/etc/cloud/templates/hosts\.\w+\.tmpl)", re.MULTILINE)
_OWN_NAMES = ("{{fqdn}}", "{{hostname}}")
_MAX_LENGTH = 64  # HOST_NAME_MAX, gethostname(2)


@continues_dry_run
def hostname(task: Task, *, to: str) -> Result[str]:
    """Change the name of a host, also in its own line of /etc/hosts (127.0.1.1) and of cloud-init's template for that file.

    Args:
        to: The new name, with or without a domain.
    """
    if not is_host_name(to):
        raise UsageError(f"to: {to!r} is not a host name")
    if len(to) > _MAX_LENGTH:
        raise UsageError(
            f"to: the name has {len(to)} characters, and Linux allows {_MAX_LENGTH}. Use the name without its domain."
        )
    node = Node(task)
    old = node.read("uname", "-n").text
    node.write_file("/etc/hostname", f"{to}\n")
    for path in ("/etc/hosts", *_templates(node, node.read_file("/etc/hosts") or "")):
        node.edit_lines(path, lambda lines: with_hostname(lines, old, to))
    if old != to:
        node.change("hostname", to, diff=format_diff("hostname", [old], [to]), idempotent=True)
    return node.result(to)


@parses_arguments
def hosts_file(task: Task, *, entries: Mapping[str, Sequence[str]] | None = None) -> Result[Mapping[str, tuple[str, ...]]]:
    """Add the hosts of the inventory to /etc/hosts, in a block of their own.

    Other lines stay. Only a loopback address (Debian's 127.0.1.1) loses these names, because a cluster member must not find
    itself there. If cloud-init writes the file at each boot, its template changes too. Raises RefusedError if another line gives
    one of the names a different address. The host's own name may have any address of the host, as Debian's installer writes it.

    Args:
        entries: Address to names. By default all hosts of the inventory, its virtual IPs that have a name, and `system: extra_hosts`.
    """
    node = Node(task)
    hosts = task.nornir.inventory.hosts.values()
    extra_hosts = {str(address): list(names) for address, names in settings_of(task.host, System).extra_hosts.items()}
    for name, address in declared_names(task.nornir.inventory).items():
        extra_hosts.setdefault(address, []).append(name)
    desired = check_entries(entries) if entries is not None else inventory_entries(hosts, extra_hosts)
    old: list[str] = []

    def is_own(address: str) -> bool:
        interfaces = facts(task).value.addresses.values()
        return any(cidr.partition("/")[0] == address for cidrs in interfaces for cidr in cidrs)

    def edit(lines: list[str]) -> list[str]:
        old.extend(lines)
        return with_entries(lines, desired, node.name, is_own)

    node.edit_lines("/etc/hosts", edit)
    templates = _templates(node, "\n".join(old))
    own = node.read("uname", "-n").text if templates else ""
    for template in templates:
        node.edit_lines(template, lambda lines: with_entries(without_own_name(lines, own, desired), desired, node.name, is_own))
    return node.result(desired)


def _templates(node: Node, hosts: str) -> list[str]:
    """Return the template from which cloud-init writes /etc/hosts at each boot, if the text of that file names one."""
    found = _TEMPLATE.search(hosts)
    return [found[1]] if found and node.file_state(found[1]) else []


def inventory_entries(
    hosts: Iterable[Host], extra_hosts: Mapping[Any, Sequence[str]] | None = None
) -> dict[str, tuple[str, ...]]:
    """Map the address of each host to its names. A host without an address, or with a loopback address, is left out."""
    found: dict[str, list[str]] = {}
    for host in hosts:
        address = as_address(host.hostname)
        if address and not address.is_loopback and is_host_name(host.name):  # a host can have an address as its name
            found.setdefault(str(address), []).append(host.name)
    for key, names in (extra_hosts or {}).items():
        found.setdefault(str(key), []).extend(names)
    return check_entries(found)


def check_entries(entries: Mapping[str, Sequence[str]]) -> dict[str, tuple[str, ...]]:
    """Normalize entries. Raises UsageError for an invalid address or name, and for a name with two addresses."""
    found: dict[str, tuple[str, ...]] = {}
    addresses: dict[tuple[str, int], str] = {}
    for text, names in entries.items():
        address = as_address(text)
        if address is None:
            raise UsageError(f"/etc/hosts: {text!r} is not an IP address")
        for name in names:
            if not is_host_name(name):
                raise UsageError(f"/etc/hosts: {name!r} is not a host name")
            other = addresses.setdefault((name, address.version), str(address))
            if other != str(address):
                raise UsageError(f"/etc/hosts: {name} has two addresses, {other} and {address}. Remove one of them.")
        if names:
            found[str(address)] = tuple(dict.fromkeys(names))
    return found


def with_entries(
    lines: Sequence[str], entries: Mapping[str, Sequence[str]], host: str = "", is_own: Callable[[str], bool] = lambda _: False
) -> list[str]:
    """Return the lines of /etc/hosts with our block, in its old place or at the end. `is_own` tells whether the host has an address."""
    before, after = _split_at_block(list(lines))
    addresses = {name: address for address, names in entries.items() for name in names}
    for line in (*before, *after):
        _require_same_addresses(line, addresses, host, is_own)
    kept = [[new for line in part if (new := _without_names(line, addresses)) is not None] for part in (before, after)]
    block = [BEGIN, *(f"{address} {' '.join(names)}" for address, names in entries.items()), END] if entries else []
    return [*kept[0], *block, *kept[1]]


def without_own_name(template: Sequence[str], own: str, entries: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the lines of cloud-init's template without the short name of the host, if `entries` have this name."""
    if not any(own in names for names in entries.values()):
        return list(template)
    result = []
    for line in template:
        address, *names = line.split() or [""]
        if tuple(names) == _OWN_NAMES:  # without a domain, both are the short name
            result += ["{% if fqdn != hostname %}", f"{address} {{{{fqdn}}}}", "{% endif %}"]
        else:
            result.append(line)
    return result


def with_hostname(lines: Sequence[str], old: str, name: str) -> list[str]:
    """Return the lines of /etc/hosts with the new name in the line of 127.0.1.1. A name with a domain adds the short name."""
    new = {name: None, short_name(name): None}
    own = {old, short_name(old), *new, *_OWN_NAMES}
    result = []
    for line in lines:
        address, *names = line.partition("#")[0].split() or [""]
        if address == "127.0.1.1" and own & set(names):
            renamed = [*new, *(word for word in names if word not in own)]
            result.append(line if renamed == names else f"127.0.1.1\t{' '.join(renamed)}")
        else:
            result.append(line)
    return result


def _split_at_block(lines: list[str]) -> tuple[list[str], list[str]]:
    """Return the lines before and after our block. A block without its end mark ends at the next empty line."""
    if BEGIN not in lines:
        return lines, []
    start = lines.index(BEGIN)
    rest = lines[start + 1 :]
    end = rest.index(END) + 1 if END in rest else next((i for i, line in enumerate(rest) if not line.strip()), len(rest))
    return lines[:start], rest[end:]


def _require_same_addresses(line: str, addresses: Mapping[str, str], host: str, is_own: Callable[[str], bool]) -> None:
    """Raise RefusedError if a line of others leads one of our names to another host."""
    address, *names = line.partition("#")[0].split() or [""]
    for name in names:
        if name not in addresses:
            continue
        declared = addresses[name]
        is_other_version = (":" in address) != (":" in declared)
        if declared == address or is_other_version or _is_loopback(address):
            return
        if not (name == host and is_own(address)):
            raise RefusedError(
                f"{host}: /etc/hosts has `{line.strip()}`, but the address of {name} is {declared}. Correct or remove that line."
            )


def _is_loopback(address: str) -> bool:
    return address.startswith("127.") or address == "::1"


def _without_names(line: str, addresses: Mapping[str, str]) -> str | None:
    """Return a line of others without our names, or None if no name is left. Only a loopback address loses names."""
    address, *names = line.partition("#")[0].split() or [""]
    ours = [name for name in names if name in addresses]
    if not ours or address == addresses[ours[0]] or not _is_loopback(address):
        return line
    rest = [name for name in names if name not in addresses]
    return f"{address}\t{' '.join(rest)}" if rest else None
