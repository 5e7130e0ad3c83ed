"""The users of RabbitMQ, and what a compute node may do there."""

import re

import pytest

from nornir_stack import hosts
from nornir_stack.tasks.openstack.rabbitmq.permissions import node_bindings, node_permissions
from nornir_stack.tasks.openstack.rabbitmq.user import rabbitmq
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.rabbitmq.broker import Broker

RANDOM = "0f" * 16
NODE = "compute-node.n1"


@pytest.fixture
def site(scripted):
    return scripted(cloud_fleet({"controller": ["c1"], "compute": ["c1", "n1"]}))


@pytest.fixture
def broker(site):
    broker = Broker(site["c1"])
    assert site.run(rabbitmq, on=hosts("c1")).ok
    return broker


def run_again(site):
    site.changes.clear()
    assert site.run(rabbitmq, on=hosts("c1")).ok
    return site.changes


def test_only_the_services_reach_both_virtual_hosts(site, broker):
    """guest is gone, a controller needs no user of its own, and a second run changes nothing."""
    assert set(broker.hashes) == {"openstack", NODE}
    assert set(broker.permissions) == {("openstack", "/"), ("openstack", "services"), (NODE, "/")}
    assert run_again(site) == []


@pytest.mark.usefixtures("broker")
def test_a_node_never_has_permissions_without_the_limits_of_its_topics(site):
    changes = [change for change in site.changes if NODE in change]
    assert "the topics of" in changes[-2]
    assert "the permissions of" in changes[-1]


def test_only_what_differs_is_set_again(site, broker):
    """A run was interrupted, or the secret has changed."""
    broker.set_password(NODE, "an old one")
    broker.permissions["openstack", "/"]["read"] = "^x"
    del broker.topics[NODE, "nova"]
    assert run_again(site) == [
        "c1: the permissions of openstack in the virtual host /",
        f"c1: end the old password of {NODE}",
        f"c1: close the connections of {NODE}",
        f"c1: the user {NODE} of RabbitMQ",
        f"c1: the topics of {NODE} in the exchange nova",
    ]


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_no_connection_outlives_its_password(site, broker, is_interrupted):
    """An interrupted run has left the user without a password. The connections of other users stay."""
    broker.set_password("openstack", "an old one")
    if is_interrupted:
        broker.hashes["openstack"] = ""
    broker.connected = {"openstack", NODE}
    run_again(site)
    assert broker.connected == {NODE}
    assert run_again(site) == []


def test_the_user_of_a_former_node_is_deleted(site, broker):
    """The operator's users stay, also guest with another password."""
    for user in ("compute-node.gone", "monitoring", "guest"):
        broker.set_password(user, "a word")
    assert run_again(site) == ["c1: delete the user compute-node.gone of RabbitMQ"]


@pytest.mark.parametrize(
    ("name", "rights"),
    [
        ("nova", "configure write read"),
        ("compute", "configure write read"),
        ("compute.n1.lan", "configure write read"),
        (f"compute_fanout_{RANDOM}", "configure write read"),
        (f"reply_{RANDOM}", "configure write read"),
        ("scheduler_fanout", "configure write"),
        ("notifications.sample", "configure write"),
        ("amq.default", "write"),
        ("compute.n1xlan", ""),
        ("compute.n1.lan2", ""),
        ("conductor", ""),
        (f"conductor_fanout_{RANDOM}", ""),
        (f"scheduler_fanout_{RANDOM}", ""),
        ("neutron", ""),
        ("q-plugin", ""),
    ],
)
def test_the_exchanges_and_queues_of_a_node(name, rights):
    permissions = vars(node_permissions("n1.lan", has_ovs_agent=False))
    assert [right for right, pattern in permissions.items() if re.search(pattern, name)] == rights.split()


@pytest.mark.parametrize(
    ("name", "is_readable"),
    [
        ("neutron", True),
        ("q-agent-notifier-security_group-update.n1", True),
        ("q-agent-notifier-l2population-update.n1.n1", True),
        (f"neutron-vo-Port-1.10_fanout_{RANDOM}", True),
        ("q-agent-notifier-port-update.n2", False),
        ("q-plugin", False),
        ("l3_agent", False),
    ],
)
def test_the_queues_of_the_agent_of_open_vswitch(name, is_readable):
    assert bool(re.search(node_permissions("n1", has_ovs_agent=True).read, name)) == is_readable


@pytest.mark.parametrize(
    "key", ["#", "*", "compute.*", "compute.n2", "conductor", "q-plugin", "q-agent-notifier-port-update.#"]
)
def test_a_node_gets_no_copies_of_other_calls(key):
    for pattern in node_bindings("n1", has_ovs_agent=True).values():
        assert not re.search(pattern, key)
