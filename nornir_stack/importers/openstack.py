"""Write an inventory of the hosts of a running OpenStack cloud."""

from collections.abc import Mapping
from typing import Any

from nornir_stack.connections.openstack import OpenStackConnection
from nornir_stack.inventory.writer import InventoryData, to_host_names
from nornir_stack.tasks.openstack.nova.nodes.list_cloud_hosts import CloudHost, list_cloud_hosts, list_flavors


def read_cloud(cloud: str) -> InventoryData:
    """Read the hosts and flavors of a cloud of clouds.yaml. The connection refuses all requests that could change something.

    Raises:
        UsageError: clouds.yaml does not have this cloud, or the package openstacksdk is missing.
        ApiError: The login is not an administrator's.
    """
    connection = OpenStackConnection(cloud)
    try:
        return convert(connection.read(list_cloud_hosts), connection.read(list_flavors), cloud)
    finally:
        connection.close()


def convert(found: Mapping[str, CloudHost], flavors: Mapping[str, object], cloud: str) -> InventoryData:
    """Make an inventory of the cloud's API and of its hosts."""
    names = to_host_names([f"{cloud}-api", *found])
    api = {
        "groups": ["cloud"],
        "data": {"connection": "openstack", **({"nova": {"flavors": flavors}} if flavors else {})},
        "connection_options": {"openstack": {"extras": {"cloud": cloud}}},
    }
    hosts: dict[str, Any] = {names[f"{cloud}-api"]: api}
    hosts |= {names[host]: {"hostname": each.address or host, "groups": list(each.roles)} for host, each in found.items()}
    return InventoryData(
        origin=f"the cloud {cloud} of clouds.yaml",
        hosts=hosts,
        groups={role: {} for role in sorted({"cloud"}.union(*(each.roles for each in found.values())))},
        first_check="keystone.check_endpoints",
        notes=(
            "Hosts of Swift, Cinder and the databases are not included, because the APIs do not list them all.",
            "Networks, projects and instances are not declared, so no chain changes them.",
        ),
    )
