"""A compute node has its own accounts from `nova.add_node` until `nova.remove_node`, and no login of a service."""

from urllib.parse import urlsplit

import pytest

from nornir_stack import chain, hosts
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.keystone import node_users
from nornir_stack.tasks.openstack.keystone.node_users import register_nodes
from nornir_stack.tasks.openstack.neutron.agents import network_node
from nornir_stack.tasks.openstack.nova.manage_nodes import add_node, remove_node
from nornir_stack.tasks.openstack.nova.nodes.compute_node import compute_node
from nornir_stack.tasks.openstack.nova.nodes.node_accounts import give_accounts, revoke_accounts
from nornir_stack.tasks.openstack.security.node_policies import node_policies, policy_file
from nornir_stack.tasks.openstack.services import ceilometer, cinder, neutron, nova, octavia
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.openstack.cloud_hosts import cloud_fleet, has_firewall
from tests.unit.openstack.memory_cloud import ComputeCloud
from tests.unit.openstack.nova.compute_hosts import Cell
from tests.unit.openstack.nova.test_nodes_guards import DRAINED, build
from tests.unit.openstack.rabbitmq.broker import Broker

N1, N2, DELEGATE = "compute-node.n1", "compute-node.n2", "nova-delegate"


@pytest.fixture
def cloud(monkeypatch):
    """Return a cloud whose Keystone keeps users, their passwords and their roles."""
    cloud = ComputeCloud(monkeypatch)
    cloud.add("role", "service")
    for kind in ("project", "role", "user"):
        cloud.effects[f"create_{kind}"] = lambda kind=kind, **values: cloud.add(kind, values["name"], **values)

    def assign(project, user, role):
        cloud.add("role_assignment", "", scope_project_id=project.id, user={"id": user.id}, role={"id": role.id})

    def can_log_in(_, topology, user):
        return cloud.item("user", user).password == topology.password(f"keystone {user}").reveal()

    cloud.effects["assign_project_role_to_user"] = assign
    monkeypatch.setattr(node_users, "can_log_in", can_log_in)
    return cloud


@pytest.fixture
def site(scripted):
    return build(scripted)


def users_of(cloud):
    return {user.name for user in cloud.items["user"]}


def roles_of(cloud, user):
    return {grant.role["id"] for grant in cloud.items["role_assignment"] if grant.user["id"] == user}


def test_no_node_is_an_administrator(site, cloud):
    """A second run changes nothing."""
    assert site.run(register_nodes, on=CLOUD).ok
    assert roles_of(cloud, N1) == roles_of(cloud, N2) == {"service", "compute-node"}
    assert roles_of(cloud, DELEGATE) == {"service", "compute-node", DELEGATE}
    assert {grant.scope_project_id for grant in cloud.items["role_assignment"]} == {"compute-nodes"}
    assert cloud.item("user", N1).password != cloud.item("user", N2).password
    assert cloud.item("user", N1).options == {"ignore_lockout_failure_attempts": True}
    assert site.run(register_nodes, on=CLOUD).changed == ()


def test_an_old_password_and_the_user_of_a_former_node_stop_working(site, cloud):
    """The secret has changed, or a restore has brought them back. Other users stay."""
    assert site.run(register_nodes, on=CLOUD).ok
    cloud.item("user", N1)["password"] = "an old one"
    cloud.add("user", "compute-node.gone", domain_id="default")
    cloud.add("user", "compute-node.ldap", domain_id="company")
    cloud.add("user", "alice", domain_id="default")
    site.changes.clear()
    assert site.run(register_nodes, on=CLOUD).ok
    assert site.changes == ["cloud1: delete the user compute-node.gone", f"cloud1: set the password of the user {N1}"]


def test_a_cloud_without_instances_gets_no_such_users(scripted, cloud):
    site = scripted(cloud_fleet({"controller": ["c1"]}))
    assert site.run(register_nodes, on=CLOUD).ok
    assert cloud.requests == []


def test_the_accounts_of_a_node_exist_from_its_addition_until_its_removal(site, cloud, monkeypatch):
    """They and their rules exist before the node gets its files. The other node may have been removed, and gets none."""
    for name in ("c1", "n1", "n2"):
        has_firewall(site[name], monkeypatch)
    Cell(site["c1"], monkeypatch)
    broker = Broker(site["c1"])
    site["c1"].files[neutron.NEUTRON_CONF] = ""
    cloud.state.at("n1").update(DRAINED)
    assert site.run(add_node(node="n1")).ok
    files = next(number for number, change in enumerate(site.changes) if change.endswith("neutron.conf"))
    for needed in (policy_file("neutron"), f"the user {N1} of RabbitMQ", f"create the user {N1}"):
        assert any(needed in change for change in site.changes[:files])
    assert (users_of(cloud), set(broker.hashes)) == ({DELEGATE, N1}, {"openstack", N1})

    assert site.run(register_nodes, on=CLOUD).ok
    broker.set_password(N2, "a word")
    assert site.run(give(node="n1")).changed == ()
    cloud.state.at("n1").update(DRAINED)
    assert site.run(remove_node(node="n1")).ok
    assert users_of(cloud) == {DELEGATE, N2}
    assert set(broker.hashes) == {"openstack", N2}


