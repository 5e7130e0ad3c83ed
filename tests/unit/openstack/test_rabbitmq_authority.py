"""The members of RabbitMQ move to the CA of a new secret, and trust each other at each moment."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from cryptography import x509

from nornir_stack import Node, Secret, chain, hosts
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.openstack.rabbitmq.replace_ca import replace_authority
from nornir_stack.tasks.openstack.security import install_certificates
from nornir_stack.tasks.openstack.security.install_certificates import ERLANG_AUTHORITY, ERLANG_CERTIFICATE
from nornir_stack.tasks.openstack.topology import CONTROLLER
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

MASTER = "q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9"
MEMBERS = ("c1", "c2")
RELOAD = "ssl_pem_cache_dist"
replace = chain("authority", hosts=CONTROLLER)(replace_authority)


def write_certificates(task):
    node = Node(task)
    install_certificates.write_rabbitmq_certificates(node)
    return node.result()


@pytest.fixture
def site(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return two members with the certificates of the first secret, and a new controller. The inventory has the next secret."""
    monkeypatch.setattr(install_certificates, "write_service_certificate", lambda *_, **__: None)
    settings, names = {"secret": Secret(literal=MASTER)}, [*MEMBERS, "c3"]
    site = scripted(fleet({"controller": names}, {name: {"openstack": settings} for name in names}))
    assert reasons(site.run(write_certificates, limit=hosts(*MEMBERS))) == ""
    settings["secret"] = next_secret(settings["secret"])
    site.changes.clear()
    return site


def issuers(site: Site, path: str) -> list[set[str]]:
    texts = [site[name].files[path].encode() for name in MEMBERS]
    return [{certificate.issuer.rfc4514_string() for certificate in x509.load_pem_x509_certificates(text)} for text in texts]


def trust_each_other(site: Site) -> bool:
    used = set().union(*issuers(site, ERLANG_CERTIFICATE))
    return all(used <= trusted for trusted in issuers(site, ERLANG_AUTHORITY))


@pytest.mark.parametrize("failing", [None, 1, 2])
def test_the_old_ca_goes_last(site: Site, failing: int | None) -> None:
    """The run may fail at the first or the second reload of a member. The new controller takes no part."""
    old = issuers(site, ERLANG_AUTHORITY)[0]
    moments = []

    def reload(_):
        moments.append(trust_each_other(site))
        return Reply(exit_code=1 if len(moments) == failing else 0)

    site["c2"].answer(RELOAD, reload)
    assert site.run(replace()).ok == (failing is None)
    assert reasons(site.run(replace())) == ""
    assert all(moments)
    assert (len(issuers(site, ERLANG_AUTHORITY)[1]), site["c3"].commands(RELOAD)) == (2, [])
    for name in MEMBERS:
        assert site.run(write_certificates, limit=hosts(name)).ok
        assert trust_each_other(site)
    assert not old & set().union(*issuers(site, ERLANG_AUTHORITY))
    assert site.run(replace()).changed == ()


def test_the_first_secret_needs_no_step(site: Site) -> None:
    site.nr.inventory.hosts["c1"].data["openstack"]["secret"] = Secret(literal=MASTER)
    assert site.run(replace()).stages == ()


def test_all_controllers_must_take_part(site: Site) -> None:
    assert "leaves out c2" in site.refusal(replace(), limit=hosts("c1", "c3"))
    site["c2"].reachable = False
    assert "c2" in site.refusal(replace())
