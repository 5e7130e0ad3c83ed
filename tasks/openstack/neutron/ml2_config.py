"""The ML2 configuration of Neutron's server: physical networks and VLANs that provider networks may use."""

from collections.abc import Iterable, Sequence

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, find_text
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.operator_options import require_as_declared, with_declared_text
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings, ProviderNetwork
from nornir_stack.tasks.openstack.existing.network_driver import require_server_driver
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF, OVN_WORKER
from nornir_stack.tasks.openstack.topology import controller_settings

# Other distributions than Debian have the last one.
_SERVER_UNITS = (
    "neutron-api.service",
    "neutron-rpc-server.service",
    "neutron-periodic-workers.service",
    f"{OVN_WORKER}.service",
    "neutron-server.service",
)


def ml2_config(task: Task) -> Result[None]:
    """Allow the declared provider networks in the configuration of Neutron's server.

    Physical networks that are allowed already stay allowed. If the configuration changes, the server's units are restarted one
    after the other.

    Raises:
        RefusedError: The host does not have the configuration file of ML2, or has another driver than the inventory.
    """
    node = Node(task)
    require_server_driver(node, controller_settings(task.nornir.inventory).network_driver)
    allow_provider_networks(node)
    for unit in _SERVER_UNITS:
        if not node.gate.pending and system.service_status(task, unit=unit).value.running:
            node.run_task(system.restart_if_stale, unit=unit, files=[ML2_CONF, NEUTRON_CONF])
    return node.result()


def allow_provider_networks(node: Node) -> None:
    """Add the declared provider networks and name servers to ml2_conf.ini. Raise RefusedError if the file does not exist."""
    text = find_text(node, ML2_CONF)
    if text is None:
        raise RefusedError(f"{node.name}: {ML2_CONF} does not exist. Run neutron.ml2_config on the host of Neutron's server.")
    neutron = cloud_settings(node.inventory, NeutronSettings)
    changes = ml2_changes(with_declared_text(node.host, ML2_CONF, text), neutron.provider_networks.values())
    require_as_declared(node.host, ML2_CONF, changes)
    if controller_settings(node.inventory).network_driver == "ovn":
        changes["ovn"] = {"dns_servers": ",".join(neutron.name_servers)}
    edit_config(node, ML2_CONF, changes)


def ml2_changes(text: str, networks: Iterable[ProviderNetwork]) -> dict[str, dict[str, str]]:
    """Return the options of ml2_conf.ini that allow these networks, and all that the file already allows.

    If the file does not set `type_drivers` or `flat_networks`, the option stays unset. Neutron's defaults allow all types, and
    flat networks of any name.
    """
    flat = _read_list(text, "ml2_type_flat", "flat_networks")
    ranges = _read_list(text, "ml2_type_vlan", "network_vlan_ranges")
    drivers = _read_list(text, "ml2", "type_drivers")
    for network in networks:
        if network.vlan is None:
            flat += [network.physical_network] if not {"*", network.physical_network} & set(flat) else []
            drivers += ["flat"] if "flat" not in drivers else []
        elif not _is_vlan_allowed(ranges, network.physical_network, network.vlan):
            ranges.append(f"{network.physical_network}:{network.vlan}:{network.vlan}")
    if ranges and "vlan" not in drivers:  # With ranges but without this driver, the server does not start.
        drivers.append("vlan")
    changes: dict[str, dict[str, str]] = {}
    if get_values(text, "ml2", "type_drivers"):
        changes["ml2"] = {"type_drivers": ",".join(drivers)}
    if flat and get_values(text, "ml2_type_flat", "flat_networks"):
        changes["ml2_type_flat"] = {"flat_networks": ",".join(flat)}
    if ranges:
        changes["ml2_type_vlan"] = {"network_vlan_ranges": ",".join(ranges)}
    return changes


def _read_list(text: str, section: str, key: str) -> list[str]:
    values = get_values(text, section, key)[-1:]
    return [word.strip() for value in values for word in value.split(",") if word.strip()]


def _is_vlan_allowed(ranges: Sequence[str], physical_network: str, vlan: int) -> bool:
    """Say whether a range contains the VLAN. A physical network without numbers allows all VLANs."""
    for word in ranges:
        name, *numbers = word.split(":")
        if name == physical_network and (not numbers or int(numbers[0]) <= vlan <= int(numbers[-1])):
            return True
    return False
