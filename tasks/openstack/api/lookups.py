"""Read from the cloud's API, and find its projects, networks, images and instances by name."""

from collections.abc import Callable, Iterable
from typing import Any

lazy from openstack.exceptions import DuplicateResource

from nornir_stack import ConnectError, DryRunUnknownError, Node, OpenStackClient, RefusedError


def read_cloud[T](node: Node, description: str, read: Callable[[Any], T]) -> T:
    """Read from the cloud's API. A dry run cannot know the answer of a Keystone that is not deployed yet.

    Raises:
        ConnectError: Keystone does not answer.
        DryRunUnknownError: The same, in a dry run.
    """
    try:
        return OpenStackClient(node).read(description, read)
    except ConnectError:
        if not node.dry_run:
            raise
        raise DryRunUnknownError(description, "a Keystone that answers") from None


def find_project(cloud: Any, name: str) -> Any:
    """Return a project of the domain `Default`, or None. An LDAP domain may have a project of the same name."""
    return cloud.identity.find_project(name, domain_id="default")


def project_id(cloud: Any, name: str) -> str:
    """Return a project's ID.

    Raises:
        RefusedError: The cloud does not have the project.
    """
    project = find_project(cloud, name)
    if project is None:
        raise RefusedError(f"The cloud does not have the project {name}.", run="neutron.deploy_projects")
    return str(project.id)


def only_one(found: Iterable[Any], description: str) -> Any:
    """Return the only object, or None. Raises RefusedError for several: the APIs list objects of one name in any order."""
    objects = list(found)
    if len(objects) > 1:
        ids = ", ".join(sorted(each.id for each in objects))
        raise RefusedError(f"The cloud has {len(objects)} {description}: {ids}. Rename all but one.")
    return objects[0] if objects else None


def find_provider_network(cloud: Any, name: str | None) -> Any:
    """Return a provider network, or None. Any user can give a network this name, but only an admin can make it external."""
    try:
        return cloud.network.find_network(name)
    except DuplicateResource:
        found = list(cloud.network.networks(name=name))
        return only_one([each for each in found if each.is_router_external] or found, f"networks {name}")


def list_servers(cloud: Any, **filters: str) -> list[Any]:
    """List the instances of all projects. Leave out deleted ones, which Nova still lists for some seconds."""
    return [server for server in cloud.compute.servers(all_projects=True, **filters) if server.status != "DELETED"]


def find_image(cloud: Any, name: str, project: str = "") -> Any:
    """Return an image, or None. Of several with this name, only public images count, and those of the project with this ID."""
    try:
        return cloud.image.find_image(name)
    except DuplicateResource:
        found = list(cloud.image.images(name=name))
        usable = [each for each in found if each.visibility == "public" or each.owner == project]
        return only_one(usable or found, f"images {name}")
