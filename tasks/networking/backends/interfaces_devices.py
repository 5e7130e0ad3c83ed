"""Keep the options with which others create a bond, a VLAN or a bridge in /etc/network/interfaces.

Only these options create such a device at boot, through the hooks of the packages ifenslave, vlan and bridge-utils. ifupdown
runs the stanzas of a link in their order, so the options move to stanzas at the top of our file. Later runs read them there.
"""

import re
from collections.abc import Collection, Iterator, Mapping

from nornir_stack.tasks.networking.link_settings import Link
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

Options = Mapping[str, str]
DEVICE_OPTION = re.compile(r"(bond|bridge|vlan)-.*|slaves")
_CREATING = {"bond-slaves", "slaves", "bond-mode", "vlan-raw-device", "bridge-ports"}
_DECLARED = {"bond-slaves", "slaves", "bond-mode", "bond-miimon"}  # of a bond in the inventory
_TITLE = "# Kept from the stanza that created this device before. Edit the options as you like."


def kept_options(
    theirs: Mapping[str, Options], ours: Mapping[str, Options], our_text: str, settings: NetworkSettings
) -> dict[str, Options]:
    """Return the options that our file keeps for each device.

    Args:
        theirs: The options of each device in the files of others.
        ours: Those that an earlier run has kept. They stay when the inventory no longer has the link.
        our_text: The file of that run.
        settings: The declared network with implicit links.
    """
    kept: dict[str, Options] = {}
    for name in dict.fromkeys([*settings.links, *ours]):
        link = settings.links.get(name, Link())
        options = {**ours.get(name, {}), **theirs.get(name, {})}
        was_declared = f"ip link add name {name} " in our_text
        is_theirs_again = name in theirs and name not in settings.links
        if link.kind == "bond":
            tuning = {key: value for key, value in options.items() if key.startswith("bond-") and key not in _DECLARED}
            if tuning:  # ifenslave does nothing without a mode
                kept[name] = {"bond-mode": link.effective_bond_mode, "bond-miimon": "100", **tuning}
        elif link.kind == "ethernet" and _CREATING & set(options) and not (was_declared or is_theirs_again):
            kept[name] = options
    return kept


def format_stanzas(
    kept: Mapping[str, Options], settings: NetworkSettings, now: NetworkState, configured: Collection[str]
) -> Iterator[str]:
    """Yield the lines for the top of our file. `configured` has the links with a stanza in the files of others."""
    for name, options in kept.items():
        yield from ("", _TITLE)
        # The stanzas of others may come after our file, but a device needs its ports or its parent first.
        below = [port for port, state in now.links.items() if state.master == name]
        below.append(options.get("vlan-raw-device", ""))
        first = [link for link in below if link in configured and link not in settings.links]
        if name not in settings.links:
            first.append(name)
        if first:
            yield f"auto {' '.join(first)}"
        yield f"iface {name} inet manual"
        for key, value in options.items():
            yield f"    {key} {value}"
        if options.get("bond-primary") and not {"bond-slaves", "slaves"} & set(options):  # ifenslave would not find the port
            yield f"    up echo {options['bond-primary'].split()[0]} >/sys/class/net/{name}/bonding/primary || true"
