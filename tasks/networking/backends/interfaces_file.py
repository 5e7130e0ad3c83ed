"""Read /etc/network/interfaces and the files that it includes, and remove declared links from them (interfaces(5)).

ifupdown adds the stanzas of all files together. So a stanza of others would be added to ours. Its hooks (`pre-up`, `post-up`, …)
and other options that ours do not replace move to a file of their own, which ifupdown reads after ours.
"""

import posixpath
import re
from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase
from ipaddress import ip_address
from typing import NamedTuple

from nornir_stack import Node, read_script, sh
from nornir_stack.tasks.networking.backends.base import REJECTING, FileContent, ForeignConfig
from nornir_stack.tasks.networking.backends.interfaces_devices import DEVICE_OPTION, format_stanzas, kept_options
from nornir_stack.tasks.networking.planning.link_order import heir, is_outside
from nornir_stack.tasks.networking.planning.settings_problems import is_gateway_reachable
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.value_parsers import AnyAddress

MAIN_FILE = "/etc/network/interfaces"
OUR_FILE = "/etc/network/interfaces.d/nornir-stack"
INCLUDE = f"source {OUR_FILE}*"  # only our files: an operator may have left out the others on purpose
_KEPT_SUFFIX = "-kept"
_KEPT_TITLE = "# Hooks of links that nornir_stack configures. They run after its own. Edit them as you like.\n"
# interfaces(5): options of the methods that set addresses, and of the packages that create devices.
_REPLACED = re.compile(
    r"address|netmask|broadcast|network|gateway|pointopoint|hwaddress|mtu|metric|scope|autoconf|accept_ra|privext|dhcp|dad-.*"
    r"|preferred-lifetime|hostname|lease.*|vendor|client|media|dns-.*|bridge[-_]ports|bond[-_].*|slaves|vlan.*|ovs_.*"
)
# These stay when their link loses its addresses. So `add` fails in the next `ifup`, which then skips the later hooks.
_ADDS_AGAIN = re.compile(rf"\b(rule add|route add {REJECTING})")
_HOOK = re.compile(r"(pre-|post-)?(up|down)")
_FOR_HARDWARE = re.compile(r"\b(ethtool|mii-tool|tc|ip link)\b|/sys/class/net/")
_BEFORE_DEVICE = r"(\s|/conf/|\.conf\.)"  # an argument or a sysctl, but not the name of a file
_ADDS_ROUTE = re.compile(r"\broute (add|append|prepend)\b")
_VLAN_NAME = re.compile(r".+\.\d+")  # ifupdown itself creates such a link
_LIST_SOURCES = read_script("list_sources.sh")
_SOURCES = {"source", "source-directory", "source-dir"}
_LINK_LISTS = {"auto", "no-auto-down", "no-scripts"}
_STANZAS = {"iface", "mapping", "rename", *_LINK_LISTS, *_SOURCES}


def foreign_config(node: Node, settings: NetworkSettings, now: NetworkState) -> ForeignConfig:
    """Remove declared links from all files that ifupdown reads, and make the main file include ours. Their hooks stay."""
    found = _read_files(node)
    kept_file = OUR_FILE + _KEPT_SUFFIX
    former = found.pop(kept_file, [])
    remaining = {path: without_links(lines, settings.links) for path, lines in found.items() if path != OUR_FILE}
    kept = [line for lines in found.values() for line in hooks_of_links(lines, settings, now)]
    if OUR_FILE not in found:
        remaining[MAIN_FILE].append(INCLUDE)
    files = {
        path: FileContent("".join(f"{line}\n" for line in lines), _mode(node, path))
        for path, lines in remaining.items()
        if lines != found[path]
    }
    moved = [_with_heir(line, settings, now) for line in former]
    if kept or moved != former:
        lines = [*(moved or [_KEPT_TITLE.rstrip()]), *kept]
        files[kept_file] = FileContent("".join(f"{line}\n" for line in lines), _mode(node, kept_file))
    configured = [name for path in remaining for name in configured_links(found[path])]
    our_text = node.read_file(OUR_FILE) or ""
    theirs = _device_options([line for lines in found.values() for line in lines])
    devices = kept_options(theirs, _device_options(our_text.splitlines()), our_text, settings)
    stanzas = "".join(f"{line}\n" for line in format_stanzas(devices, settings, now, configured))
    vlans = [name for name in settings.links if _VLAN_NAME.fullmatch(name)]
    return ForeignConfig(files, configured, created_links=[*devices, *vlans], first_lines={OUR_FILE: stanzas})


