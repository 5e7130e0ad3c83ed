"""`neutron.deploy_networks` and `neutron.deploy_projects`: the declared provider networks and projects."""

from functools import partial

from nornir_stack import Check, OpenStackClient, RefusedError, Run, bind, chain, hosts
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, cloud_settings, skipped_cloud_blockers
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.firewall.deploy import update_firewall
from nornir_stack.tasks.openstack.hosts.restart_in_turn import take_turns
from nornir_stack.tasks.openstack.neutron.agents import agent_status, bridge_mapping_problems, switch_agent
from nornir_stack.tasks.openstack.neutron.compute_bridges import compute_bridges
from nornir_stack.tasks.openstack.neutron.ml2_config import ml2_config
from nornir_stack.tasks.openstack.neutron.projects_and_quotas import project
from nornir_stack.tasks.openstack.neutron.provider_networks import bridges, provider_network
from nornir_stack.tasks.openstack.service_probe import service_status, services_not_answering
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK

_TIMEOUT = 120.0  # seconds until Neutron's server answers and its agents report, after a restart


@chain("neutron.deploy_networks", hosts=CLOUD, needs=[OpenStackClient])
def deploy_networks(run: Run) -> None:
    """Create the declared provider networks, from the bridges of the network nodes to the subnets.

    The chain restarts Neutron's server and agents only if their files changed. It creates the networks after all agents report
    the new bridge mappings. Compute nodes get the bridges too, if they have a NIC for them.
    The chain first updates the rules of `openstack.deploy_firewall`, so that instances cannot reach the hosts through a new network.
    """
    inventory = run.inventory
    networks = cloud_settings(inventory, NeutronSettings).provider_networks
    run.refuse(skipped_cloud_blockers(inventory))
    if not networks:
        raise RefusedError(
            "The inventory has no provider network. Declare neutron: provider_networks: on the host of the role cloud."
        )

    update_firewall(run)
    mappings = {network.physical_network: network.bridge for network in networks.values()}
    nodes = NETWORK.resolve(inventory)
    mapping_problems = partial(bridge_mapping_problems, expected=mappings, binary=switch_agent(inventory))
    server_answers = Check(service_status, partial(services_not_answering, kinds=("network",)), CONTROLLER, timeout=_TIMEOUT)
    take_turns(run, "server", ml2_config, CONTROLLER.resolve(inventory), after=server_answers)
    for node in nodes:  # the later ones cannot report their bridges yet
        agent_reports = Check(agent_status, partial(mapping_problems, nodes=[node]), CLOUD, timeout=_TIMEOUT)
        run.stage(f"bridges on {node}" if len(nodes) > 1 else "bridges", [bridges], hosts(node), after=agent_reports)
    if compute_nodes := (COMPUTE - NETWORK).resolve(inventory):
        run.stage("compute bridges", [compute_bridges], hosts(*compute_nodes), serial=1)
    run.stage("networks", [bind(provider_network, network=name) for name in networks], CLOUD)


@chain("neutron.deploy_projects", hosts=CLOUD, needs=[OpenStackClient])
def deploy_projects(run: Run) -> None:
    """Create the declared projects, each with its network, router, quotas, users and security group.

    The chain first updates the rules of `openstack.deploy_firewall`, so that the network of a project never counts as private.
    """
    projects = cloud_settings(run.inventory, NeutronSettings).projects
    run.refuse(skipped_cloud_blockers(run.inventory))
    if not projects:
        raise RefusedError("The inventory has no project. Declare neutron: projects: on the host of the role cloud.")
    update_firewall(run)
    run.stage("projects", [bind(project, project=name) for name in projects], CLOUD)
