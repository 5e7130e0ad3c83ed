"""Remove what Tempest has left in a cloud. It removes its resources itself, but not after a crash or a failed deletion."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import quote

from nornir.core.task import Task

from nornir_stack import ApiError, Node, OpenStackClient, RefusedError, TempestClient
from nornir_stack.tasks.openstack.nova.instances.instance_api import connect_to_project
from nornir_stack.tasks.openstack.verification.tempest_conf import PREFIX

_DELETE_SECONDS = 180.0
_ROUTER_INTERFACE = "network:router_interface"


@dataclass(frozen=True)
class _Kind:
    """A kind of resource, with the type of its service, and the functions that list and delete it."""

    name: str
    service: str
    list: Callable[[Any], Iterable[Any]]
    delete: Callable[[Any, Any], object]


def _delete_router(cloud: Any, router: Any) -> None:
    for port in cloud.network.ports(device_id=router.id, device_owner=_ROUTER_INTERFACE):
        cloud.network.remove_interface_from_router(router, port_id=port.id)
    cloud.network.delete_router(router)


def _list_ports(cloud: Any) -> list[Any]:
    """List the ports that Neutron does not delete with their network or router."""
    return [port for port in cloud.network.ports() if not port.device_owner.startswith("network:")]


# A resource comes before those that it uses.
_KINDS = (
    _Kind("instance", "compute", lambda c: c.compute.servers(all_projects=True), lambda c, x: c.compute.delete_server(x)),
    _Kind("aggregate", "compute", lambda c: c.compute.aggregates(), lambda c, x: c.compute.delete_aggregate(x)),
    _Kind("flavor", "compute", lambda c: c.compute.flavors(is_public=None), lambda c, x: c.compute.delete_flavor(x)),
    _Kind(
        "backup",
        "block-storage",
        lambda c: c.block_storage.backups(all_projects=True),
        lambda c, x: c.block_storage.delete_backup(x, force=True),
    ),
    _Kind(
        "volume",
        "block-storage",
        lambda c: c.block_storage.volumes(all_projects=True),
        lambda c, x: c.block_storage.delete_volume(x, cascade=True),
    ),
    _Kind("volume type", "block-storage", lambda c: c.block_storage.types(), lambda c, x: c.block_storage.delete_type(x)),
    _Kind("image", "image", lambda c: c.image.images(visibility="all"), lambda c, x: c.image.delete_image(x)),
    _Kind("floating IP", "network", lambda c: c.network.ips(), lambda c, x: c.network.delete_ip(x)),
    _Kind("router", "network", lambda c: c.network.routers(), _delete_router),
    _Kind("port", "network", _list_ports, lambda c, x: c.network.delete_port(x)),
    _Kind("network", "network", lambda c: c.network.networks(), lambda c, x: c.network.delete_network(x)),
    _Kind("security group", "network", lambda c: c.network.security_groups(), lambda c, x: c.network.delete_security_group(x)),
    _Kind("role", "identity", lambda c: c.identity.roles(), lambda c, x: c.identity.delete_role(x)),
)
_USERS = _Kind("user", "identity", lambda c: c.identity.users(), lambda c, x: c.identity.delete_user(x))
_PROJECTS = _Kind("project", "identity", lambda c: c.identity.projects(), lambda c, x: c.identity.delete_project(x))


def list_identities(cloud: Any) -> list[str]:
    """List the IDs of all projects and users."""
    return [identity.id for kind in (_PROJECTS, _USERS) for identity in kind.list(cloud)]


def remove_leftovers(task: Task, *, services: Collection[str]) -> None:
    """Delete the projects and users of the last run with all that they own, and other resources with our prefix.

    Args:
        services: The types of the cloud's services.

    Raises:
        RefusedError: A resource stays. Then the projects stay too, so that the next run finds it.
    """
    node = Node(task)
    cloud, tempest = OpenStackClient(node), TempestClient(node)
    is_our_identity = partial(is_created_identity, earlier=tempest.read_earlier_identities())
    projects = cloud.read("projects", lambda c: list(c.identity.projects()), ignore_pending=True)
    admin_project = cloud.read("the project of this login", lambda c: c.current_project_id, ignore_pending=True)
    owners = {project.id: is_our_identity(project) for project in projects if project.id != admin_project}
    for kind in _KINDS:
        if kind.service in services:
            _remove_all(node, kind, partial(is_leftover, owners=owners))
    for project in projects:
        if "object-store" in services and owners.get(project.id) and project.is_enabled:
            _remove(node, f"the objects of the project {project.name}", partial(_empty_account, project=project.id))
    for kind in (_USERS, _PROJECTS):
        _remove_all(node, kind, is_our_identity)
    tempest.forget_earlier_identities()


def is_created_identity(identity: Any, *, earlier: Collection[str] | None) -> bool:
    """Return whether our run of Tempest has created a project or a user.

    Args:
        identity: An object of openstacksdk.
        earlier: The IDs of those that existed before the run, or None if that run was cleaned up.
    """
    if earlier is None or identity.id in earlier:
        return False
    return bool(identity.name.startswith(f"{PREFIX}-"))


def is_leftover(resource: Any, *, owners: Mapping[str, bool]) -> bool:
    """Return whether a resource is Tempest's. A user's resource never is, whatever its name.

    Args:
        resource: An object of openstacksdk.
        owners: For each project apart from the administrator's, whether it is Tempest's.
    """
    owner = getattr(resource, "project_id", "") or getattr(resource, "owner_id", "")
    if owner in owners:
        return owners[owner]
    return (resource.name or "").startswith(f"{PREFIX}-")


def _remove_all(node: Node, kind: _Kind, is_ours: Callable[[Any], bool]) -> None:
    cloud = OpenStackClient(node)

    def list_leftovers() -> list[Any]:
        return cloud.read(f"each {kind.name}", lambda c: list(filter(is_ours, kind.list(c))), ignore_pending=True)

    leftovers = list_leftovers()
    for resource in leftovers:
        _remove(node, f"the {kind.name} {resource.name or resource.id}", partial(_delete, kind=kind, resource=resource))
    if leftovers:
        node.wait_until(f"each {kind.name} of Tempest is deleted", lambda: not list_leftovers(), timeout=_DELETE_SECONDS)


def _remove(node: Node, name: str, delete: Callable[[Any], None]) -> None:
    try:
        OpenStackClient(node).change(f"delete {name}", delete, idempotent=True)
    except ApiError as error:
        raise RefusedError(f"Cannot delete {name}, which Tempest has left: {error} Delete it, and run this again.") from None


def _delete(cloud: Any, *, kind: _Kind, resource: Any) -> None:
    kind.delete(cloud, resource)


def _empty_account(cloud: Any, *, project: str) -> None:
    """Delete the containers of a project. Swift keeps them when the project is deleted, and shows them only to its members."""
    store = connect_to_project(cloud, project).object_store
    containers = [container.name for container in store.containers()]
    # Twice, because the deletion of an object can bring its old version back from another container.
    for container in containers * 2:
        for stored in list(store.objects(container)):
            store.delete(quote(f"{container}/{stored.name}"))
    for container in containers:
        store.delete_container(container)
