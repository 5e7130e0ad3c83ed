"""Each command that depends on the virtual IPs or on the network driver refuses a cloud without them, before any change."""

from importlib import import_module

import pytest

import nornir_stack
from nornir_stack import Node, bind, hosts
from nornir_stack.tasks import openstack
from nornir_stack.tasks import site as site_commands
from nornir_stack.tasks.maintenance.audit import audit
from nornir_stack.tasks.openstack.firewall.deploy import RULES
from nornir_stack.tasks.openstack.neutron.agents import Agent, agent_problems, network_node
from nornir_stack.tasks.openstack.neutron.compute_bridges import compute_bridges
from nornir_stack.tasks.openstack.neutron.ml2_config import ml2_config
from nornir_stack.tasks.openstack.neutron.provider_networks import bridges
from nornir_stack.tasks.openstack.nova.nodes.compute_node import compute_node
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNodes, list_compute_nodes
from nornir_stack.tasks.openstack.security.secret_record import record_secret
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF, OVN_CONTROLLER, OVS_AGENT
from nornir_stack.tasks.site.backups.host_state import HostState, host_state
from tests.unit.cli.clouds import init_cloud
from tests.unit.maintenance.models import stand_in
from tests.unit.openstack.cloud_hosts import Units

ADD_DRIVER = "Add the line 'network_driver: openvswitch'"
COMMANDS = [
    openstack.deploy(),
    openstack.deploy_firewall(),
    openstack.renew_certificates(),
    openstack.nova.add_node(node="host1"),
    openstack.neutron.deploy_networks(),
    openstack.neutron.deploy_projects(),
    site_commands.deploy_cloud(),
    site_commands.change_secret(),
    site_commands.backup(),
    site_commands.restore(),
    audit(),
]


def answer(value):
    return lambda task: Node(task).result(value)


@pytest.fixture
def site(scripted, tmp_path, monkeypatch):
    """Return the cloud of `init --cloud` without a declared driver. Its control VM exists, and has old rules."""
    init_cloud(tmp_path)
    nr = nornir_stack.open(tmp_path / "inventory")
    nr.inventory.defaults.data["openstack"].pop("network_driver", None)
    site = scripted(nr)
    assert site.run(record_secret, on=hosts("control1")).ok
    site.changes.clear()
    site["host1"].files["/etc/libvirt/qemu/control1.xml"] = ""
    site["control1"].files[RULES] = "old"
    for name in ("host1", "control1"):
        site[name].answer("read addresses and routes")
    stand_in(monkeypatch, list_compute_nodes, answer(ComputeNodes((), declared=("host1",), switch_agent=OVN_CONTROLLER)))
    stand_in(monkeypatch, host_state, answer(HostState()))
    stand_in(monkeypatch, import_module(audit.__module__).readable_secrets, answer(()))
    monkeypatch.setattr("nornir_stack.tasks.openstack.installation.preflight.check_machines", lambda _: [])
    return site


@pytest.mark.parametrize("command", [*COMMANDS, openstack.nova.deploy_console()], ids=lambda command: command.name)
def test_a_cloud_without_virtual_ips_must_be_converted(site, command):
    site["control1"].files["/etc/keystone/fernet-keys/0"] = "key"
    for name in ("host1", "control1"):
        site[name].answer("read addresses and consoles", "\035\035")
    assert "built without virtual IPs. Run site.convert_cloud" in site.refusal(command)


def test_an_inventory_without_virtual_ips_does_not_leave_old_rules_in_place(site):
    """They may admit the new network."""
    del site.nr.inventory.hosts["control1"].data["loadbalancer"]["public"]
    assert "run site.convert_cloud" in site.refusal(openstack.neutron.deploy_projects())


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command.name)
def test_a_cloud_with_open_vswitch_must_declare_it(site, command):
    site["control1"].files |= {NEUTRON_CONF: "[database]\nconnection = mysql://neutron\n", ML2_CONF: ""}
    assert ADD_DRIVER in site.refusal(command)


def test_the_server_of_a_cloud_with_open_vswitch_gets_no_options_of_ovn(site):
    site["control1"].files |= {NEUTRON_CONF: "[database]\nconnection = mysql://neutron\n", ML2_CONF: ""}
    assert ADD_DRIVER in site.refusal(ml2_config, on=hosts("control1"))


@pytest.mark.parametrize("task", [network_node, compute_node, bridges, compute_bridges])
def test_a_node_with_open_vswitch_stays_unchanged(site, task):
    Units(site["host1"], OVS_AGENT)
    assert ADD_DRIVER in site.refusal(task, on=hosts("host1"))


def test_an_agent_that_only_runs_shows_the_driver_of_a_cloud_of_others(site):
    """Otherwise the mapping would go to OVN, and the task would succeed without an effect."""
    del site.nr.inventory.hosts["control1"].data["loadbalancer"]["public"]
    Units(site["host1"], OVS_AGENT).enabled.clear()
    mapping = bind(openstack.neutron.bridge_mappings, mappings={"physnet2": "br-ex2"})
    assert ADD_DRIVER in site.refusal(mapping, on=hosts("host1"))


def test_the_agents_of_an_older_cloud_show_its_driver(site, monkeypatch):
    """Its node keeps its files, so no host is asked."""
    nodes = ComputeNodes((), (("id", "host1", OVS_AGENT),), ("host1",), OVN_CONTROLLER)
    stand_in(monkeypatch, import_module(openstack.nova.add_node.__module__).list_compute_nodes, answer(nodes))
    assert ADD_DRIVER in site.refusal(openstack.nova.add_node(node="host1"))
    agents = nornir_stack.Survey({"shop": (Agent("host1", OVS_AGENT, True, {}),)})
    assert ADD_DRIVER in agent_problems(agents, expected=[("host1", OVN_CONTROLLER)])[0]
