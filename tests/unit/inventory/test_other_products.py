"""`inventory check` finds what Percona, packstack and a directory cannot do, before any host is asked."""

from typing import Any

import pytest

from nornir_stack import Secret, settings_of
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.release_check import version_blockers
from nornir_stack.tasks.openstack.keystone.settings import KeystoneSettings
from nornir_stack.tasks.openstack.packstack.settings import PackstackSettings
from tests.unit.fleets import fleet

SECRET = Secret(literal="a long enough secret of the cloud")
PERCONA = {"cluster_name": "shop", "address": "10.0.0.1", "product": "percona", "sst_method": "xtrabackup-v2"}
PEOPLE = {"url": "ldap://ipa", "suffix": "dc=test", "user": "uid=keystone", "password": SECRET}
OPENSTACK = {"secret": SECRET, "admin_password": SECRET, "address": "10.0.0.1"}


def problems(kind: Any, data: dict[str, Any]) -> str:
    inventory = fleet({"controller": ["one"], "compute": ["two"], "cloud": ["api"]}, {"one": data}).inventory
    settings = settings_of(inventory.hosts["one"], kind)
    return " ".join(f"{problem.field}: {problem.text}" for problem in kind.check({"one": settings}, inventory))


@pytest.mark.parametrize(
    ("kind", "data", "text"),
    [
        (Galera, {"galera": {**PERCONA, "backup_password": SECRET}}, "backup_password: has no effect"),
        (Galera, {"galera": PERCONA}, "set pxc_encrypt_cluster_traffic to 'OFF'"),
        (Galera, {"galera": {**PERCONA, "server_options": {"wsrep_sst_method": "rsync"}}}, "rsync does not work"),
        (KeystoneSettings, {"keystone": {"ldap_domains": {"people": {**PEOPLE, "tls": False}}}}, "in clear text"),
        (KeystoneSettings, {"keystone": {"ldap_domains": {"people": {**PEOPLE, "url": "ldaps://a,ldap://b"}}}}, "cannot mix"),
        (KeystoneSettings, {"keystone": {"ldap_domains": {"people": {**PEOPLE, "url": "ldap://ipa:636"}}}}, "Write ldaps://"),
        (PackstackSettings, {"packstack": {"answers": {"CONFIG_NEUTRON_L2_AGENT": "ovn"}}}, "Remove this one"),
        (PackstackSettings, {"packstack": {}, "openstack": {**OPENSTACK, "https": True}}, "with openstack.https"),
    ],
)
def test_a_problem_that_needs_no_host(kind: Any, data: dict[str, Any], text: str) -> None:
    assert text in problems(kind, data)


def test_an_encrypted_directory_has_no_problem() -> None:
    assert problems(KeystoneSettings, {"keystone": {"ldap_domains": {"people": PEOPLE}}}) == ""


def test_mariadb_on_a_host_for_percona() -> None:
    galera = settings_of(fleet({"db": ["db1"]}, {"db1": {"galera": PERCONA}}).inventory.hosts["db1"], Galera)
    (blocker,) = version_blockers("db1", galera, "10.11.6-MariaDB-0+deb12u1")
    assert blocker.startswith("db1 has MariaDB (10.11.6")
