"""The cloud's API: its host in the inventory, and reads that a dry run cannot answer."""

from collections.abc import Callable, Collection, Iterable
from typing import Any

from nornir.core.inventory import Inventory

from nornir_stack import ConnectError, DryRunUnknownError, Node, OpenStackClient, RefusedError, UsageError, role, settings_of
from nornir_stack.settings import Settings
from nornir_stack.text import join_words

CLOUD = role("cloud")
INSTANCES = role("instance")  # hosts that run in this cloud, so its own services cannot need them
CLOUD_DB, CLOUD_BALANCERS = role("db") - INSTANCES, role("loadbalancer") - INSTANCES


def cloud_settings[S: Settings](inventory: Inventory, settings: type[S]) -> S:
    """Return settings of the host of the role cloud.

    Raises:
        UsageError: The inventory does not have exactly one such host.
    """
    names = CLOUD.resolve(inventory)
    if len(names) != 1:
        raise UsageError(describe_cloud_count(names))
    return settings_of(inventory.hosts[names[0]], settings)


def describe_cloud_count(names: Collection[str]) -> str:
    """Say what to do about an inventory that has no host of the role cloud, or several."""
    if not names:
        return "The inventory has no host of the role cloud. Declare exactly one."
    count = f"The inventory has {len(names)} hosts of the role cloud: {join_words(names)}."
    return f"{count} Declare exactly one, because all machines share one API."


def skipped_cloud_blockers(inventory: Inventory) -> list[str]:
    """Report a cloud that the inventory skips. A chain would change the other hosts, but leave out the steps of the API."""
    skipped = [name for name in CLOUD.resolve(inventory) if inventory.hosts[name].get("skip")]
    return [f"{name}: the inventory skips this host, but the chain needs its API. Remove 'skip'." for name in skipped]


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
    from openstack.exceptions import DuplicateResource  # noqa: PLC0415  an extra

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
    from openstack.exceptions import DuplicateResource  # noqa: PLC0415  an extra

    try:
        return cloud.image.find_image(name)
    except DuplicateResource:
        found = list(cloud.image.images(name=name))
        usable = [each for each in found if each.visibility == "public" or each.owner == project]
        return only_one(usable or found, f"images {name}")
