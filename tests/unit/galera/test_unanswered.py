"""A question without an answer fails the command. It never counts as an answer that all is well."""

from unittest.mock import Mock

import pytest

from nornir_stack import ConnectError, ConnectReason, DatabaseError, hosts
from nornir_stack.tasks import galera as commands
from tests.unit.scripted import lose_answer


def deny(cluster, name, query):
    cluster.site[name].answer_sql(query, Mock(side_effect=DatabaseError(name, 1227, "Access denied")))


@pytest.mark.parametrize(
    ("command", "step"),
    [*((commands.deploy, step) for step in ("clients", "differences", "clear text", "result")), (commands.recover, "result")],
)
def test_a_member_misses_one_read(galera, monkeypatch, command, step):
    cluster = galera()
    cluster.encrypt()
    sentence = lose_answer(monkeypatch, step, "db1")
    assert sentence in cluster.fail(command())


@pytest.mark.parametrize("command", [commands.deploy, lambda: commands.rolling_restart(only_changed=False)])
def test_unknown_clients_are_not_no_clients(galera, command):
    cluster = galera()
    deny(cluster, "db2", "AS skip_name_resolve")
    assert "could not be asked who uses it: Access denied" in cluster.refuse(command())


@pytest.mark.parametrize("command", [commands.check_tls, commands.recover])
def test_an_unknown_encryption_is_not_a_stopped_server(galera, command):
    cluster = galera()
    deny(cluster, "db2", "LIKE 'wsrep_provider_options'")
    assert "Access denied" in cluster.refuse(command())


def test_the_certificates_of_a_server_that_does_not_answer(galera):
    cluster = galera()
    deny(cluster, "db2", "SHOW GLOBAL STATUS")
    cluster.site["db2"].answer("read which forwarding")
    assert "The server on db2 is running, but could not be asked" in cluster.refuse(commands.check_tls())


def test_silent_members_are_not_known_to_be_down(galera):
    assert "No member is known to be Synced" in galera("gone", "gone", "gone").refuse(commands.remove_accounts())


def test_an_arbitrator_needs_answers(galera, monkeypatch):
    """Its state decides about a restart, the members have its CA, and only a Primary member counts its vote."""
    cluster = galera("down A 9", "down A 9", arbitrators=1)
    assert "no vote is known to count" in cluster.fail(commands.deploy_arbitrator())
    cluster.site["arb1"].answer("systemctl is-active garb", Mock(side_effect=RuntimeError("no systemd")))
    assert "no systemd" in cluster.site.run(commands.deploy_arbitrator()).stage("arbitrators").problems[0]
    sentence = lose_answer(monkeypatch, "certificates", "db1")
    assert sentence in cluster.fail(commands.deploy_arbitrator())


def test_a_health_endpoint_that_cannot_be_asked_is_not_a_closed_one(galera):
    site = galera().site
    site["db1"].sockets["10.0.0.1", 9200] = Mock(side_effect=ConnectError("forwarding is off", ConnectReason.FORBIDDEN))
    assert "forwarding is off" in site.refusal(commands.check_health, on=hosts("db1"))
