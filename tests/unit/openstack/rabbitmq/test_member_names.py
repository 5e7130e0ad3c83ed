"""RabbitMQ cuts the name of a host at its first dot."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from cryptography import x509

from nornir_stack import bind, hosts
from nornir_stack.tasks.keys.certificate_authority import certificate_names
from nornir_stack.tasks.openstack.rabbitmq.cluster import join_rabbitmq, prepare_rabbitmq, rabbitmq_state
from nornir_stack.tasks.openstack.security.install_certificates import ERLANG_CERTIFICATE
from nornir_stack.tasks.system.facts import _PROBE as FACTS_PROBE
from tests.unit.openstack import cloud_hosts
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    import pytest

    from tests.unit.scripted import Script, Site


def build(scripted: Script, monkeypatch: pytest.MonkeyPatch, *names: str) -> Site:
    for number, name in enumerate(names, 10):
        monkeypatch.setitem(cloud_hosts.ADDRESSES, name, f"192.0.2.{number}")
    site = scripted(cloud_hosts.cloud_fleet({"controller": list(names)}, network_driver="ovn"))
    for name in names:
        cloud_hosts.Units(site[name], "rabbitmq-server")
        site[name].answer("uname -n", name)
        site[name].answer(FACTS_PROBE, site[name]._facts)  # which runs uname too
    return site


def test_a_controller_with_a_domain(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Erlang finds and checks the short name. The state of the cluster has the name of the inventory."""
    site = build(scripted, monkeypatch, "c1.example.net")
    host, on = site["c1.example.net"], hosts("c1.example.net")
    assert reasons(site.run(prepare_rabbitmq, on=on)) == ""
    assert host.files["/etc/rabbitmq/nornir-stack-hosts"] == "192.0.2.10 c1\n"
    assert certificate_names(x509.load_pem_x509_certificate(host.files[ERLANG_CERTIFICATE].encode())) == {"c1"}

    assert reasons(site.run(bind(join_rabbitmq, seed="c2.example.net"), on=on)) == ""
    assert "nodes.1 = rabbit@c2\n" in host.files["/etc/rabbitmq/conf.d/51-nornir-stack-join.conf"]
    assert host.commands("grow rabbit@c1 all")

    host.answer("read the cluster of RabbitMQ", "data\n" + json.dumps({"running_nodes": ["rabbit@c1"]}))
    assert site.run(rabbitmq_state, on=on).value(rabbitmq_state, "c1.example.net").members == ["c1.example.net"]


def test_two_controllers_with_one_short_name(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = build(scripted, monkeypatch, "c.a.net", "c.b.net", "c3")
    assert "differ before the first dot" in site.refusal(prepare_rabbitmq, on=hosts("c3"))
