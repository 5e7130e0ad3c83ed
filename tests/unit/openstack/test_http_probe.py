"""The version list of a service shows its type."""

import json

import pytest

from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, identify_service, parse_base_url, parse_path
from nornir_stack.tasks.openstack.swift.proxy import enabled_unit
from nornir_stack.tasks.system.systemd.restart_if_stale import started_before_change

# Shortened answers of Zed's services to `GET /`.
KEYSTONE = {"id": "v3.14", "status": "stable", "media-types": [{"type": "application/vnd.openstack.identity-v3+json"}]}
NOVA = [
    {"id": "v2.0", "status": "SUPPORTED", "version": "", "min_version": "", "links": [{"href": "http://x:8774/v2/"}]},
    {"id": "v2.1", "status": "CURRENT", "version": "2.93", "min_version": "2.1", "links": [{"href": "http://x:8774/v2.1/"}]},
]
GLANCE = [{"id": f"v2.{n}", "status": "SUPPORTED", "links": [{"href": "http://x:9292/v2/"}]} for n in range(15)]
NEUTRON = [{"id": "v2.0", "status": "CURRENT", "links": [{"href": "http://x:9696/v2.0/"}]}]
PLACEMENT = [{"id": "v1.0", "max_version": "1.39", "min_version": "1.0", "status": "CURRENT", "links": [{"href": ""}]}]
OCTAVIA = [{"id": f"v2.{n}", "status": "SUPPORTED", "updated": "2018", "links": [{"href": "http://x/v2"}]} for n in range(3)]
CINDER = [{"id": "v3.0", "version": "3.70", "media-types": [{"type": "application/vnd.openstack.volume+json;version=3"}]}]
GNOCCHI = {"versions": [{"id": "v1.0", "links": []}], "build": "4.4.2"}
HEAT = [{"id": "v1.0", "status": "CURRENT", "links": [{"href": "http://x:8004/v1/"}]}]


@pytest.mark.parametrize(
    ("kind", "status", "said"),
    [
        ("identity", 300, {"versions": {"values": [KEYSTONE]}}),
        ("identity", 200, {"version": KEYSTONE}),
        ("compute", 200, {"versions": NOVA}),
        ("image", 300, {"versions": GLANCE}),
        ("network", 200, {"versions": NEUTRON}),
        ("placement", 200, {"versions": PLACEMENT}),
        ("load-balancer", 200, {"versions": OCTAVIA}),
        ("volume", 300, {"versions": CINDER}),
        ("metric", 200, GNOCCHI),
        ("orchestration", 300, {"versions": HEAT}),
        ("", 200, {"versions": []}),
        ("", 200, {"versions": ["v1"]}),
        ("", 200, ["v1"]),
        ("", 200, {"hello": "world"}),
    ],
)
def test_a_service_is_known_by_its_versions(kind: str, status: int, said: object) -> None:
    """Each service lists its versions in its own form. Other servers are not recognized."""
    assert identify_service(status, {}, json.dumps(said).encode()) == kind


def test_swift_is_known_by_its_transactions() -> None:
    """Swift numbers every request."""
    assert identify_service(401, {"x-trans-id": "tx0123"}, b"<html>") == "object-store"
    assert identify_service(200, {"x-amz-request-id": "tx0123-default"}, b"<ListAllMyBucketsResult/>") == "s3"
    assert identify_service(503, {}, b"<html>no server</html>") == ""


def test_urls_are_taken_apart() -> None:
    """A placeholder is part of the path. Without a port, the protocol's default applies."""
    assert parse_base_url("http://10.0.0.6:8080/v1/AUTH_%(tenant_id)s") == BaseUrl("http", "10.0.0.6", 8080)
    assert parse_path("http://10.0.0.6:8080/v1/AUTH_%(tenant_id)s") == "v1/AUTH_%(tenant_id)s"
    assert str(parse_base_url("https://cloud.example.net")) == "https://cloud.example.net:443"
    assert str(parse_base_url("http://[fd00::1]:5000/v3")) == "http://[fd00::1]:5000"


@pytest.mark.parametrize(
    ("said", "stale"),
    [
        ("Tue 2026-11-24 18:20:36.123456 UTC\n1795544436.000000", False),
        ("Tue 2026-11-24 18:20:36.123456 UTC\n1795544436.200000", True),
        ("Tue 2026-11-24 18:20:36 UTC\n1795544400.0\n1795544436.5", True),
        ("n/a\n1795544436.2", False),
        ("\n", False),
    ],
)
def test_a_unit_that_began_before_its_file_is_stale(said: str, stale: bool) -> None:
    """Times are compared exactly. A unit that never started is not outdated."""
    assert started_before_change(said) is stale


@pytest.mark.parametrize(
    ("said", "unit"),
    [
        (
            "swift-proxy.service loaded active enabled \nopenstack-swift-proxy.service not-found inactive  \n",
            "swift-proxy.service",
        ),
        ("swift-proxy.service loaded inactive disabled \n", ""),
        ("swift-proxy.service loaded failed enabled \n", "swift-proxy.service"),
        (
            "swift-proxy.service not-found inactive  \nopenstack-swift-proxy.service loaded active disabled \n",
            "openstack-swift-proxy.service",
        ),
        ("", ""),
    ],
)
def test_a_disabled_proxy_does_not_count(said: str, unit: str) -> None:
    """An installed but disabled proxy does not count."""
    assert enabled_unit(said) == unit
