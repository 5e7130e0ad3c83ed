"""Finding services and endpoints in the catalog."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.openstack.keystone.catalog import (
    Catalog,
    CatalogService,
    Endpoint,
    find_endpoint,
    find_region,
    find_service,
)

SWIFT, OTHER = CatalogService("1", "swift", "object-store"), CatalogService("2", "swift2", "object-store")
PUBLIC = Endpoint("a", "1", "public", "RegionOne", "http://x:8080")
NOW = Catalog(
    (SWIFT, CatalogService("3", "keystone", "identity")), (PUBLIC, Endpoint("b", "3", "public", "RegionOne", "http://x:5000"))
)


@pytest.mark.parametrize("wanted", ["swift", "object-store"])
def test_a_service_is_found_by_name_or_type(wanted: str) -> None:
    """A service is found by its name or its type."""
    assert find_service(NOW, wanted) == SWIFT


def test_a_type_that_two_services_have_is_refused() -> None:
    """If two services have the same type, only their names are unique."""
    both = Catalog((SWIFT, OTHER), ())
    assert find_service(both, "swift2") == OTHER
    with pytest.raises(RefusedError, match="2 services match 'object-store'"):
        find_service(both, "object-store")


def test_an_unknown_service_comes_with_a_hint() -> None:
    """The error suggests a similar name, or lists all services."""
    with pytest.raises(RefusedError, match=r"[dD]id you mean 'keystone'"):
        find_service(NOW, "keyston")
    with pytest.raises(RefusedError, match="It has: swift, keystone"):
        find_service(NOW, "xyz")


def test_one_endpoint_or_none() -> None:
    """Service, interface and region identify an endpoint. Several matches are refused."""
    assert find_endpoint(NOW, SWIFT, "public", "") == PUBLIC
    assert find_endpoint(NOW, SWIFT, "public", "RegionTwo") is None
    assert find_endpoint(NOW, SWIFT, "admin", "") is None
    twice = Catalog(NOW.services, (*NOW.endpoints, Endpoint("c", "1", "public", "RegionTwo", "http://y")))
    with pytest.raises(RefusedError, match=r"2 public endpoints: RegionOne http://x:8080 \(a\); RegionTwo http://y \(c\)"):
        find_endpoint(twice, SWIFT, "public", "")
    assert find_endpoint(twice, SWIFT, "public", "RegionOne") == PUBLIC


def test_a_new_endpoint_takes_the_only_region() -> None:
    """With several regions, or none, the operator must name one."""
    assert find_region(NOW) == "RegionOne"
    with pytest.raises(RefusedError, match="Name one with region="):
        find_region(Catalog((), ()))
