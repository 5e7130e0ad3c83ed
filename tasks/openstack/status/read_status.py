"""Find out whether a cloud works, and whether it would survive the loss of a machine."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Result, Run, Selector, Survey, bind, hosts
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.installation.public_address import (
    public_address_problems,
    reaches_public_address,
    select_neighbours,
)
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNodes, list_compute_nodes
from nornir_stack.tasks.openstack.status.apis import ApiAnswer, ask_apis
from nornir_stack.tasks.openstack.status.broken_services import (
    choose_repair,
    describe_broken_services,
    describe_young_services,
    host_services,
    list_down_parts,
    list_lacking_services,
)
from nornir_stack.tasks.openstack.status.broken_units import BrokenUnits
from nornir_stack.tasks.openstack.status.redundancy import (
    DATABASE,
    MESSAGES,
    HostParts,
    host_parts,
    is_one_spare_machine,
    list_parts,
    redundancy_problems,
)
from nornir_stack.tasks.openstack.status.status_headline import Part, describe_cloud, format_parts
from nornir_stack.tasks.openstack.topology import COMPUTE, get_topology
from nornir_stack.text import advised_chain, shorten_list

type ReadPause = Callable[[Task], Result[str]]  # for a host that was stopped on purpose, the chain that ends this

_NONE_ANSWERS = "Check the network of this computer first, and then the machines. If they are lost for good, see site.restore."
_ONE_IS_LOST = "If a machine is lost for good, install a new one and run site.replace_machine."
_TWO_ARE_LOST = "The cloud needs two of its three machines. If two are lost for good, only site.restore helps."


@dataclass(frozen=True, kw_only=True)
class CloudStatus:
    """Whether clients can use the cloud, what is wrong, and the chain that repairs it, if one does."""

    works: bool
    problems: Sequence[str]
    remedy: str


def report_status(run: Run, *, read_pause: ReadPause) -> CloudStatus:
    """Ask all hosts and the APIs, and give the answer of the run."""
    inventory = run.inventory
    topology = get_topology(inventory)
    services, found = _read_hosts(run)
    parts = list(list_parts(inventory, topology, found))
    lines = format_parts(parts)
    if topology.telemetry and topology.is_redundant:
        lines.append(f"Telemetry is not redundant. It runs only on {topology.controller}.")

    notes = run.read(read_pause, hosts(*found), name="maintenance", allow_missing=True)
    pauses = {host: chain for host, chain in notes.items() if chain}
    serving = {host: units for host, units in services.items() if host not in pauses}
    problems = [*describe_broken_services(serving), *redundancy_problems(found, inventory=inventory), *describe_pauses(pauses)]
    problems += [*services.missing_problems(), *notes.missing_problems()]
    problems += [problem for own in found.values() for problem in own.ceph_problems]
    lacking = list_lacking_services(serving)
    is_outage = not all(part.works for part in parts)
    hung = [(host, unit) for host, own in found.items() for unit in own.silent]
    has_host_problems = bool(problems)
    if not (is_outage or lacking):  # otherwise the question would only wait for its timeout
        public_problems = _ask_neighbours(run, hosts(*found))
        clouds = _read_apis(run, found)
        is_outage = bool(clouds.missing or public_problems)
        problems += [*clouds.missing_problems(), *public_problems]
        problems += [problem for cloud in clouds.values() for problem in (*cloud.problems, *cloud.closed)]
        hung += [program for cloud in clouds.values() for program in cloud.silent]
    if not is_outage and (silent := [host for host in COMPUTE.resolve(inventory) if host in found.missing]):
        compute = run.read(list_compute_nodes, CLOUD, name="instances", allow_missing=True)
        problems += [line for nodes in compute.values() for line in describe_silent_nodes(nodes, silent)]

    off = list(found.connect_reasons)
    unknown = sorted(found.unreachable.keys() - off)  # a busy host accepts the login, but may answer too late
    answer = describe_cloud(parts, is_outage=is_outage, has_problems=bool(problems), unknown=unknown, lacking=lacking)
    if problems:
        answer += "".join(f" {host} is still booting." for host, units in serving.items() if units.is_booting)
    if not (found or unknown):  # the fault may be that of this computer
        answer, lines = "Cloud may be down: no host answers.", []
    run.conclude("\n".join([answer, *lines]), is_outage=is_outage, down=list(found.missing))

    remedy = next(iter(pauses.values()), "") or _choose_repair(serving, parts)
    if off and (pauses or is_outage):  # the other hosts come first
        remedy = ""
    if problems and not remedy:
        waits = describe_young_services(serving, is_silent=bool(hung))
        problems += waits
        if (hung or has_host_problems) and not (waits or found.missing):  # a deployment does not enable an evacuated node
            remedy = _choose_remedy(found, parts, hung)
    problems += _advise_on_silent_hosts(inventory, found)
    return CloudStatus(works=not is_outage, problems=list(dict.fromkeys(problems)), remedy=remedy)


def describe_pauses(pauses: Mapping[str, str]) -> list[str]:
    """Name the hosts that were stopped on purpose, each with the chain that ends this."""
    return [f"{host} is out of service. Run {chain}, unless another run is at work." for host, chain in pauses.items()]


def _read_hosts(run: Run) -> tuple[Survey[BrokenUnits], Survey[HostParts]]:
    """Ask systemd first, and then the programs that it has not shown as broken. A host that is off is tried only once."""
    services = run.read(host_services, CLOUD_HOSTS, name="services", allow_missing=True)
    off = services.connect_reasons
    read_parts = bind(host_parts, down=list_down_parts(services))
    found = run.read(read_parts, CLOUD_HOSTS - hosts(*off), name="hosts", allow_missing=True)
    missing = {**{host: services.missing[host] for host in off}, **found.missing}
    return services, replace(found, hosts=services.hosts, missing=missing, connect_reasons={**off, **found.connect_reasons})


def _read_apis(run: Run, found: Survey[HostParts]) -> Survey[ApiAnswer]:
    clouds = run.read(ask_apis(run.inventory, found), CLOUD, name="APIs", allow_missing=True)
    run.warn([warning for cloud in clouds.values() for warning in cloud.warnings])
    return clouds


def _advise_on_silent_hosts(inventory: Inventory, found: Survey[HostParts]) -> list[str]:
    silent = list(found.connect_reasons)
    if not silent:
        return []
    if not (found or found.unreachable.keys() - silent):
        return [_NONE_ANSWERS]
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


def _choose_repair(services: Mapping[str, BrokenUnits], parts: Sequence[Part]) -> str:
    """Name the chain for broken units, unless the database is down for another reason. They could not start without it."""
    has_database = all(part.works for part in parts if part.name == DATABASE)
    is_explained = any(DATABASE in down for down in list_down_parts(services).values())
    return choose_repair(services) if has_database or is_explained else ""


def _choose_remedy(found: Survey[HostParts], parts: Sequence[Part], hung: Sequence[tuple[str, str]]) -> str:
    """Name the command for a cloud whose units all run. A service also hangs if it waits for the database or for Ceph."""
    down = [part.name for part in parts if len(part.working) < len(part.machines)]
    if DATABASE in down:
        return "galera.recover"
    if faults := [fault for own in found.values() for fault in own.faults]:
        return next((fault.remedy for fault in faults if fault.remedy), "")
    for own in found.values():
        if own.ceph_problems:
            return advised_chain(own.ceph_problems[0]) or "ceph.status"
    if hung and MESSAGES not in down:
        host, unit = hung[0]
        return f"system.restart_service unit={unit} --limit {host}"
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
