"""The rows of the cloud, read and changed by SQL, because clouds.yaml already describes the converted cloud."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, Result
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.topology_values import VirtualIps
from nornir_stack.tasks.openstack.topology import controller_settings

_ENDPOINTS = """SELECT endpoint.id, service.type, endpoint.interface, endpoint.url FROM keystone.endpoint
JOIN keystone.service ON service.id = endpoint.service_id WHERE endpoint.region_id = %s ORDER BY 2, 3"""
# The database and the query for each kind of resource.
_RESOURCES = {
    "user": ("keystone", "SELECT user_id AS id FROM keystone.local_user WHERE domain_id = 'default'"),
    "instance": ("nova", "SELECT uuid AS id FROM nova.instances WHERE deleted = 0 AND vm_state <> 'soft-delete'"),
    "network": ("neutron", "SELECT id FROM neutron.networks"),
    "volume": ("cinder", "SELECT id FROM cinder.volumes WHERE deleted = 0"),
}


@dataclass(frozen=True)
class Endpoint:
    """A row of Keystone's catalog. `type` is that of its service."""

    id: str
    type: str
    interface: str
    url: str


@dataclass(frozen=True)
class Contents:
    """The endpoints of the cloud's region, and the IDs of its resources by kind."""

    endpoints: tuple[Endpoint, ...] = ()
    resources: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


def read_contents(task: Task) -> Result[Contents]:
    """Read the endpoints and the resources from the databases."""
    node = Node(task)
    sql = MySqlClient(node)
    databases = {row["Database"] for row in sql.read("SHOW DATABASES")}
    resources = {}
    for kind, (database, query) in _RESOURCES.items():
        if database in databases:
            resources[kind] = tuple(row["id"] for row in sql.read(query))
    return node.result(Contents(_read_endpoints(node), resources))


def _read_endpoints(node: Node) -> tuple[Endpoint, ...]:
    region = controller_settings(node.inventory).region
    return tuple(Endpoint(**row) for row in MySqlClient(node).read(_ENDPOINTS, region))


def new_url(endpoint: Endpoint, addresses: VirtualIps) -> str:
    """Return the URL of an endpoint after the conversion. That of a service which others installed stays."""
    for service in SERVICES.values():
        entry = service.catalog_entry
        if entry is None or entry.type != endpoint.type:
            continue
        if endpoint.interface == "public":
            return entry.https_url(addresses.public_name)
        return entry.internal_url(addresses.internal_name)
    return endpoint.url


def describe_moves(contents: Contents, addresses: VirtualIps) -> list[str]:
    """Say which addresses the cloud gets, and which URLs change."""
    lines = [
        f"Services will use {addresses.internal_name} at {addresses.internal_address}.",
        f"Users will use {addresses.public_name} at {addresses.public_address}, also for the dashboard and the consoles.",
    ]
    for endpoint in contents.endpoints:
        url = new_url(endpoint, addresses)
        if url != endpoint.url:
            lines.append(f"{endpoint.url} becomes {url}")
    return list(dict.fromkeys(lines))


def move_endpoints(task: Task, *, addresses: VirtualIps) -> None:
    """Give the endpoints their new URLs, while Keystone is stopped."""
    node = Node(task)
    for endpoint in _read_endpoints(node):
        url = new_url(endpoint, addresses)
        if url != endpoint.url:
            MySqlClient(node).change(
                "UPDATE keystone.endpoint SET url = %s WHERE id = %s",
                url,
                endpoint.id,
                description=f"move the {endpoint.interface} endpoint of {endpoint.type} to {url}",
                idempotent=True,
            )
