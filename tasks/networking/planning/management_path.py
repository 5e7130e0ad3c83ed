"""Protect the management address: the address by which we reach a host.

If a change cuts the connection immediately, the host rolls it back (`apply_with_rollback`). This module finds the other
cases: a device that is deleted for good, files that are missing at the next boot, a service that nothing replaces.
"""

from collections.abc import Collection, Iterator

from nornir_stack.tasks.networking.backends.choose_backend import active_backends, running_backends
from nornir_stack.tasks.networking.planning.link_order import heir, master_of, with_implicit_links
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.applied_state import AppliedState
from nornir_stack.tasks.networking.state.observe import NetworkState
from nornir_stack.value_parsers import IPV6


def management_link(now: NetworkState) -> str:
    """Return the link with the management address; '' if the connection is not SSH, or the address is not the host's own."""
    return next(
        (
            name
            for name, link in now.links.items()
            for one in (*link.addresses, *link.dynamic)
            if one.ip == now.management_address
        ),
        "",
    )


def underlying_links(link: str, now: NetworkState) -> list[str]:
    """Return a link and all links below it: the ports of a bridge or bond, and the parent of a VLAN."""
    found = [link]
    for name in found:  # the list grows in the loop
        state = now.links.get(name)
        below = [one for one, port in now.links.items() if port.master == name]
        if name in now.bridges:
            below += [one for port in now.bridges[name].ports.values() for one in port.interfaces]
        below += [state.parent] if state is not None and state.parent else []
        found += [one for one in below if one not in found]
    return found


def keeps_management_address(settings: NetworkSettings, now: NetworkState) -> bool:
    """Return whether the settings keep the management address: on any link, or by DHCP if it came by DHCP."""
    link = management_link(now)
    is_leased = link != "" and any(one.ip == now.management_address for one in now.links[link].dynamic)
    return any(
        any(one.ip == now.management_address for one in other.addresses)
        or (is_leased and other.dhcp and link in {name, *other.ports})
        for name, other in settings.links.items()
    )


def management_blockers(
    settings: NetworkSettings, now: NetworkState, applied: AppliedState, configured_by_others: Collection[str] | None
) -> Iterator[str]:
    """Yield why the host would lose its management address for good.

    Args:
        settings: The declared network.
        now: The current network.
        applied: What an earlier run applied.
        configured_by_others: Links in files of others, if declared links have left these files. None for a manager
            whose files of others stay, and which applies every change immediately.
    """
    link = management_link(now)
    if not link or keeps_management_address(settings, now):
        return
    address = f"{link} has the management address {now.management_address}"
    for name in underlying_links(link, now):
        if name in settings.links:
            continue
        subject = f"{address} and is" if name == link else f"{address} and needs {name}, which is"
        if name in applied.devices:
            consequence = f"This run would delete {name}, and the host would be unreachable."
        elif name in applied.ethernets and configured_by_others is not None and name not in configured_by_others:
            consequence = f"No other file configures {name}, so the host would be unreachable after a reboot."
        else:
            continue
        remedy = f"Declare {name} under 'networking: links', or move the address to another declared link."
        yield f"{subject} no longer declared. {consequence} {remedy}"


def vlan_parent_blockers(settings: NetworkSettings, now: NetworkState) -> Iterator[str]:
    """Yield parents of VLANs that would lose their addresses because they are not declared. Without implicit links."""
    for name, link in settings.links.items():
        parent = now.links.get(link.parent or "")
        if link.kind != "vlan" or parent is None or parent.name in settings.links:
            continue
        addresses = [*parent.addresses, *(one for one in parent.dynamic if one.version == 4)]  # noqa: PLR2004
        if addresses:
            yield (
                f"{parent.name} is the parent of VLAN {name}, but is not declared. This run would remove its addresses"
                f" ({', '.join(map(str, addresses))}). Declare {parent.name} under 'networking: links' with its addresses and"
                " routes."
            )


def ipv6_blockers(settings: NetworkSettings, now: NetworkState) -> Iterator[str]:
    """Yield undeclared ports whose IPv6 addresses their bridge or bond would not get. Without implicit links."""
    complete = with_implicit_links(settings)
    for name, port in now.links.items():
        if name in settings.links or master_of(name, settings) is None:
            continue
        owner = heir(name, complete, now)
        addresses = [str(address) for address in port.addresses if address.version == IPV6]
        if addresses and not any(address.version == IPV6 for address in settings.links[owner].addresses):
            yield (
                f"{name} would lose {', '.join(addresses)}, because it becomes a port. Add this to the addresses of {owner}."
                f" To give it up, declare {name} without addresses."
            )


def port_blockers(settings: NetworkSettings, now: NetworkState, applied: AppliedState) -> Iterator[str]:
    """Yield declared devices that would leave the bridge or bond of others. `settings` include implicit links."""
    for name in settings.links:
        master = now.links[name].master if name in now.links else ""
        if master not in {"", "ovs-system", *settings.links, *applied.devices} and master_of(name, settings) is None:
            yield (
                f"{name} is a port of {master}, which is not declared. This run would remove {name} from {master}."
                f" Declare {master} under 'networking: links' too."
            )


def networkmanager_blocker(now: NetworkState) -> str:
    """Return why the management address needs NetworkManager; '' if another manager has it in its files."""
    others = [name for name in running_backends(now) if name != "networkmanager"]
    link = management_link(now)
    if not others or (not link and active_backends(now) == ["netplan"]):
        return "no other network manager is running"
    if not link or any((name, link) in now.configured_links for name in others):
        return ""
    return f"{link} has the management address {now.management_address}, but no file of {' or '.join(others)} configures {link}"
