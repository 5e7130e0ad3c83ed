"""Ask Nova, Neutron and Cinder for their programs. One that hangs still has its process, but no longer reports."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_address
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import BoundTask, Node, OpenStackClient, Result, Survey, bind
from nornir_stack.tasks.openstack.neutron.agents import Agent, agent_problems, agent_status, expected_agents
from nornir_stack.tasks.openstack.services.cinder import BACKUP, CEPH_BACKEND
from nornir_stack.tasks.openstack.status.expected_units import kind_of, required_units
from nornir_stack.tasks.openstack.status.redundancy import HostParts
from nornir_stack.tasks.openstack.topology import get_topology

_VOLUME = "cinder-volume"
_CINDER_PROGRAMS = ("cinder-scheduler", _VOLUME, BACKUP)
_TAKE_WORK = {"nova-compute": ("instances", "compute"), _VOLUME: ("volumes", "volume"), BACKUP: ("backups", "volume")}
_CONDUCTOR = "nova-conductor"  # it stores the reports of nova-compute


@dataclass(frozen=True)
class ApiAnswer:
    """What Keystone, Nova, Neutron and Cinder tell a client.

    Attributes:
        silent: Host and unit of each program that has stopped to report. One that others need comes first.
        closed: What tenants cannot create, because all its services are disabled.
    """

    problems: tuple[str, ...]
    silent: tuple[tuple[str, str], ...] = ()
    warnings: tuple[str, ...] = ()
    closed: tuple[str, ...] = ()


def ask_apis(inventory: Inventory, found: Mapping[str, HostParts]) -> BoundTask[ApiAnswer]:
    """Return the task that asks for the programs of these hosts."""
    expected = [(host, binary) for host, binary in expected_agents(inventory) if host in found]
    has_ceph = bool(get_topology(inventory).ceph)
    ceph_host = next((host for host, own in found.items() if own.has_virtual_ip), "")
    for host in found:
        for program in map(kind_of, required_units(inventory.hosts[host], inventory)):
            is_standby = program == _VOLUME and has_ceph and host != ceph_host
            if program in _CINDER_PROGRAMS and not is_standby:
                expected.append((host, program))
    return bind(check_apis, expected=tuple(expected), ceph_host=ceph_host)


def check_apis(task: Task, *, expected: Sequence[tuple[str, str]], ceph_host: str = "") -> Result[ApiAnswer]:
    """Log in at the virtual IP, and ask for these programs, each with its host. `ceph_host` runs cinder-volume for Ceph."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    cloud = OpenStackClient(node)
    cloud.read("the services of the catalog", lambda api: list(api.identity.services()))
    agents: list[Agent] = []
    warnings: list[str] = []
    if topology.runs_instances:
        agents += agent_status(task).value
        warnings += cloud.read("the addresses of the provider networks", describe_full_networks)
    if topology.has_volumes:
        for service in cloud.read("Cinder's services", lambda api: list(api.block_storage.services())):
            name = service.host.partition("@")[0]
            host = ceph_host if name == CEPH_BACKEND else name
            agents.append(Agent(host, service.binary, service.state == "up", {}, disabled=service.status == "disabled"))
    agents.sort(key=lambda agent: agent.alive)  # of two entries for a program, the last one counts
    alive = {(agent.host, agent.binary): agent.alive or agent.forced_down for agent in agents}
    silent = [(host, binary) for host, binary in expected if alive.get((host, binary)) is False]
    silent.sort(key=lambda program: program[1] != _CONDUCTOR)
    problems = agent_problems(Survey({node.name: tuple(agents)}), expected=expected)
    units = tuple((host, f"{binary}.service") for host, binary in silent)
    return node.result(ApiAnswer(tuple(problems), units, tuple(warnings), _describe_disabled(agents)))


def _describe_disabled(agents: Sequence[Agent]) -> tuple[str, ...]:
    problems = []
    for binary, (work, command) in _TAKE_WORK.items():
        running = [agent for agent in agents if agent.binary == binary and agent.alive]
        if running and all(agent.disabled for agent in running):
            problems.append(
                f"Tenants get no new {work}, because each {binary} is disabled. `openstack {command} service list` shows the hosts."
                f" Enable one with `openstack {command} service set --enable HOST {binary}`."
            )
    return tuple(problems)


def describe_full_networks(cloud: Any) -> list[str]:
    """Name the provider networks that have no address left for a router or a floating IP."""
    warnings = []
    for network in cloud.network.networks(is_router_external=True):
        pools = []
        for subnet in cloud.network.subnets(network_id=network.id, ip_version=4):
            pools += [
                range(int(IPv4Address(pool["start"])), int(IPv4Address(pool["end"])) + 1) for pool in subnet.allocation_pools
            ]
        used = set()
        for port in cloud.network.ports(network_id=network.id):
            used |= {int(ip_address(fixed["ip_address"])) for fixed in port.fixed_ips}
        if pools and all(used.issuperset(pool) for pool in pools):
            warnings.append(
                f"The network {network.name} has no free address. Delete floating IPs, or extend its allocation_pool."
            )
    return warnings
