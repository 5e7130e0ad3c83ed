"""Recreate existing VLANs whose number or parent changed.

The kernel cannot change either, and network managers leave an existing VLAN as it is. networkd also does not recreate a deleted
VLAN until it configures the parent again.
"""

from nornir_stack import Command, read_script, sh
from nornir_stack.tasks.networking.planning.link_order import kernel_devices
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

_RECREATE = read_script("recreate_vlan.sh")


def mismatched(settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Return declared VLANs that exist with another number or parent."""
    return [
        name
        for name, link in settings.links.items()
        if link.kind == "vlan"
        and name in now.links
        and (now.links[name].parent, now.links[name].vlan) != (link.parent, link.vlan)
    ]


def affected(settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Return these VLANs and the links above them, which lose a port or are deleted too."""
    found = mismatched(settings, now)
    for name, link in kernel_devices(settings).items():
        if name not in found and {*link.ports, link.parent} & {*found}:
            found.append(name)
    return found


def apply_commands(settings: NetworkSettings, now: NetworkState) -> list[Command]:
    """Return the commands that recreate VLANs as declared."""
    links = settings.links
    return [_recreate(name, links[name].parent or "", links[name].vlan or 0) for name in mismatched(settings, now)]


def rollback_commands(settings: NetworkSettings, now: NetworkState) -> list[Command]:
    """Return the commands that recreate the former VLANs."""
    return [_recreate(name, now.links[name].parent, now.links[name].vlan) for name in mismatched(settings, now)]


def _recreate(name: str, parent: str, number: int) -> Command:
    label = f"ip link delete {name}; ip link add link {parent} name {name} type vlan id {number}"
    return sh(_RECREATE, name, parent, str(number), label=label)
