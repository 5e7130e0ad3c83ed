"""Hosts with Neutron's agents, and the agents that the cloud knows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, observe, settings_of, sh
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.networking.door import open_vswitch
from nornir_stack.tasks.openstack.api.lookups import read_cloud
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.host_name import with_host_name
from nornir_stack.tasks.openstack.config.operator_options import with_defaults
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.existing.network_driver import agent_driver_blockers, require_node_driver
from nornir_stack.tasks.openstack.hosts.keep_running import keep_running
from nornir_stack.tasks.openstack.hosts.systems import require_debian_13
from nornir_stack.tasks.openstack.neutron.bridge_mappings import AGENT_INI, bridge_mappings
from nornir_stack.tasks.openstack.neutron.ovn import join_chassis, metadata_agent, require_own_chassis
from nornir_stack.tasks.openstack.services import neutron
from nornir_stack.tasks.openstack.services.common_options import merge_sections
from nornir_stack.tasks.openstack.services.neutron import OVS_AGENT
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import (
    COMPUTE,
    CONTROLLER,
    NETWORK,
    Topology,
    address_of,
    controller_settings,
    get_topology,
)
from nornir_stack.tasks.system.door import one_uptime_check

# The module may be loaded, built into the kernel, or loadable.
_HAS_KERNEL_MODULE = "[ -d /sys/module/openvswitch ] || modprobe --quiet --dry-run openvswitch 2>/dev/null"
_PACKAGED_MAPPING = "external:br-ex"  # in Debian's package, which does not create the bridge
_NO_BRIDGE = 2  # ovs-vsctl(8), br-exists


@dataclass(frozen=True)
class Agent:
    """An agent of Neutron or a service of Nova, as the cloud's API reports it.

    Attributes:
        host: The host's name.
        binary: The program, such as `neutron-l3-agent`.
        alive: The agent still reports to the cloud.
        mappings: Physical network to bridge. Only Open vSwitch agents and ovn-controller have mappings.
        forced_down: Nova ignores the reports of this service, since an evacuation.
        disabled: The scheduler gives this service no new work.
    """

    host: str
    binary: str
    alive: bool
    mappings: Mapping[str, str]
    forced_down: bool = False
    disabled: bool = False


def require_own_switch(node: Node, topology: Topology) -> None:
    """Raise RefusedError if the host has another network driver, or belongs to another OVN installation."""
    require_node_driver(node, topology.network_driver)
    if topology.network_driver == "ovn":
        require_own_chassis(node, *topology.addresses)


def has_kernel_datapath(node: Node) -> bool:
    """Tell whether Open vSwitch can use the kernel. In a container without its module, it runs in userspace."""
    return observe(node, sh(_HAS_KERNEL_MODULE, label="find Open vSwitch's kernel module"), exit_codes=None).ok


def network_node(task: Task) -> None:
    """Install Open vSwitch with OVN or with Neutron's agents. Only network nodes connect the cloud to the outside."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    require_debian_13(node)
    require_own_switch(node, topology)
    network = task.host.has_parent_group("network")
    system.packages(task, present=(neutron.NETWORK_PACKAGES if network else neutron.COMPUTE_PACKAGES)[topology.network_driver])
    node.run_task(open_vswitch)
    kernel = has_kernel_datapath(node)
    if topology.network_driver == "ovn":
        node.run_task(join_chassis, kernel=kernel)
        node.run_task(bridge_mappings)
        if COMPUTE.matches(task.host):
            node.run_task(metadata_agent)
        return
    configuration = neutron.agent_configuration(
        topology if network else topology.for_compute_node(node.name),
        address_of(task.host),
        kernel=kernel,
        network=network,
        controller=task.host.has_parent_group("controller"),
    )
    if network:
        configuration = with_defaults(node, configuration, neutron.DNS_DEFAULTS)
        name_servers = ",".join(cloud_settings(task.nornir.inventory, NeutronSettings).name_servers)
        dhcp = neutron.AGENT_FILES[neutron.DHCP_AGENT]
        configuration[dhcp] = merge_sections(configuration[dhcp], {"DEFAULT": {"dnsmasq_dns_servers": name_servers}})
    for path, sections in with_host_name(node, configuration).items():
        edit_config(node, path, sections)
    mappings = settings_of(task.host, OpenStackSettings).bridge_mappings
    if not node.gate.pending:
        _remove_packaged_mapping(node, mappings)
    if mappings:
        node.run_task(bridge_mappings)
    with one_uptime_check(node):
        for agent in neutron.AGENT_FILES if network else (OVS_AGENT,):
            files = [neutron.NEUTRON_CONF, neutron.AGENT_FILES[agent]]
            keep_running(node, agent, files)


