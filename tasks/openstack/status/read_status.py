"""Find out whether a cloud works, and whether it would survive the loss of a machine."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, Survey, bind, hosts
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.installation.public_address import (
    public_address_problems,
    reaches_public_address,
    select_neighbours,
)
from nornir_stack.tasks.openstack.neutron.agents import agent_problems, agent_status, expected_agents
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNodes, list_compute_nodes
from nornir_stack.tasks.openstack.status.redundancy import (
    DATABASE,
    MESSAGES,
    HostParts,
    host_parts,
    is_one_spare_machine,
    list_parts,
    redundancy_problems,
)
from nornir_stack.tasks.openstack.status.services import (
    choose_restart,
    describe_broken_services,
    host_services,
    list_lacking_services,
)
from nornir_stack.tasks.openstack.status.verdict import Part, describe_cloud, format_parts
from nornir_stack.tasks.openstack.topology import COMPUTE, get_topology
from nornir_stack.tasks.system.door import BrokenUnits
from nornir_stack.text import shorten_list

_NONE_ANSWERS = "Check the network of this computer first, and then the machines. If they are lost for good, see site.restore."
_ONE_IS_LOST = "If a machine is lost for good, install a new one and run site.replace_machine."
_TWO_ARE_LOST = "The cloud needs two of its three machines. If two are lost for good, only site.restore helps."


@dataclass(frozen=True)
class ApiAnswer:
    """The agents and services that do not report, as Keystone, Nova and Neutron tell a client."""

    problems: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class CloudStatus:
    """Whether clients can use the cloud, what is wrong, and the chain that repairs it, if one does."""

    works: bool
    problems: Sequence[str]
    remedy: str


def report_status(run: Run, *, read_outage: Callable[[Task], Result[Any]]) -> CloudStatus:
    """Ask all hosts and the APIs, and give the answer of the run. `read_outage` shows whether a host is out of service."""
    inventory = run.inventory
    topology = get_topology(inventory)
    found = run.read(host_parts, CLOUD_HOSTS, name="hosts", allow_missing=True)
    parts = list(list_parts(inventory, topology, found))
    lines = format_parts(parts)
    if topology.telemetry and topology.is_redundant:
        lines.append(f"Telemetry is not redundant. It runs only on {topology.controller}.")

    problems = redundancy_problems(found, inventory=inventory)
    notes = run.read(read_outage, hosts(*found), name="maintenance", allow_missing=True)
    resting = [host for host, outage in notes.items() if outage]
    problems += [f"{host} is out of service. Run maintenance.resume, unless another run is at work." for host in resting]
    problems += notes.missing_problems()
    services = run.read(host_services, hosts(*found) - hosts(*resting), name="services", allow_missing=True)
    problems = [*describe_broken_services(services), *problems, *services.missing_problems()]
    lacking = list_lacking_services(services)
    remedy = _choose_remedy(found, resting, services, parts) if problems else ""
    is_outage = not all(part.works for part in parts)
    if not (is_outage or lacking):  # otherwise the question would only wait for its timeout
        public_problems = _ask_neighbours(run, hosts(*found))
        expected = tuple((host, binary) for host, binary in expected_agents(inventory) if host in found)
        clouds = run.read(bind(check_apis, expected=expected), CLOUD, name="APIs", allow_missing=True)
        is_outage = bool(clouds.missing or public_problems)
        problems += [*clouds.missing_problems(), *public_problems]
        problems += [problem for cloud in clouds.values() for problem in cloud.problems]
    if not is_outage and (silent := [host for host in COMPUTE.resolve(inventory) if host in found.missing]):
        compute = run.read(list_compute_nodes, CLOUD, name="instances", allow_missing=True)
        problems += [line for nodes in compute.values() for line in describe_silent_nodes(nodes, silent)]
    off = list(found.connect_reasons)
    unknown = sorted(found.unreachable.keys() - off)  # a busy host accepts the login, but may answer too late
    answer = describe_cloud(parts, is_outage=is_outage, has_problems=bool(problems), unknown=unknown, lacking=lacking)
    if not (found or unknown):  # the fault may be that of this computer
        answer, lines = "Cloud may be down: no host answers.", []
    run.conclude("\n".join([answer, *lines]), is_outage=is_outage, down=list(found.missing))
    if off:
        problems += _advise_on_silent_hosts(inventory, off) if found or unknown else [_NONE_ANSWERS]
    return CloudStatus(works=not is_outage, problems=problems, remedy=remedy)


def _advise_on_silent_hosts(inventory: Inventory, silent: Sequence[str]) -> list[str]:
    advice = ["Start the hosts that do not answer."]
    if get_topology(inventory).is_redundant:
        advice.append(_ONE_IS_LOST if is_one_spare_machine(inventory, silent) else _TWO_ARE_LOST)
    return advice


def _ask_neighbours(run: Run, answering: Selector) -> list[str]:
    """Say if the machines do not reach the public virtual IP."""
    neighbours = select_neighbours(run.inventory) & answering
    if not neighbours.resolve(run.inventory):
        return []
    answers = run.read(reaches_public_address, neighbours, name="public address", allow_missing=True)
    run.warn(answers.missing_problems())
    return public_address_problems(answers)


def _choose_remedy(
    found: Survey[HostParts], resting: Sequence[str], services: Survey[BrokenUnits], parts: Sequence[Part]
) -> str:
    """Name the chain that repairs the parts. The agents have their own remedies: a deployment does not enable an evacuated node."""
    if found.missing:
        return ""
    if resting:
        return "maintenance.resume"
    has_foundation = all(part.works for part in parts if part.name in {DATABASE, MESSAGES})  # else a restart cannot help
    if has_foundation and any(units.broken for units in services.values()):
        return choose_restart(services)
    if any(DATABASE in own.risks for own in found.values()):
        return "galera.rolling_restart"  # it returns a drained member to service
    return "site.deploy_cloud"


def describe_silent_nodes(cloud: ComputeNodes, silent: Sequence[str]) -> list[str]:
    """Say which instances are on the compute nodes that do not answer. Nova still shows them as ACTIVE."""
    lines = []
    for node in filter(None, map(cloud.find, silent)):
        names = shorten_list([instance.name for instance in node.instances])
        if not node.instances:
            lines.append(f"{node.host} has no instances.")
        elif node.up:
            lines.append(f"{node.host} still reports to Nova, so its instances probably run: {names}.")
        else:
            lines.append(f"Instances on {node.host}: {names}. If it stays off, nova.evacuate_node starts them on the others.")
    return lines


def check_apis(task: Task, *, expected: Sequence[tuple[str, str]]) -> Result[ApiAnswer]:
    """Log in at the virtual IP, and ask for these programs, each with its host."""
    agents = Survey({task.host.name: agent_status(task).value})
    return Node(task).result(ApiAnswer(tuple(agent_problems(agents, expected=expected))))
