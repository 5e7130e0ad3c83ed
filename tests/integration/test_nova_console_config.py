"""Problems that the chains find in the files of a cloud's hosts: settings in nova.conf, and a missing CA certificate."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.keystone.ldap import deploy_ldap
from nornir_stack.tasks.openstack.nova.console.console_check import NOVA_CONF
from nornir_stack.tasks.openstack.nova.spice_consoles import console_config, deploy_console
from tests.integration.cloud_lab import address, cloud, enter, well

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

pytestmark = pytest.mark.cloud
SETTINGS = {
    "secret": Secret(literal="the-files-labs-master-q8Zr1mVx"),
    "admin_password": Secret(literal="the-files-labs-admin"),
}
PEOPLE = {
    "url": "ldap://10.0.0.9",
    "suffix": "dc=example,dc=test",
    "user": "uid=keystone,cn=sysaccounts,cn=etc,dc=example,dc=test",
    "password": Secret(literal="the-files-labs-reader"),
    "ca": "/etc/ipa/ca.crt",
}
# The same settings on all hosts: a wrong address, an https URL without a certificate, and VNC in addition to SPICE.
SPICE = """[DEFAULT]
web=/usr/share/spice-html5
[vnc]
enabled=True
[spice]
html5proxy_base_url=https://192.168.1.100:6082/spice_auto.html
server_listen=0.0.0.0
server_proxyclient_address=172.16.10.100
enabled=True
keymap=en-us
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("c1", "n1", "n2")
    for node in ("c1", "n1", "n2"):
        enter(lab, node, 'mkdir -p /etc/nova; printf %s "$1" >/etc/nova/nova.conf', SPICE)
    return lab


@pytest.fixture
def nr(lab: Lab, tmp_path: Path) -> Nornir:
    data = {"openstack": SETTINGS, "keystone": {"ldap_domains": {"people": PEOPLE}}}
    return cloud(lab, tmp_path, {"controller": ["c1"], "compute": ["n1", "n2"]}, {"defaults": data})


def files(lab: Lab) -> list[str]:
    return [enter(lab, node, f"stat -c '%Y %i' {NOVA_CONF}; cat {NOVA_CONF}") for node in ("c1", "n1", "n2")]


def test_what_keeps_screens_from_being_seen(lab: Lab, nr: Nornir) -> None:
    """A dry run reports the wrong console settings and changes no file.

    After console_config corrected the files, a second run changes nothing, and a dry run reports no problem.
    """
    before = files(lab)
    plan = deploy_console().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    said = "\n".join(reason for stage in plan.stages for reason in stage.decided)
    for wanted in (
        "c1: users get an https URL, but the proxy has no certificate",
        "n1: the proxy connects to 172.16.10.100 (server_proxyclient_address), but the host has only",
        "n1 and n2 have the same server_proxyclient_address: 172.16.10.100.",
    ):
        assert wanted in said
    assert files(lab) == before
    settle = Chain("settle", Stage("settings", [console_config], role("compute") | role("controller")))
    well(settle.run(nr))
    assert f"server_proxyclient_address={address(lab, 'n2')}" in enter(lab, "n2", f"cat {NOVA_CONF}")
    after = files(lab)
    assert well(settle.run(nr)).changed == ()
    assert files(lab) == after
    again = deploy_console().run(nr, dry_run=True)
    assert [reason for stage in again.stages for reason in stage.decided] == []


def test_a_directorys_ca_has_to_be_there(lab: Lab, nr: Nornir) -> None:
    """If the LDAP server's CA certificate is missing on the controller, deploy_ldap refuses and changes nothing."""
    report = deploy_ldap().run(nr)
    assert report.exit_code == 1
    assert report.changed == ()
    assert "c1: /etc/ipa/ca.crt does not exist" in report.stage("certificates").host("c1").error
    assert lab.enter("c1", "test", "-e", "/etc/keystone").returncode == 1
