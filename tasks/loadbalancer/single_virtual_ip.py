"""Set up a virtual IP that only one load balancer has. keepalived handles shared ones."""

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, find_text, has_file, observe, read_script, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.haproxy_config import render_template
from nornir_stack.tasks.loadbalancer.keepalived_config import (
    ALIVE_SCRIPT,
    CONFIG,
    HEADER,
    KEEPALIVED_UNIT,
    PUBLIC_TABLE,
    RELEASE_SCRIPT,
    list_public_routes,
)
from nornir_stack.tasks.loadbalancer.lan_watch import remove_lan_watch
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer, PublicAddress, load_balancers
from nornir_stack.tasks.system.door import UNIT_FOLDER, drop_in_path, get_family, write_unit_file

UNIT = "nornir-stack-virtual-address.service"
PUBLIC_UNIT = "nornir-stack-public-address.service"
ADDRESS_UNITS = (UNIT, PUBLIC_UNIT)
_PROBE = read_script("single_virtual_ip.sh")


def virtual_address(task: Task) -> Result[str]:
    """Set up the virtual IP on this load balancer, even after a reboot.

    A systemd unit adds the address to the loopback interface. So the host's own network stays unchanged, and the kernel answers
    ARP requests for the address on all interfaces.

    Returns:
        The virtual IP.

    Raises:
        RefusedError: Another host has the address, or arp_ignore is set, or the address is IPv6, or two load balancers share it
            without keepalived.
    """
    address = settings_of(task.host, LoadBalancer).virtual_address
    check_supported(task.host.name, task.nornir.inventory)
    node = Node(task)
    remove_keepalived(node)
    _add_address(node, str(address), UNIT, render_template("virtual-address.service", {"address": address}))
    return node.result(str(address))


def remove_keepalived(node: Node) -> None:
    """Remove keepalived if `loadbalancer.keepalived` set it up. The virtual IP is not shared any longer."""
    written = find_text(node, CONFIG)
    if written is None or not written.startswith(HEADER):
        return
    remove_lan_watch(node)
    unit = get_family(node).unit("keepalived")
    node.change("systemctl", "disable", "--now", unit, idempotent=True)
    for path in (CONFIG, drop_in_path(KEEPALIVED_UNIT), ALIVE_SCRIPT, RELEASE_SCRIPT):
        node.remove_file(path)
    node.change("systemctl", "daemon-reload", idempotent=True)


def public_address(task: Task) -> None:
    """Set up the public virtual IP as `virtual_address` does, or remove it if the inventory does not declare one."""
    node = Node(task)
    mine = settings_of(task.host, LoadBalancer)
    if mine.public is None:
        remove_address(node, PUBLIC_UNIT)
    elif mine.keepalived is None:
        _add_address(node, str(mine.public.address), PUBLIC_UNIT, _render_public_unit(node, mine.public, is_shared=False))


def public_route(node: Node, public: PublicAddress) -> None:
    """Set up the way to the users for a public virtual IP that keepalived adds."""
    _write_unit(node, PUBLIC_UNIT, _render_public_unit(node, public, is_shared=True))
    node.run_task(system.service, unit=PUBLIC_UNIT, state="started", enabled=True)


def _render_public_unit(node: Node, public: PublicAddress, *, is_shared: bool) -> str:
    routes = () if is_shared else list_public_routes(public, node.inventory)
    values = {**vars(public), "routes": routes, "table": PUBLIC_TABLE, "is_shared": is_shared}
    return render_template("public-address.service", values)


def _add_address(node: Node, address: str, unit: str, text: str) -> None:
    """Write and start the unit that adds an address. `text` is the content of its file."""
    facts = set(observe(node, sh(_PROBE, address, label=f"find the host with {address}")).lines)
    check_address_free(node.name, address, facts)
    if not _write_unit(node, unit, text) and "present" not in facts:
        node.change("systemctl", "restart", unit, description=f"add {address} again", idempotent=True)
    node.run_task(system.service, unit=unit, state="started", enabled=True)


def _write_unit(node: Node, unit: str, text: str) -> bool:
    """Write the file of a unit, and return whether it changed."""
    path = f"{UNIT_FOLDER}/{unit}"
    before = find_text(node, path)
    if before is not None and before != text:
        # Stop the unit before its file changes. Afterwards systemd does not know the old address.
        node.change("systemctl", "stop", unit, idempotent=True)
    return write_unit_file(node, unit, text)


def remove_address(node: Node, unit: str) -> None:
    """Remove the unit that adds an address, and with it the address."""
    path = f"{UNIT_FOLDER}/{unit}"
    if has_file(node, path):
        node.change("systemctl", "disable", "--now", unit, idempotent=True)
        node.remove_file(path)
        node.change("systemctl", "daemon-reload", idempotent=True)


def allow_nonlocal_bind(task: Task) -> None:
    """Let HAProxy listen on a shared virtual IP before this host has it."""
    Node(task).run_task(system.sysctl, values={"net.ipv4.ip_nonlocal_bind": 1}, label="virtual-address")


def check_supported(name: str, inventory: Inventory) -> None:
    """Raise RefusedError if the virtual IP needs more than one unit on one host."""
    balancers = load_balancers(inventory)
    address = balancers[name].virtual_address
    if address.version == 6:  # noqa: PLR2004  IP version 6
        raise RefusedError(f"{name}: the virtual IP {address} is IPv6, which is not supported. Use an IPv4 address.")
    for other, balancer in balancers.items():
        if other != name and balancer.virtual_address == address:
            raise RefusedError(
                f"{name}: {other} has the same virtual IP {address}, and both would answer. Set loadbalancer.keepalived on both, or"
                " use different addresses."
            )


def check_address_free(name: str, address: str, facts: set[str]) -> None:
    """Raise RefusedError if another host has the address, or if the kernel would not answer for it."""
    if "elsewhere" in facts:
        raise RefusedError(f"{name}: another host already answers at {address}. Remove the address there, or use a free one.")
    if "arp_ignore 0" not in facts:
        raise RefusedError(f"{name}: net.ipv4.conf.*.arp_ignore is not 0, so {address} is unreachable here. Set it to 0.")
