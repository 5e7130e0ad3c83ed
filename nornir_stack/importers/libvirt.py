"""Write an inventory of a hypervisor and its VMs."""

from typing import Any
from urllib.parse import urlsplit

from nornir_stack.connections.libvirt import LibvirtConnection
from nornir_stack.inventory.writer import InventoryData, to_host_names, to_plain_settings
from nornir_stack.tasks.vm.hypervisor.describe_as_settings import HypervisorDescription, describe_hypervisor
from nornir_stack.text import join_words


def read_hypervisor(uri: str) -> InventoryData:
    """Read a hypervisor by libvirt's URI, such as `qemu+ssh://root@hv1/system`. Its libvirt refuses all changes.

    Raises:
        ConnectError: libvirt does not answer.
        UsageError: The package libvirt-python is missing.
    """
    connection = LibvirtConnection(uri)
    try:
        return convert(connection.read(describe_hypervisor), uri)
    finally:
        connection.close()


def convert(found: HypervisorDescription, uri: str) -> InventoryData:
    """Make an inventory of a hypervisor, and of its VMs as hosts without a role."""
    names = to_host_names([found.name, *found.vms])
    hosts = {names[found.name]: {**_login(uri, found.name), "groups": ["hypervisor"]}}
    hosts |= {names[vm]: _vm(address) for vm, address in found.vms.items()}
    networks = {"networks": to_plain_settings(found.networks)} if found.networks else {}
    notes = ["The VMs are hosts without a role. Add roles to their `groups` to manage what runs on them."] if found.vms else []
    if found.left_out:
        notes.append(f"Not declared, because the inventory cannot describe them as they are: {join_words(found.left_out)}.")
    return InventoryData(
        origin=f"the hypervisor {uri}",
        hosts=hosts,
        groups={"hypervisor": {"data": {"hypervisor": to_plain_settings(found.settings)}}, "vms": {}},
        defaults={"data": networks} if networks else {},
        first_check="vm.deploy",
        notes=tuple(notes),
    )


def _vm(address: str) -> dict[str, Any]:
    if address:
        return {"hostname": address, "groups": ["vms"]}
    return {"groups": ["vms"], "data": {"skip": "it had no address. Write one as its hostname, and remove this line"}}


def _login(uri: str, name: str) -> dict[str, Any]:
    """Return the login data of the hypervisor itself."""
    parts = urlsplit(uri)
    is_usual = parts.scheme in {"qemu", "qemu+ssh"} and parts.path == "/system" and not parts.query
    entry: dict[str, Any] = {"hostname": parts.hostname or name}
    if parts.scheme.endswith("+ssh"):
        entry |= {key: value for key, value in (("port", parts.port), ("username", parts.username)) if value}
    if not is_usual:
        entry["connection_options"] = {"libvirt": {"extras": {"uri": uri}}}
    return entry if parts.hostname else {**entry, "data": {"connection": "local"}}