def _device_options(lines: Sequence[str]) -> dict[str, dict[str, str]]:
    """Return the options of bonds, bridges and VLANs, by device. ifupdown takes _ in a name for -."""
    options: dict[str, dict[str, str]] = {}
    device = ""
    for _, words in _logical_lines(lines):
        keyword = words[0].replace("_", "-") if words else ""
        if keyword in _STANZAS or keyword.startswith("allow-"):
            device = _device(words[1:2]) if keyword == "iface" else ""
        elif device and DEVICE_OPTION.fullmatch(keyword):
            options.setdefault(device, {})[keyword] = " ".join(words[1:])
    return options


def _read_files(node: Node) -> dict[str, list[str]]:
    """Return the lines of each file that ifupdown reads, the main file first. Our file has no lines here."""
    found: dict[str, list[str]] = {}
    todo = [MAIN_FILE]
    while todo:
        found |= {path: [] if path == OUR_FILE else (node.read_file(path) or "").splitlines() for path in todo}
        patterns = [pattern for path in todo for pattern in source_patterns(found[path], path)]
        words = [word for pattern in patterns for word in (pattern.keyword, pattern.path)]
        listed = node.read(sh(_LIST_SOURCES, *words, label="list the files of interfaces(5)")).lines if words else ()
        ours = [OUR_FILE] if any(pattern.includes(OUR_FILE) for pattern in patterns) else []
        todo = [path for path in dict.fromkeys([*listed, *ours]) if path not in found]
    return found


def _mode(node: Node, path: str) -> str:
    now = node.file_state(path)
    return now.mode if now is not None else "0644"


class SourcePattern(NamedTuple):
    """The files of a `source` or `source-directory` line. The path may have wildcards."""

    keyword: str
    path: str

    def includes(self, path: str) -> bool:
        """Return whether the line includes a file. In a directory, only names with letters, digits, _ and - count."""
        folder, _, name = path.rpartition("/")
        if self.keyword == "source":
            return path.count("/") == self.path.count("/") and fnmatchcase(path, self.path)
        return fnmatchcase(folder, self.path.rstrip("/")) and re.fullmatch(r"[A-Za-z0-9_-]+", name) is not None


def without_links(lines: Sequence[str], names: Collection[str]) -> list[str]:
    """Remove the stanzas of these links. Comments above them stay.

    Aliases (`eth0:1`) belong to the link. In a line for several links (`auto a b`) the others stay.
    """
    kept: list[str] = []
    is_removed = False
    for physical, words in _logical_lines(lines):
        keyword = words[0] if words else ""
        if keyword in _STANZAS or keyword.startswith("allow-"):
            is_removed = keyword == "iface" and _device(words[1:2]) in names
            if keyword in _LINK_LISTS or keyword.startswith("allow-"):
                others = [word for word in words[1:] if _device([word]) not in names]
                if len(others) != len(words) - 1:
                    kept += [" ".join([keyword, *others])] if others else []
                    continue
        if not is_removed or re.match(r"\s*#", physical[0]):
            kept += physical
    return kept


