"""Correct the mode of existing bonds of the kernel.

Network managers only set the mode of a bond that they create. The kernel refuses to change it while the bond is up or has
ports (bonding.txt, 3). Without ports, the bond loses the MAC address that neighbours remember.

With 802.3ad, a bond asks each port for its speed when the port gets a carrier. It never uses a port that does not answer
(bond_main.c, bond_miimon_commit). QEMU's virtio NICs do not answer. The bond uses them only if they had a carrier before they
became its ports.
"""

from collections.abc import Sequence

from nornir_stack import Command, read_script, sh
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

_MIIMON = 100  # milliseconds
_SET_MODE = read_script("set_bond_mode.sh")


def unused_ports(name: str, now: NetworkState) -> list[str]:
    """Return the ports that have a carrier, if the bond itself has none."""
    bond = now.links[name]
    return [port for port, link in now.links.items() if bond.up and not bond.carrier and link.master == name and link.carrier]


def mismatched(settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Return declared bonds that have another mode, do not check their ports (miimon is 0), or use none of them."""
    return [
        name
        for name, link in settings.links.items()
        if link.kind == "bond"
        and name in now.links
        and (now.links[name].bond_mode != link.effective_bond_mode or now.links[name].miimon == 0 or unused_ports(name, now))
    ]


def apply_commands(settings: NetworkSettings, now: NetworkState) -> list[Command]:
    """Return the commands that set the declared mode."""
    links = settings.links
    return [_set_mode(name, links[name].effective_bond_mode, _MIIMON, links[name].ports) for name in mismatched(settings, now)]


def rollback_commands(settings: NetworkSettings, now: NetworkState) -> list[Command]:
    """Return the commands that restore the former mode and ports."""
    return [
        _set_mode(
            name,
            now.links[name].bond_mode,
            now.links[name].miimon,
            [port for port, link in now.links.items() if link.master == name],
        )
        for name in mismatched(settings, now)
    ]


def _set_mode(name: str, mode: str, miimon: int, ports: Sequence[str]) -> Command:
    label = f"ip link set dev {name} type bond mode {mode} miimon {miimon}, with {', '.join(ports) or 'no ports'}"
    return sh(_SET_MODE, name, mode, str(miimon), *ports, label=label)
