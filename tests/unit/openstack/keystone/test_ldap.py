"""LDAP domains of Keystone: settings, configuration files and checks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node
from nornir_stack import validation as schema
from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell import protocol as framing
from nornir_stack.connections.shell import session
from nornir_stack.execution import locks
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.reports.survey import Survey
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.keystone.ldap import (
    DomainCheck,
    check_ca_readable,
    domain_options,
    domain_problems,
    ldap_domain,
)
from nornir_stack.tasks.openstack.keystone.settings import KeystoneSettings
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

WORD = Secret(literal="the-word-of-the-reader")
IPA = {
    "url": "ldap://10.0.0.9",
    "suffix": "dc=example,dc=test",
    "user": "uid=keystone,cn=sysaccounts,cn=etc,dc=example,dc=test",
    "password": WORD,
}


def read(**words: Any) -> Any:
    value, complaints = schema.validate(KeystoneSettings, {"ldap_domains": {"people": {**IPA, **words}}})
    assert value is not None, complaints
    return domain_options(value.ldap_domains["people"], authority=None)["ldap"]


def complaint(data: dict[str, Any]) -> str:
    value, complaints = schema.validate(KeystoneSettings, {"ldap_domains": data})
    assert value is None
    return complaints[0].text


def test_defaults_are_those_of_freeipa() -> None:
    """The defaults are those of FreeIPA, and connections have time limits."""
    made = read()
    assert made["user_tree_dn"] == "cn=users,cn=accounts,dc=example,dc=test"
    assert made["group_tree_dn"] == "cn=groups,cn=accounts,dc=example,dc=test"
    assert (made["user_id_attribute"], made["user_objectclass"]) == ("uid", "inetOrgPerson")
    assert made["password"] is WORD
    assert made["connection_timeout"] == 10


@pytest.mark.parametrize(("words", "start"), [({}, True), ({"url": "ldaps://10.0.0.9"}, False), ({"tls": False}, False)])
def test_tls_is_the_default(words: dict[str, Any], start: bool) -> None:
    """The certificate is always verified."""
    made = read(**words)
    assert (made["use_tls"], made["tls_req_cert"]) == (start, "demand")


def test_an_account_that_is_locked_is_not_enabled() -> None:
    """FreeIPA's attribute exists only on locked accounts, and `true` means locked."""
    made = read()
    assert made["user_enabled_attribute"] == "nsAccountLock"
    assert (made["user_enabled_default"], made["user_enabled_invert"]) == ("False", True)
    assert read(user_enabled_attribute=None)["user_enabled_attribute"] is None


@pytest.mark.parametrize(
    ("data", "said"),
    [
        ({"people": {**IPA, "url": "http://10.0.0.9"}}, "expected ldap://HOST or ldaps://HOST"),
        ({"people": {**IPA, "url": "ldap://10.0.0.9/dc=x"}}, "expected ldap://HOST or ldaps://HOST"),
        ({"../people": IPA}, "expected the name of a domain"),
        ({"Default": IPA}, "this domain has the users of the services"),
        ({"people": {**IPA, "ca": "ca.crt"}}, "expected an absolute path"),
    ],
)
def test_invalid_ldap_settings(data: dict[str, Any], said: str) -> None:
    """Invalid settings are refused when the inventory is read."""
    assert said in complaint(data)


def test_problems_of_a_domain() -> None:
    """Missing users and a failed login are problems. Without a test user, no login is checked."""

    def said(one: DomainCheck) -> list[str]:
        return domain_problems(Survey({"cloud1": one}), domain="people")

    assert said(DomainCheck(None, why="HTTP 500")) == ["Keystone cannot list the users of people: HTTP 500"]
    assert "Keystone finds no users in people" in said(DomainCheck(0))[0]
    assert said(DomainCheck(3, False, "HTTP 401")) == ["The test user of people cannot log in: HTTP 401"]
    assert said(DomainCheck(3)) == said(DomainCheck(3, True)) == []
    assert domain_problems(Survey({}, {"cloud1": "gone"}), domain="people") == ["No answer from cloud1: gone"]


@pytest.mark.parametrize(("mode", "said"), [(0o640, ""), (0o600, "keystone cannot read"), (None, "does not exist")])
def test_keystone_must_be_able_to_read_the_ca(
    mode: int | None, said: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The user keystone must be able to read the certificate. root can read any file, so the check runs as keystone."""
    ca = tmp_path / "ca.pem"
    if mode:
        ca.write_text("a certificate")
        ca.chmod(mode)
    # the stand-in allows keystone to read files that their group can read
    script = '[ "$1 $2 $3 $4 $5" = "-u keystone -- test -r" ] && [ -n "$(find "$6" -perm -040)" ]'
    (tmp_path / "runuser").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "runuser").chmod(0o755)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(locks, "HOST_LOCK", str(tmp_path / "lock"))
    prelude = framing.PRELUDE.replace("PATH=/usr/local/sbin", f"PATH={tmp_path}:/usr/local/sbin", 1)
    monkeypatch.setattr(session, "PRELUDE", prelude)
    register_connections()
    ldap = {"ldap_domains": {"people": {**IPA, "ca": str(ca)}}}
    nr = fleet({"controller": ["here"], "cloud": ["cloud1"]}, {"here": {"connection": "local"}, "cloud1": {"keystone": ldap}})
    host = (
        Chain("c", Stage("s", [bind(check_ca_readable, domain="people")], role("controller"))).run(nr).stage("s").host("here")
    )
    nr.close_connections()
    assert (said in host.error, bool(host.error)) == (True, bool(said))


@pytest.mark.parametrize("told", ["{0}/own", "$base/own"])
def test_the_domain_file_is_where_keystone_reads_it(told: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The folder in keystone.conf gets the domain's file."""
    conf_file = tmp_path / "keystone.conf"
    conf_file.write_text(f"[DEFAULT]\nbase = {tmp_path}\n[identity]\ndomain_config_dir = {told.format(tmp_path)}\n")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr("nornir_stack.tasks.openstack.keystone.ldap.KEYSTONE_CONF", str(conf_file))
    monkeypatch.setattr("nornir_stack.tasks.openstack.keystone.ldap.try_directory", lambda task, **_: Node(task).result(False))
    register_connections()
    data: dict[str, Any] = {"here": {"connection": "local"}, "cloud1": {"keystone": {"ldap_domains": {"people": IPA}}}}
    nr = fleet({"controller": ["here"], "cloud": ["cloud1"]}, data)
    report = Chain("c", Stage("s", [bind(ldap_domain, domain="people")], role("controller"))).run(nr, dry_run=True)
    nr.close_connections()
    assert f"s here: write {tmp_path}/own/keystone.people.conf" in report.changed
    assert "-domain_config_dir" not in report.stage("s").host("here").tasks[0].diff