def _remove_packaged_mapping(node: Node, mappings: Mapping[str, str]) -> None:
    """Remove the package's mapping if its bridge does not exist, or if the inventory declares mappings.

    The agent exits at its start if a mapped bridge does not exist.
    """
    if mappings or node.read("ovs-vsctl", "--timeout=10", "br-exists", "br-ex", exit_codes=None).exit_code == _NO_BRIDGE:
        text = node.read_file(AGENT_INI) or ""
        if get_values(text, "ovs", "bridge_mappings") == (_PACKAGED_MAPPING,):
            edit_config(node, AGENT_INI, {"ovs": {"bridge_mappings": None}})


def agent_status(task: Task) -> Result[tuple[Agent, ...]]:
    """List Neutron's agents and Nova's services, as the cloud's API reports them."""
    node = Node(task)
    return node.result(read_cloud(node, "agents and services", _list_agents))


def _list_agents(cloud: Any) -> tuple[Agent, ...]:
    agents = [Agent(agent.host, agent.binary, bool(agent.is_alive), _mappings_of(agent)) for agent in cloud.network.agents()]
    services = [
        Agent(
            service.host, service.binary, service.state == "up", {}, bool(service.is_forced_down), service.status == "disabled"
        )
        for service in cloud.compute.services()
    ]
    return (*agents, *services)


def _mappings_of(agent: Any) -> dict[str, str]:
    reported = agent.configuration or {}
    of_ovn = (pair.strip().split(":", 1) for pair in (reported.get("bridge-mappings") or "").split(",") if ":" in pair)
    return dict(reported.get("bridge_mappings") or of_ovn)


def list_physical_networks(cloud: Any) -> list[str]:
    """List the physical networks that an agent maps to a bridge."""
    return sorted({name for agent in cloud.network.agents() for name in _mappings_of(agent)})


def switch_agent(inventory: Inventory) -> str:
    """Return the program that controls Open vSwitch on the network and compute nodes of the declared cloud."""
    return neutron.SWITCH_AGENT[controller_settings(inventory).network_driver]


def expected_agents(inventory: Inventory) -> tuple[tuple[str, str], ...]:
    """Return the host and the program of every agent that the declared cloud has."""
    network, compute = NETWORK.resolve(inventory), COMPUTE.resolve(inventory)
    if not network and not compute:
        return ()
    switch = switch_agent(inventory)
    found = [(host, binary) for host in network for binary in (neutron.AGENT_FILES if switch == OVS_AGENT else (switch,))]
    found += [(host, switch) for host in compute if host not in network]
    if switch != OVS_AGENT:
        found += [(host, neutron.OVN_METADATA_AGENT) for host in compute]
    found += [(host, "nova-compute") for host in compute]
    found += [(host, binary) for host in CONTROLLER.resolve(inventory) for binary in ("nova-conductor", "nova-scheduler")]
    return tuple(found)


def agent_problems(
    survey: Survey[tuple[Agent, ...]], *, expected: Sequence[tuple[str, str]], allow_evacuated: bool = False
) -> list[str]:
    """Return a problem for each expected agent that does not report to the cloud.

    Args:
        survey: The agents that the cloud knows.
        expected: Host and program of each agent.
        allow_evacuated: Ignore an evacuated compute node. It cannot report until `nova.add_node` returns it to service.
    """
    problems = survey.missing_problems()
    for agents in survey.values():
        switch = next((binary for _, binary in expected if binary in neutron.SWITCH_AGENT.values()), "")
        if switch and (blockers := agent_driver_blockers(switch, {agent.binary for agent in agents})):
            return blockers
        alive = {(agent.host, agent.binary): agent.alive for agent in agents}
        evacuated = {(agent.host, agent.binary) for agent in agents if agent.forced_down}
        for host, binary in expected:
            if (host, binary) in evacuated:
                if not allow_evacuated:
                    problems.append(f"{host} was evacuated. To return it to service, run nova.add_node node={host}.")
            elif not alive.get((host, binary)):
                since = "no longer reports" if (host, binary) in alive else "never reported"
                problems.append(f"{host}: {binary} {since} to the cloud. Read its log. If that shows no cause, restart it.")
    return problems


def bridge_mapping_problems(
    survey: Survey[tuple[Agent, ...]], *, expected: Mapping[str, str], nodes: Sequence[str], binary: str = OVS_AGENT
) -> list[str]:
    """Return a problem for each network node whose agent does not report these mappings.

    Args:
        survey: The agents that the cloud knows.
        expected: Physical network to bridge.
        nodes: The network nodes.
        binary: The agent's program.
    """
    problems = agent_problems(survey, expected=[(node, binary) for node in nodes])
    for agents in survey.values():
        for agent in agents:
            if agent.binary == binary and agent.host in nodes and agent.alive:
                problems += [
                    f"{agent.host}: the agent maps {network} to {agent.mappings.get(network, 'no bridge')}, not to {bridge}"
                    for network, bridge in expected.items()
                    if agent.mappings.get(network) != bridge
                ]
    return problems
