"""Compare libvirt XML by its meaning. Order, units and libvirt's defaults make no difference."""

from collections import Counter
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_network
from xml.etree import ElementTree as ET

# The attribute that identifies one of several elements: its own, or that of a child.
_IDENTITY: Mapping[str, tuple[str, ...]] = {
    "disk": ("target@dev",),
    "filesystem": ("target@dir",),
    "graphics": ("@type",),
    "host": ("@mac", "@ip", "@name"),
    "hostname": (".",),
    "interface": ("mac@address", "@dev"),
    "ip": ("@address",),
    "portgroup": ("@name",),
    "range": ("@start",),
    "route": ("@address",),
    "serial": ("target@port",),
}
_UNITS = {"": 1024, "b": 1, "bytes": 1, "KB": 1000, "k": 1024, "KiB": 1024, "MB": 10**6, "M": 1 << 20, "MiB": 1 << 20}
_UNITS |= {"GB": 10**9, "G": 1 << 30, "GiB": 1 << 30, "TB": 10**12, "T": 1 << 40, "TiB": 1 << 40}
_SIZES = frozenset({"memory", "currentMemory", "capacity", "allocation"})

# libvirt adds these paths if the XML does not have them (formatnetwork.html, formatdomain.html, formatstorage.html).
NETWORK_ADDED = (
    "network@connections",
    "network/uuid",
    "network/mac*",
    "network/bridge@stp",
    "network/bridge@delay",
    "network/bridge@name",
    "network/forward/nat*",
    "network/forward@dev",
    "network/forward/interface*",
    "network/ip[[]*[]]@family",
    "network",
)
POOL_ADDED = (
    "pool",
    "pool/uuid",
    "pool/capacity",
    "pool/allocation",
    "pool/available*",
    "pool/source",
    "pool/source/device*",  # of a volume group, if its devices were declared
    "pool/source/format*",
    "pool/target/permissions*",
)


def parse_xml(text: str) -> ET.Element:
    """Parse a document. Raises ParseError."""
    return ET.fromstring(text)  # noqa: S314  written by libvirt or by this package


def flatten(xml: str) -> dict[str, str]:
    """Map each path to its value, such as `network/ip[10.0.0.1]@prefix` to `24`. An empty element has the value ''."""
    root = parse_xml(xml)
    found: dict[str, str] = {}
    _walk(root, root.tag, found)
    return found


def differences(current: str, desired: str, added: Sequence[str] = ()) -> list[str]:
    """Return the differences between two documents as lines of a diff.

    Args:
        current: The XML that libvirt returned.
        desired: The XML that it should have.
        added: Patterns of paths that libvirt adds. They count only if `desired` has them.
    """
    old, new = flatten(current), flatten(desired)
    lines = []
    for path in sorted({*old, *new}):
        if old.get(path) == new.get(path) or (path not in new and any(fnmatchcase(path, each) for each in added)):
            continue
        lines += [f"-{path}{_format_value(old[path])}"] if path in old else []
        lines += [f"+{path}{_format_value(new[path])}"] if path in new else []
    return lines


def _format_value(value: str) -> str:
    return f" = {value}" if value else ""


def _walk(element: ET.Element, path: str, found: dict[str, str]) -> None:
    text = (element.text or "").strip()
    attributes = _attributes(element)
    if element.tag in _SIZES:
        text = _kib(text, attributes.pop("unit", ""))
    if text or not (attributes or len(element)):
        found[path] = _normalize("", text)
    for key, value in attributes.items():
        found[f"{path}@{key}"] = _normalize(key, value)
    used: Counter[str] = Counter()
    for child in element:
        name = _element_name(child)
        used[name] += 1
        _walk(child, f"{path}/{name}" + (f"#{used[name]}" if used[name] > 1 else ""), found)


def _element_name(element: ET.Element) -> str:
    for identity in _IDENTITY.get(element.tag, ()):
        inner, at, attribute = identity.partition("@")
        owner = element.find(inner) if inner not in {"", "."} else element
        value = None if owner is None else owner.get(attribute) if at else owner.text
        if value:
            return f"{element.tag}[{_normalize(attribute, value)}]"
    return element.tag


def _attributes(element: ET.Element) -> dict[str, str]:
    attributes = dict(element.attrib)
    if "netmask" in attributes:  # another way to write the prefix length
        attributes["prefix"] = str(ip_network(f"0.0.0.0/{attributes.pop('netmask')}").prefixlen)
    return attributes


def _normalize(key: str, value: str) -> str:
    """Write equal values in the same way."""
    value = value.strip()
    if key in {"mac", "address"} and value.count(":") == 5:  # noqa: PLR2004  a MAC address
        return value.lower()
    if ":" in value or key in {"address", "ip", "start", "end", "gateway"}:
        try:
            return str(ip_address(value))
        except ValueError:
            return value
    return value


def _kib(number: str, unit: str) -> str:
    return str(int(number) * _UNITS[unit] // 1024) if number.isdigit() and unit in _UNITS else f"{number} {unit}".strip()
