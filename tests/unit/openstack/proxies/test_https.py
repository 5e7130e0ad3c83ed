"""HTTPS for users: URLs, Apache's configuration, certificates, and a new public name."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any

from nornir_stack import Secret
from nornir_stack.tasks.keys import certificate_authority as authority
from nornir_stack.tasks.openstack.keystone.catalog import Catalog, CatalogService, Endpoint
from nornir_stack.tasks.openstack.keystone.register import service_entries
from nornir_stack.tasks.openstack.proxies.https import certificate_problem, endpoint_changes, renamed_endpoints, render_site
from tests.unit.openstack.test_topology import inventory

if TYPE_CHECKING:
    import pytest
    from nornir.core.inventory import Inventory

FILES = ("/etc/ssl/cloud.pem", "/etc/ssl/cloud.key")
HTTPS_URLS = {
    "keystone": "https://cloud.example.net/identity/v3",
    "glance": "https://cloud.example.net/image",
    "placement": "https://cloud.example.net/placement",
    "nova": "https://cloud.example.net/compute/v2.1",
    "neutron": "https://cloud.example.net/network",
    "cinder": "https://cloud.example.net/volume/v3/%(project_id)s",
    "swift": "https://cloud.example.net:8443/v1/AUTH_%(project_id)s",
}


def site(**openstack: Any) -> Inventory:
    """Return a cloud with volumes."""
    found = inventory(**openstack)
    found.hosts["n1"].data["cinder"] = {"volume_group": "cinder-volumes"}
    return found


def test_each_service_has_a_public_url() -> None:
    """Services have a path at port 443. Swift has a port, because clients of S3 sign the path."""
    assert {one.name: one.https_url for one in service_entries(site())} == HTTPS_URLS


def test_connections_outlast_a_client_that_polls() -> None:
    """Clients poll every five seconds, which is also the time after which Apache closes a connection by default."""
    sites = [text for text in render_site(site(), *FILES).split("<VirtualHost") if "ProxyPass" in text]
    assert ["KeepAliveTimeout 13" in text for text in sites] == [True, True, True]


def test_apache_forwards_each_path_to_its_service() -> None:
    """The configuration has a path for each URL of the catalog. A cloud without instances has no consoles."""
    text = render_site(site(), *FILES)
    for url in HTTPS_URLS.values():
        path = url.removeprefix("https://cloud.example.net").split("/")[1]
        assert path == "v1" or f'<Location "/{path}">' in text
    assert 'ProxyPass "/" "http://127.0.0.1:8081/"' in text
    assert 'ProxyPass "/websockify" "http://127.0.0.1:6082/websockify"' in text
    bare = render_site(inventory({"network": [], "compute": [], "storage": []}), *FILES)
    assert ("websockify" in bare, "8443" in bare, '<Location "/identity">' in bare) == (False, False, True)


def catalog(urls: dict[str, str]) -> Catalog:
    """Return a catalog with these public endpoints, and with the same internal ones."""
    services = tuple(CatalogService(f"id-{name}", name, "") for name in urls)
    found = [
        Endpoint("", f"id-{name}", kind, "RegionOne", url) for name, url in urls.items() for kind in ("public", "internal")
    ]
    return Catalog(services, tuple(found))


def test_a_new_name_moves_public_endpoints() -> None:
    """A URL that an operator chose stays."""
    old = {name: url.replace("cloud.example.net", "old.example.net") for name, url in HTTPS_URLS.items()}
    moved = renamed_endpoints(site(https=True), "old.example.net")
    changes = endpoint_changes(catalog({**old, "glance": "https://images.example.net"}), moved)
    assert [task.parameters["url"] for task in changes] == [url for name, url in HTTPS_URLS.items() if name != "glance"]


CA = authority.derive_authority(Secret(literal="the-clouds-secret"))


def split(pem: Secret) -> tuple[str, Secret]:
    """Return the certificate and the key of a file."""
    key, mark, certificate = pem.reveal().partition("-----BEGIN CERTIFICATE-----")
    return f"{mark}{certificate}", Secret(literal=key)


def test_certificates_that_clients_would_refuse(monkeypatch: pytest.MonkeyPatch) -> None:
    """The name, the dates and the key must fit. Otherwise Apache would not start, or users would get errors."""
    good, key = split(authority.sign_certificate(CA, "cloud.example.net", "10.0.0.11", for_browsers=True))
    wildcard, other = split(authority.sign_certificate(CA, "*.example.net", for_browsers=True))
    assert certificate_problem(good, key, "cloud.example.net") == certificate_problem(good, key, "10.0.0.11") == ""
    assert certificate_problem(wildcard, other, "cloud.example.net") == ""
    assert certificate_problem(good, key, "www.example.net") == "is for 10.0.0.11, cloud.example.net, not for www.example.net"
    assert certificate_problem(good, other, "cloud.example.net") == "does not belong to the declared key"
    assert certificate_problem(good, None, "cloud.example.net") == "or its key does not exist"
    assert certificate_problem("none", key, "cloud.example.net") == "or its key is not a PEM file without a passphrase"
    monkeypatch.setattr(authority, "BROWSER_VALIDITY", timedelta(hours=-1))
    old, key = split(authority.sign_certificate(CA, "cloud.example.net", for_browsers=True))
    assert certificate_problem(old, key, "cloud.example.net").startswith("expired on ")
