"""`keystone.deploy_ldap` on a scripted cloud: when Keystone restarts."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from nornir_stack import Secret, UsageError, bind, hosts
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.keystone import ldap
from nornir_stack.tasks.openstack.keystone.ldap import DOMAIN_FOLDER, create_domain, deploy_ldap, ldap_domain
from nornir_stack.tasks.openstack.services.keystone import KEYSTONE_CONF
from tests.unit.maintenance.models import Systemd, plain_changes
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script

CA = "/etc/ipa/ca.crt"
PEOPLE = {"url": "ldap://ipa", "suffix": "dc=test", "user": "uid=keystone", "password": Secret(literal="reader-word"), "ca": CA}


@pytest.fixture
def cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    """Return a cloud with two controllers, whose Keystone runs in Apache."""
    cloud = Cloud(scripted, monkeypatch, {"controller": ["ctl", "ctl2"]}, keystone={"ldap_domains": {"people": PEOPLE}})
    domains: list[SimpleNamespace] = []
    cloud.api.identity.domains.return_value = domains
    cloud.api.identity.create_domain = lambda name: domains.append(SimpleNamespace(id=name, is_enabled=True))
    cloud.api.identity.users.return_value = ["alice"]
    for name in ("ctl", "ctl2"):
        cloud.site[name].files |= {KEYSTONE_CONF: "[DEFAULT]\n", CA: "certificate"}
        cloud.site[name].answer("runuser -u keystone -- test -r")
        cloud.site[name].answer("try the directory")
        Systemd(cloud.site[name], "apache2.service")
    return cloud


def test_one_controller_restarts_after_the_other(cloud: Cloud) -> None:
    """The domain exists before. A second run restarts nothing."""
    report = cloud.site.run(deploy_ldap())
    assert report.ok
    assert report.stages[0].decided == ("people has no test_user, so no login is checked.",)
    steps = [f"write {DOMAIN_FOLDER}/keystone.people.conf", f"write {KEYSTONE_CONF}", "systemctl restart -- apache2.service"]
    assert [change for change in plain_changes(cloud.site) if not change.endswith(DOMAIN_FOLDER)] == [
        "cloud1: create the domain people",
        *(f"ctl: {step}" for step in steps),
        *(f"ctl2: {step}" for step in steps),
    ]
    cloud.site.changes.clear()
    assert cloud.site.run(deploy_ldap()).ok
    assert [change for change in cloud.site.changes if "systemctl" in change or "cloud1" in change] == []


@pytest.mark.parametrize("authority", [CA, None])
def test_the_certificate_is_verified_also_without_a_declared_ca(cloud: Cloud, authority: str | None) -> None:
    """Keystone refuses TLS without a file of CAs."""
    cloud.site.nr.inventory.hosts["cloud1"].data["keystone"] = {"ldap_domains": {"people": {**PEOPLE, "ca": authority}}}
    assert cloud.site.run(deploy_ldap()).ok
    text = cloud.site["ctl"].files[f"{DOMAIN_FOLDER}/keystone.people.conf"]
    assert f"tls_cacertfile = {authority or '/etc/ssl/certs/ca-certificates.crt'}" in text
    assert "use_tls = true" in text.lower()


def test_every_controller_needs_the_certificate(cloud: Cloud) -> None:
    """Otherwise no controller changes. The task checks this also when it runs alone."""
    cloud.site["ctl2"].answer("runuser -u keystone -- test -r", Reply(exit_code=1))
    assert "the user keystone cannot read" in cloud.site.refusal(deploy_ldap())
    assert cloud.site["ctl"].commands("try the directory") == []
    del cloud.site["ctl2"].files[CA]
    assert f"{CA} does not exist" in cloud.site.refusal(bind(ldap_domain, domain="people"), on=hosts("ctl2"))


def test_a_disabled_or_undeclared_domain_is_refused(cloud: Cloud) -> None:
    """An operator has locked its users out."""
    assert "unknown domain 'other'" in cloud.site.refusal(bind(create_domain, domain="other"), on=hosts("cloud1"))
    cloud.api.identity.domains().append(SimpleNamespace(is_enabled=False))
    assert "is disabled" in cloud.site.refusal(deploy_ldap())


def test_an_inventory_without_valid_domains_is_refused(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error names the real cause."""
    cloud = Cloud(scripted, monkeypatch, {"cloud": ["cloud1", "cloud2"]})
    with pytest.raises(UsageError, match="Declare exactly one"):
        cloud.site.run(deploy_ldap())


def test_the_cloud_must_have_a_domain_and_take_part(cloud: Cloud) -> None:
    """Without the API, Keystone would restart with the file of a domain that does not exist."""
    data = cloud.site.nr.inventory.hosts["cloud1"].data
    data["skip"] = "moving"
    assert "cloud1: the inventory skips this host" in cloud.site.refusal(deploy_ldap())
    del data["skip"], data["keystone"]
    assert "has no LDAP domain" in cloud.site.refusal(deploy_ldap())


