"""Find the network manager of a host."""

from collections.abc import Mapping

from nornir_stack import RefusedError
from nornir_stack.tasks.networking.backends import ifcfg, ifupdown, netplan, networkd, networkmanager
from nornir_stack.tasks.networking.backends.base import Backend
from nornir_stack.tasks.networking.planning.settings_problems import OVS_KINDS
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

BACKENDS: Mapping[str, Backend] = {
    module.BACKEND.name: module.BACKEND for module in (networkd, ifupdown, netplan, networkmanager, ifcfg)
}


def active_backends(now: NetworkState) -> list[str]:
    """Return the managers that configure a host. Netplan writes for networkd or NetworkManager, so it replaces them here."""
    if "/usr/sbin/netplan" in now.files and any(path.startswith("/etc/netplan/") for path in now.files):
        return ["netplan"]
    return running_backends(now)


def running_backends(now: NetworkState) -> list[str]:
    """Return the managers whose service is running."""
    found = {
        "networkmanager": "NetworkManager" in now.units,
        "ifcfg": "network" in now.units and "/etc/sysconfig/network-scripts" in now.files,
        "networkd": "systemd-networkd" in now.units,
        "ifupdown": "networking" in now.units and _has_ifup(now),
    }
    return [name for name, is_running in found.items() if is_running]


def _has_ifup(now: NetworkState) -> bool:
    return any(path.endswith("/ifup") for path in now.files)


def ovs_blocker(backend: Backend, settings: NetworkSettings, now: NetworkState) -> str:
    """Return why a manager cannot configure the declared Open vSwitch links; '' if it can."""
    ovs_links = [name for name, link in settings.links.items() if link.kind in OVS_KINDS]
    if backend.name != "networkmanager" or not ovs_links or any(path.endswith("-ovs.so") for path in now.files):
        return ""
    return (
        f"NetworkManager has no plugin for Open vSwitch, which {', '.join(ovs_links)} needs. Install NetworkManager-ovs"
        " (Red Hat; Debian has no such package), or choose another manager with 'networking: {manager: NAME}'."
    )


def choose_backend(now: NetworkState, declared: str | None, host: str) -> Backend:
    """Return the host's network manager.

    Args:
        now: The state of the host's network.
        declared: `networking: manager` of the inventory.
        host: The host's name, for errors.

    Raises:
        RefusedError: No manager is running, or several are and the inventory does not choose one.
    """
    found = active_backends(now)
    if declared is not None:
        if declared not in found and not (declared == "ifupdown" and _has_ifup(now)):
            raise RefusedError(
                f"{host}: 'networking: manager' is {declared}, which is not running (running: {', '.join(found) or 'none'})."
                " Correct it, or start that manager."
            )
        return BACKENDS[declared]
    if len(found) == 1:
        return BACKENDS[found[0]]
    if found:
        programs = " and ".join(BACKENDS[name].program for name in found)
        raise RefusedError(
            f"{host}: {programs} are running. Choose one with 'networking: {{manager: {found[0]}}}', or stop the others."
        )
    raise RefusedError(
        f"{host}: no network manager is running (looked for netplan, NetworkManager, network scripts, networkd, ifupdown)."
        " Install or start one."
    )