def hooks_of_links(lines: Sequence[str], settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Return stanzas with the options of declared links that ours do not replace, for the links that get their addresses.

    A gateway becomes a hook if the inventory declares no default route for its IP version.
    """
    kept: list[str] = []
    link = device = ""
    for physical, words in _logical_lines(lines):
        keyword = words[0] if words else ""
        if keyword in _STANZAS or keyword.startswith("allow-"):
            device = _device(words[1:2])
            is_declared = keyword == "iface" and device in settings.links
            link = heir(device, settings, now) if is_declared else ""
            kept += ["", f"iface {link} inet manual"] if is_declared else []
        elif link and keyword == "gateway":
            kept += _gateway_hook(ip_address(words[1]), link, now.links.get(device), settings)
        elif link and keyword and not _REPLACED.fullmatch(keyword):
            kept += _keep_option(physical, words, device=device, link=link)
    stanzas = "\n".join(kept).split("\n\n") if kept else []
    return [line for stanza in stanzas if "\n" in stanza.strip() for line in ("", *stanza.strip("\n").splitlines())]


def _keep_option(physical: Sequence[str], words: Sequence[str], *, device: str, link: str) -> list[str]:
    """Return the lines of an option of `device` for the stanza of `link`, which has its addresses from now on.

    A hook for the hardware goes on naming the NIC. Other hooks, such as routes, follow the addresses.
    """
    lines, text = list(physical), " ".join(words)
    moves = link != device and _HOOK.fullmatch(words[0])
    if moves and _FOR_HARDWARE.search(text):
        lines = [re.sub(r"\$IFACE\b|\$\{IFACE\}", device, line) for line in lines]
    elif moves:
        lines = [re.sub(rf"{_BEFORE_DEVICE}{re.escape(device)}(?![\w:-]|\.\d)", r"\1${IFACE}", line) for line in lines]
    # Our own file may have added the route of a moved hook before.
    if _ADDS_AGAIN.search(text) or (moves and _ADDS_ROUTE.search(text)):
        lines[-1] += " || true"
    return lines


def _gateway_hook(gateway: AnyAddress, link: str, former: LinkState | None, settings: NetworkSettings) -> list[str]:
    hook = f"    up ip route replace default via {gateway} dev {link}"
    if any(
        one.target.prefixlen == 0 and one.target.version == gateway.version and one.table is None for one in settings.routes
    ):
        return []
    if is_gateway_reachable(gateway, link, settings):
        return [hook]
    return [f"{hook} onlink"] if former and is_outside(gateway, former, settings.links[link]) else []


def _with_heir(line: str, settings: NetworkSettings, now: NetworkState) -> str:
    """Return a line of the kept hooks for the link that has the addresses now."""
    found = re.fullmatch(r"(iface )(\S+)( .*)", line)
    return f"{found[1]}{heir(found[2], settings, now)}{found[3]}" if found else line


def configured_links(lines: Sequence[str]) -> list[str]:
    """Return the links that have a stanza."""
    return [_device(words[1:2]) for _, words in _logical_lines(lines) if words[:1] == ["iface"]]


def source_patterns(lines: Sequence[str], path: str) -> list[SourcePattern]:
    """Return what a file includes. A relative path starts at the folder of the file, whose path is `path`."""
    return [
        SourcePattern("source" if words[0] == "source" else "source-directory", posixpath.join(posixpath.dirname(path), word))
        for _, words in _logical_lines(lines)
        if words and words[0] in _SOURCES
        for word in words[1:]
    ]


def _logical_lines(lines: Sequence[str]) -> Iterator[tuple[list[str], list[str]]]:
    """Yield lines that a backslash joins, with their words. A comment is always one line and has no words."""
    rest = list(lines)
    while rest:
        physical = [rest.pop(0)]
        is_comment = re.match(r"\s*#", physical[0]) is not None
        while not is_comment and physical[-1].endswith("\\") and rest:
            physical.append(rest.pop(0))
        yield physical, [] if is_comment else " ".join(line.removesuffix("\\") for line in physical).split()


def _device(words: Sequence[str]) -> str:
    """Return the device of `eth0`, `eth0:1` (an alias) or `eth0=home` (a logical name)."""
    return re.split("[:=]", words[0])[0] if words else ""
