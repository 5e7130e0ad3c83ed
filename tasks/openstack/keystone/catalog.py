"""Keystone's catalog: the services and the URLs of their endpoints."""

import re
from dataclasses import dataclass
from typing import Any, Literal

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, Result, UsageError, parses_arguments
from nornir_stack.text import did_you_mean, format_diff

_URL = re.compile(r"https?://[A-Za-z0-9.\[\]:-]+(/[^\s]*)?")


@dataclass(frozen=True)
class CatalogService:
    """A service in the catalog."""

    id: str
    name: str
    type: str


@dataclass(frozen=True)
class Endpoint:
    """The URL of one interface of a service. `service` is the service's ID."""

    id: str
    service: str
    interface: str
    region: str
    url: str
    enabled: bool = True


@dataclass(frozen=True)
class Catalog:
    """All services, and all their endpoints."""

    services: tuple[CatalogService, ...]
    endpoints: tuple[Endpoint, ...]


def catalog(task: Task) -> Result[Catalog]:
    """List all services and endpoints, as an administrator sees them."""
    node = Node(task)
    return node.result(OpenStackClient(node).read("the catalog", _read_catalog))


@parses_arguments
def endpoint(
    task: Task, *, service: str, interface: Literal["public", "internal", "admin"], url: str, region: str = ""
) -> Result[Endpoint]:
    """Set the URL of a service's endpoint, or create the endpoint.

    An existing endpoint keeps its ID, so clients always find one.

    Args:
        task: Nornir's task.
        service: Name or type of the service.
        interface: Which endpoint of the service.
        url: The new URL. `%(tenant_id)s` and `%(project_id)s` stay as they are.
        region: Needed if the catalog has several regions.

    Raises:
        RefusedError: The service does not exist, or several endpoints match.
    """
    if not _URL.fullmatch(url):
        raise UsageError(f"{url!r} is not the URL of a service. Example: http://10.0.0.11:8080/v1")
    node = Node(task)
    cloud = OpenStackClient(node)
    current = cloud.read("the catalog", _read_catalog)
    owner = find_service(current, service)
    found = find_endpoint(current, owner, interface, region)
    if found and (found.url, found.enabled) == (url, True):
        return node.result(found)
    region = region or (found.region if found else find_region(current))
    diff = format_diff(
        f"endpoint {owner.name} {interface} {region}",
        removed=[f"{found.url}{'' if found.enabled else ' (disabled)'}"] if found else [],
        added=[url],
    )
    if found is None:
        cloud.change(
            f"create the {interface} endpoint of {owner.name}: {url}",
            lambda c: c.identity.create_endpoint(service_id=owner.id, interface=interface, region_id=region, url=url),
            diff=diff,
        )
    else:
        cloud.change(
            f"correct the {interface} endpoint of {owner.name}: {url}",
            lambda c: c.identity.update_endpoint(found.id, url=url, is_enabled=True),
            diff=diff,
            idempotent=True,
        )
    if not node.dry_run:
        cloud.renew()
    return node.result(lambda: _read_changed_endpoint(cloud, owner, interface, region, url))


def find_service(catalog: Catalog, wanted: str) -> CatalogService:
    """Return the service with this name, or else the only service of this type.

    Raises:
        RefusedError: No service matches, or several do.
    """
    found = [one for one in catalog.services if one.name == wanted] or [one for one in catalog.services if one.type == wanted]
    if not found:
        known = [word for one in catalog.services for word in (one.name, one.type)]
        hint = did_you_mean(wanted, known) or f". It has: {', '.join(one.name for one in catalog.services)}"
        raise RefusedError(f"The catalog does not have the service {wanted!r}{hint}")
    if len(found) > 1:
        ids = ", ".join(one.id for one in found)
        raise RefusedError(f"{len(found)} services match {wanted!r} ({ids}). Name one of them, or remove the others.")
    return found[0]


def find_endpoint(catalog: Catalog, owner: CatalogService, interface: str, region: str) -> Endpoint | None:
    """Return the endpoint of a service, or None.

    Raises:
        RefusedError: Several endpoints match.
    """
    found = [
        each
        for each in catalog.endpoints
        if (each.service, each.interface) == (owner.id, interface) and region in {"", each.region}
    ]
    if len(found) > 1:
        listed = "; ".join(f"{each.region} {each.url} ({each.id})" for each in found)
        raise RefusedError(
            f"{owner.name} has {len(found)} {interface} endpoints: {listed}. Name the region, or remove all but one."
        )
    return found[0] if found else None


def find_region(catalog: Catalog) -> str:
    """Return the region of all endpoints.

    Raises:
        RefusedError: The catalog has several regions, or none.
    """
    regions = sorted({each.region for each in catalog.endpoints})
    if len(regions) != 1:
        raise RefusedError(f"The catalog has {len(regions)} regions ({', '.join(regions)}). Name one with region=.")
    return regions[0]


def _read_catalog(cloud: Any) -> Catalog:
    services = [CatalogService(each.id, each.name, each.type) for each in cloud.identity.services()]
    endpoints = [
        Endpoint(each.id, each.service_id, each.interface, each.region_id, each.url, bool(each.is_enabled))
        for each in cloud.identity.endpoints()
    ]
    return Catalog(tuple(services), tuple(endpoints))


def _read_changed_endpoint(cloud: OpenStackClient, owner: CatalogService, interface: str, region: str, url: str) -> Endpoint:
    found = find_endpoint(cloud.read("the catalog", _read_catalog), owner, interface, region)
    if found is None or (found.url, found.enabled) != (url, True):
        raise RefusedError(
            f"The {interface} endpoint of {owner.name} was set to {url}, but Keystone returns {found and found.url}."
        )
    return found
