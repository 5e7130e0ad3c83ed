"""What all backends share. A backend writes the files of one network manager, and makes it apply them.

For a new option of a link, add a field in `networking/link_settings.py`, and write it in the `render` function of each backend.
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from nornir_stack import Command, Node
from nornir_stack.tasks.networking.planning.dns import DnsConfig
from nornir_stack.tasks.networking.settings import BackendName, NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

HEADER = "# written by nornir_stack from the inventory's `networking`\n"
# Types of routes that the inventory cannot express. The kernel shows them without a link (ip-route(8)).
REJECTING_TYPES = ("blackhole", "unreachable", "prohibit", "throw")
REJECTING = f"(?:{'|'.join(REJECTING_TYPES)})"


class FileContent(NamedTuple):
    """The text and the mode that a file must have."""

    text: str
    mode: str = "0644"


Files = dict[str, FileContent]  # by path


@dataclass(frozen=True)
class ForeignConfig:
    """Files of others that also configure declared links."""

    files: Files = field(default_factory=dict)  # those that change, with their new content
    configured_links: Collection[str] = ()  # all links that they configure
    created_links: Collection[str] = ()  # the bonds and VLANs of others that the next boot still creates
    first_lines: Mapping[str, str] = field(default_factory=dict)  # by path: what our files keep of theirs, below the header


def no_foreign_config(node: Node, settings: NetworkSettings, now: NetworkState) -> ForeignConfig:  # noqa: ARG001  as others
    """Return nothing: this manager has a file for each link, and ours replaces it."""
    return ForeignConfig()


@dataclass(frozen=True)
class Backend:
    """A network manager. All of its functions take settings that include implicit links.

    Attributes:
        program: The manager's name for people.
        render: Return its files from the settings, the datapath of new Open vSwitch bridges, DNS servers by link, and the
            links on which IPv6 stays disabled.
        apply: Return the commands that apply the files to these links. Without links, the manager only reads its files.
        rollback: Return the commands that apply the former files. The names are links that existed before.
        link_of_file: Return the link of a file that takes effect only when the link is activated; '' for other files.
        foreign_config: Remove declared links from files of others, if the manager would add them to ours.
        replaced_options: Match `SECTION.KEY` of the options that our file of a link replaces. All others are kept. None if the
            manager has no file for each link; then `foreign_config` keeps them.
        options_file: Return the file of a link that has its options.
        convert_file: Return the former file of a link in the format of ours.
        device_sections: The sections whose options stay with their device, when its addresses move to another link.
        route_protocols: What the manager's own routes have as protocol in the kernel. It inherits these.
        replaces_rules: True if our files replace the policy rules of others, so that ours must have them too.
        replaces_definitions: True if a declared link leaves the files of others, so that it has none without ours. It may
            then keep its addresses until the next boot.
        uses_networkd: True if systemd-networkd configures the links.
        applies_all_links: True if the manager cannot apply a single link.
        merges_ports: True if a bridge keeps the ports that files of others give it.
        changes_bond_mode: True if the manager changes the mode of a bond itself. It does not activate the ports again.
    """

    name: BackendName
    program: str
    render: Callable[[NetworkSettings, str, Mapping[str, DnsConfig], Collection[str]], Files]
    apply: Callable[[Sequence[str], NetworkSettings], list[Command]]
    rollback: Callable[[Sequence[str]], list[Command]]
    link_of_file: Callable[[str], str] = lambda _: ""
    foreign_config: Callable[[Node, NetworkSettings, NetworkState], ForeignConfig] = no_foreign_config
    replaced_options: re.Pattern[str] | None = None
    options_file: Callable[[str, Files], str] = lambda *_: ""
    convert_file: Callable[[str], str] = lambda text: text
    device_sections: Collection[str] = ()
    route_protocols: frozenset[str] = frozenset({"static"})
    replaces_rules: bool = False
    replaces_definitions: bool = False
    uses_networkd: bool = False
    applies_all_links: bool = False
    merges_ports: bool = False
    changes_bond_mode: bool = False


def format_ini(sections: Iterable[tuple[str, Mapping[str, object]]]) -> str:
    """Format an ini file. Omit values that are None, and empty sections. A list becomes a line for each item."""
    text = []
    for title, values in sections:
        lines = []
        for key, value in values.items():
            lines += [f"{key}={one}" for one in (value if isinstance(value, (list, tuple)) else [value]) if one is not None]
        if lines:
            text.append("\n".join([f"[{title}]", *lines, ""]))
    return "\n".join(text)