def test_a_stopped_keystone_is_not_started(cloud: Cloud) -> None:
    """The next controller stays unchanged."""
    Systemd(cloud.site["ctl"])
    assert "Keystone is not running" in reasons(cloud.site.run(deploy_ldap()))
    assert [change for change in cloud.site.changes if "systemctl" in change or "ctl2" in change] == []


def test_a_domain_without_users_fails_the_run(cloud: Cloud) -> None:
    """The run asks Keystone after the restarts."""
    cloud.api.identity.users.return_value = []
    assert "finds no users in people" in reasons(cloud.site.run(deploy_ldap()))


def test_keystone_gets_time_after_its_restart(cloud: Cloud) -> None:
    """The list of users may be repeated, and only then the one login follows."""
    cloud.api.identity.users.side_effect = [[], ["alice"], ["alice"]]
    assert reasons(cloud.site.run(deploy_ldap())) == ""


@pytest.mark.parametrize(
    ("step", "error", "reason"),
    [
        ("connect", "CONNECT_ERROR", "its TLS certificate is refused"),
        ("bind", "SERVER_DOWN", "does not answer"),
        ("bind", "INVALID_CREDENTIALS", "refuses the account uid=keystone"),
        ("list", "NO_SUCH_OBJECT", "has no users below cn=users,cn=accounts,dc=test"),
        ("find", "NO_RESULTS_RETURNED", "does not have the test user"),
        ("log in", "INVALID_CREDENTIALS", "refuses the login of the test user"),
    ],
)
def test_the_directory_is_tried_once_before_any_change(cloud: Cloud, step: str, error: str, reason: str) -> None:
    """The second controller does not repeat the attempt. The task tries it also when it runs alone."""
    cloud.site["ctl"].answer("try the directory", json.dumps({"step": step, "error": error, "text": "no"}))
    assert reason in cloud.site.refusal(deploy_ldap())
    assert [len(cloud.site[name].commands("try the directory")) for name in ("ctl", "ctl2")] == [1, 0]
    assert reason in cloud.site.refusal(bind(ldap_domain, domain="people"), on=hosts("ctl"))


def test_a_login_that_keystone_refuses_is_not_repeated(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each attempt counts towards the lock-out of that person."""
    people = PEOPLE | {"test_user": {"user": "erika", "password": Secret(literal="erikas-word")}}
    cloud.site.nr.inventory.hosts["cloud1"].data["keystone"] = {"ldap_domains": {"people": people}}
    log_in = Mock(return_value="HTTP 401")
    monkeypatch.setattr(ldap, "log_in", log_in)
    assert "The test user of people cannot log in: HTTP 401" in reasons(cloud.site.run(deploy_ldap()))
    assert log_in.call_count == 1


@pytest.mark.parametrize("is_configured", [False, True])
def test_the_dashboard_offers_the_domain(cloud: Cloud, is_configured: bool) -> None:
    """The operator's own setting for domains stays."""
    folder = "/etc/openstack-dashboard/local_settings.d"
    host = cloud.site["ctl"]
    host.folders.add(folder)
    host.answer("grep -RlE", f"{folder}/_own.py" if is_configured else Reply(exit_code=1))
    assert cloud.site.run(deploy_ldap()).ok
    written = [text for path, text in host.files.items() if path.startswith(folder)]
    assert ['["people", "people"]' in text for text in written] == ([] if is_configured else [True])


def test_a_disabled_user_is_noticed_within_a_minute(cloud: Cloud) -> None:
    """The operator's own time for the cache stays."""
    cloud.site["ctl2"].files[KEYSTONE_CONF] = "[identity]\ncache_time = 5\n"
    assert cloud.site.run(deploy_ldap()).ok
    for section in ("identity", "token"):
        assert get_values(cloud.site["ctl"].files[KEYSTONE_CONF], section, "cache_time") == ("60",)
    assert "cache_time = 5\n" in cloud.site["ctl2"].files[KEYSTONE_CONF]


@pytest.mark.parametrize(("answer", "expected"), [("filters", "(&(l=Bonn)(!(nsAccountLock=TRUE)))"), ("", "(l=Bonn)")])
def test_keystone_does_not_find_a_disabled_user(cloud: Cloud, answer: str, expected: str) -> None:
    """Only then does it refuse the tokens. A directory that does not know the attribute would find nobody with the filter."""
    cloud.site.nr.inventory.hosts["cloud1"].data["keystone"] = {
        "ldap_domains": {"people": PEOPLE | {"user_filter": "(l=Bonn)"}}
    }
    cloud.site["ctl"].answer("try the directory", answer)
    assert cloud.site.run(deploy_ldap()).ok
    assert get_values(cloud.site["ctl"].files[f"{DOMAIN_FOLDER}/keystone.people.conf"], "ldap", "user_filter") == (expected,)
