"""`swift.fix_endpoint` and `swift.deploy_s3` on a scripted cloud: a broken proxy stops the change of the others."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import Node, bind, hosts
from nornir_stack.tasks.openstack.swift import s3
from nornir_stack.tasks.openstack.swift.endpoint import fix_endpoint
from nornir_stack.tasks.openstack.swift.proxy import _READ_STATE, PROXY_CONF
from nornir_stack.tasks.openstack.swift.s3 import check_s3, deploy_s3
from nornir_stack.tasks.openstack.swift.stat import account_problems, account_status
from tests.unit.maintenance.models import Systemd, plain_changes, stand_in
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import lose_answer, reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script

UNIT = "swift-proxy.service"
CONF = """\
[pipeline:main]
pipeline = cache authtoken keystoneauth proxy-server
[app:proxy-server]
use = egg:swift#proxy
[filter:authtoken]
paste.filter_factory = keystonemiddleware.auth_token:filter_factory
admin_user = swift
admin_password = proxy-word
[filter:keystoneauth]
use = egg:swift#keystoneauth
"""
FIRST, SECOND = ([f"{name}: write {PROXY_CONF}", f"{name}: systemctl restart -- {UNIT}"] for name in ("st1", "st2"))
PACKAGE = "/usr/lib/python3/dist-packages/nornir_stack_swift"
FILTERS = [f"{PACKAGE}/s3_filter.py", f"{PACKAGE}/s3_repairs.py"]
CHAINS = pytest.mark.parametrize("chain", [fix_endpoint, deploy_s3])


@pytest.fixture
def cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    """Return a cloud with two proxies. Swift's public endpoint is wrong, and the user has no S3 keys."""
    cloud = Cloud(scripted, monkeypatch, {"storage": ["st1", "st2"]})
    cloud.services["swift"] = "object-store"
    for interface, address in (("public", "10.0.0.5"), ("internal", "10.0.0.6"), ("admin", "10.0.0.6")):
        cloud.add_endpoint(service_id="swift", interface=interface, url=f"http://{address}:8080/v1/AUTH_%(project_id)s")
    cloud.site["ctl"].answer(_READ_STATE)
    for name in ("st1", "st2"):
        cloud.listening[name, 8080] = "object-store"
        cloud.site[name].files[PROXY_CONF] = CONF
        cloud.site[name].answer(_READ_STATE, f"{UNIT} loaded active enabled")
        cloud.site[name].answer("find Swift's modules", "/usr/lib/python3/dist-packages")
        Systemd(cloud.site[name], UNIT)
    keys: list[dict[str, str]] = []

    def create_keys(*_: Any, json: dict[str, str]) -> Mock:
        keys.append({"access": "access", "secret": "s3-secret", **json})
        return Mock(status_code=201)

    cloud.api.identity.get.return_value = Mock(status_code=200, json=lambda: {"credentials": keys})
    cloud.api.identity.post = create_keys
    cloud.api.session.auth.get_access().service_catalog.get_urls.return_value = ["http://10.0.0.6:8080/v1"]
    answers = {"s3-secret": (200, "")}
    monkeypatch.setattr(s3, "_list_buckets", lambda *words: answers.get(words[-1], (403, "SignatureDoesNotMatch")))
    stand_in(monkeypatch, account_status, lambda task: Node(task).result())
    stand_in(monkeypatch, account_problems, lambda _: [])
    return cloud


def test_proxies_change_before_the_endpoint(cloud: Cloud) -> None:
    """One proxy restarts after the other. A second run changes nothing."""
    assert cloud.site.run(fix_endpoint(address="10.0.0.6")).ok
    correction = "cloud1: correct the public endpoint of swift: http://10.0.0.6:8080/v1/AUTH_%(project_id)s"
    assert plain_changes(cloud.site) == [*FIRST, *SECOND, correction]
    assert cloud.site.run(fix_endpoint()).changed == ()


def test_s3_keys_are_created_once(cloud: Cloud) -> None:
    """The proxies change first."""
    assert "There are no S3 keys" in cloud.site.refusal(bind(check_s3), on=hosts("cloud1"))
    assert cloud.site.run(deploy_s3()).ok
    keys = "cloud1: create S3 keys for the own user in the own project"
    first, second = ([f"{name}: write {path}" for path in FILTERS] for name in ("st1", "st2"))
    changes = [change for change in plain_changes(cloud.site) if not change.endswith(PACKAGE)]
    assert changes == [*first, *FIRST, *second, *SECOND, keys]
    assert (
        "cache nornir_stack_s3 authtoken s3api s3token keystoneauth nornir_stack_repairs "
        in cloud.site["st1"].files[PROXY_CONF]
    )
    assert all("def filter_factory" in cloud.site["st1"].files[path] for path in FILTERS)
    assert cloud.site.run(deploy_s3()).changed == ()


@CHAINS
def test_a_proxy_that_does_not_return_spares_the_next(cloud: Cloud, chain: Any) -> None:
    """So one proxy still serves."""
    del cloud.listening["st1", 8080]
    assert "st1: Swift's proxy does not answer" in reasons(cloud.site.run(chain()))
    assert plain_changes(cloud.site)[-2:] == FIRST


@CHAINS
def test_no_proxy_changes_without_keystone_or_a_readable_file(cloud: Cloud, chain: Any) -> None:
    """The proxy would not start, or would reject all users."""
    cloud.site["st1"].files[PROXY_CONF] = "[pipeline:main\n"
    assert "Swift cannot read" in cloud.site.refusal(chain())
    del cloud.site["st1"].files[PROXY_CONF]
    assert "does not exist" in cloud.site.refusal(chain())
    cloud.site["st2"].reachable = False
    assert "name it with lost=" in cloud.site.refusal(chain())


def test_a_cloud_without_swift_is_refused(cloud: Cloud) -> None:
    """No proxy is enabled, or the catalog does not have Swift."""
    for name in ("st1", "st2"):
        cloud.site[name].answer(_READ_STATE, f"{UNIT} loaded inactive disabled")
    assert "is not enabled on any" in cloud.site.refusal(fix_endpoint())
    del cloud.services["swift"]
    assert "does not have Swift" in cloud.site.refusal(fix_endpoint())


def test_an_unusable_account_fails_the_run(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """The run requests the account at its end."""
    stand_in(monkeypatch, account_problems, lambda _: ["HTTP 503"])
    assert "HTTP 503" in reasons(cloud.site.run(fix_endpoint(address="10.0.0.6")))


def test_s3_that_does_not_work_fails_the_run(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """Keystone loses the keys, the proxy accepts a false signature, or the catalog has no URL."""
    create_keys, cloud.api.identity.post = cloud.api.identity.post, Mock(return_value=Mock(status_code=201))
    assert "does not list them" in reasons(cloud.site.run(deploy_s3()))
    cloud.api.identity.post = create_keys
    monkeypatch.setattr(s3, "_list_buckets", lambda *_: (200, ""))
    assert "answers a false secret key with HTTP 200" in reasons(cloud.site.run(deploy_s3()))
    cloud.api.session.auth.get_access().service_catalog.get_urls.return_value = []
    assert "does not have an endpoint of Swift" in reasons(cloud.site.run(deploy_s3()))


def test_a_silent_proxy_is_not_left_out(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    assert lose_answer(monkeypatch, "proxies", "st2") in cloud.site.refusal(fix_endpoint())