def test_only_an_installed_service_gets_its_rules_early(site):
    """The package creates the folder of another one."""
    site["c1"].files[nova.NOVA_CONF] = ""
    assert site.run(node_policies, on=hosts("c1")).ok
    assert [path for path in site["c1"].files if "policy.d/" in path] == [policy_file("nova")]


@chain("accounts", hosts=CLOUD)
def revoke(run):
    revoke_accounts(run, "n1")


@chain("accounts", hosts=CLOUD)
def give(run, node: str):
    give_accounts(run, hosts("c1"), node)


@pytest.mark.usefixtures("cloud")
def test_accounts_are_revoked_while_a_controller_is_down(scripted):
    """A second run finds nothing to do. Without any RabbitMQ, the command must not succeed."""
    site = scripted(cloud_fleet({"controller": ["c1", "c2"], "compute": ["n1"]}))
    Broker(site["c2"]).set_password(N1, "a word")
    site["c1"].reachable = False
    assert site.run(revoke()).ok
    assert site.changes == [f"c2: delete the user {N1} of RabbitMQ"]
    assert site.run(revoke()).changed == ()
    site.changes.clear()
    site["c2"].answer("read the cluster of RabbitMQ", "data\n")
    assert "has a running RabbitMQ" in site.refusal(revoke())


@pytest.mark.usefixtures("cloud")
def test_a_cloud_of_others_and_a_controller_have_no_such_accounts(scripted):
    site = scripted(cloud_fleet({"controller": ["c1"], "compute": ["c1", "n1"]}, virtual_ips=False))
    assert site.run(revoke()).ok
    assert site.run(give(node="c1")).ok
    assert site["c1"].sent == []


def test_a_node_gets_only_its_own_logins(site):
    """The node of an older deployment had those of the services."""
    topology = get_topology(site.nr.inventory)
    shared = [topology.password(purpose).reveal() for purpose in ("messages", "keystone nova", f"keystone {DELEGATE}")]
    site["n1"].files[nova.NOVA_CONF] = f"[DEFAULT]\ntransport_url = {shared[0]}\n[placement]\npassword = {shared[1]}\n"
    for task in (network_node, compute_node):
        assert site.run(task, on=hosts("n1")).ok
    files = {path: text for path, text in site["n1"].files.items() if path.startswith("/etc/")}
    assert [path for path, text in files.items() if any(password in text for password in shared)] == []
    for path in (nova.NOVA_CONF, neutron.NEUTRON_CONF):
        assert urlsplit(get_values(files[path], "DEFAULT", "transport_url")[0]).username == N1
    for section in ("placement", "neutron", "service_user"):
        assert get_values(files[nova.NOVA_CONF], section, "username") == (N1,)
        assert get_values(files[nova.NOVA_CONF], section, "project_name") == ("compute-nodes",)


def test_the_agent_of_ceilometer_logs_in_as_its_node(site):
    options = ceilometer.ceilometer_configuration(get_topology(site.nr.inventory).for_compute_node("n1"))
    assert options[ceilometer.CEILOMETER_CONF]["service_credentials"]["username"] == N1


def test_a_controller_keeps_the_logins_of_nova(site):
    """Its nova-compute shares nova.conf with the API. The tokens that can reach a compute node are no administrator's."""
    topology = get_topology(site.nr.inventory)
    assert topology.for_compute_node("c1") == topology
    options = nova.NOVA.configuration(topology)[nova.NOVA_CONF]
    assert (options["neutron"]["username"], options["neutron"]["project_name"]) == ("nova", "service")
    assert (options["service_user"]["username"], options["service_user"]["project_name"]) == (DELEGATE, "compute-nodes")


@pytest.mark.parametrize("service", [cinder.CINDER, octavia.OCTAVIA], ids=lambda service: service.name)
def test_services_that_no_node_calls_have_their_own_virtual_host(site, service):
    options = service.configuration(get_topology(site.nr.inventory))[f"/etc/{service.name}/{service.name}.conf"]
    assert options["DEFAULT"]["transport_url"].reveal().endswith(":5671/services")
