"""The steps of `site.repair_services`: first the clusters and what they need, then the database, then OpenStack."""

from collections.abc import Callable, Mapping
from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, Node, Run, Survey, bind, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.ceph.door import ceph_redundancy_problems, ceph_state
from nornir_stack.tasks.galera.door import recover_galera
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ_UNIT
from nornir_stack.tasks.openstack.status.apis import ApiAnswer, ask_apis
from nornir_stack.tasks.openstack.status.broken_services import describe_broken_services, host_services, list_faults
from nornir_stack.tasks.openstack.status.broken_units import Fault, thaw_unit
from nornir_stack.tasks.openstack.status.expected_units import is_database, is_openstack
from nornir_stack.tasks.openstack.status.read_status import ReadPause, describe_pauses
from nornir_stack.tasks.openstack.status.redundancy import HostParts, host_parts, list_parts
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, get_topology

_ANSWER_SECONDS = 300.0  # the services connect again, and report
_COPY_SECONDS = 900.0

type Faults = Mapping[str, Mapping[str, Fault]]  # host to unit to fault


def repair_units(run: Run, *, read_pause: ReadPause) -> None:
    """Repair the broken units on the hosts that answer."""
    services = run.read(host_services, CLOUD_HOSTS, name="services")
    answering = hosts(*services)
    notes = run.read(read_pause, answering, name="maintenance").require_all()
    if pauses := {host: chain for host, chain in notes.items() if chain}:
        run.refuse(describe_pauses(pauses), run=next(iter(pauses.values())))
    faults = {host: list_faults(units) for host, units in services.items()}
    for host, units in _select(faults, lambda _, fault: fault == Fault.MISSING).items():
        run.refuse([f"{host}: {unit} {fault}." for unit, fault in units.items()], run="site.deploy_cloud")
    run.warn([f"{host} is still booting. Ask again in a few minutes." for host, units in services.items() if units.is_booting])
    if not any(faults.values()):
        run.explain(["No service of the cloud is stopped or frozen."])
        return

    frozen = _select(faults, lambda _, fault: fault == Fault.FROZEN)
    stopped = _select(faults, lambda _, fault: fault != Fault.FROZEN)
    _stage(run, "continue", continue_units, frozen)
    foundation = _select(stopped, lambda unit, _: not (is_database(unit) or is_openstack(unit)))
    _stage(run, "start the foundation", start_units, foundation)
    if _select(stopped, lambda unit, _: is_database(unit)):
        run.include(recover_galera())
    _stage(run, "start OpenStack", start_units, _select(stopped, lambda unit, _: is_openstack(unit)))
    _wait_for_answers(run, list(services))
    if not services.missing and _select(faults, lambda unit, _: unit.startswith("ceph-")):
        has_copies = Check(ceph_state, ceph_redundancy_problems, CLOUD_CEPH, timeout=_COPY_SECONDS)
        run.stage("copies in Ceph", [], CLOUD_CEPH, after=has_copies)
    run.conclude("The services of the cloud run again.")


def _select(faults: Faults, is_wanted: Callable[[str, Fault], bool]) -> Faults:
    selected: dict[str, dict[str, Fault]] = {}
    for host, units in faults.items():
        for unit, fault in units.items():
            if is_wanted(unit, fault):
                selected.setdefault(host, {})[unit] = fault
    return selected


def _stage(run: Run, name: str, task: Callable[..., None], faults: Faults) -> None:
    """Run on all hosts together, because the members of RabbitMQ wait for each other."""
    if faults:
        run.stage(name, [bind(task, faults=faults)], hosts(*faults))


def continue_units(task: Task, *, faults: Faults) -> None:
    """Let the frozen units of this host continue."""
    node = Node(task)
    for unit in faults[node.name]:
        thaw_unit(node, unit)
        # A member that was suspended may not notice that the others have given it up, and would stay partitioned.
        # An OSD without replicas does not renew the expired leases of its placement groups, so reads would hang.
        # Both have served no client, so they do not wait for a turn.
        is_member = unit == RABBITMQ_UNIT.name and get_topology(task.nornir.inventory).is_redundant
        if is_member or unit.startswith("ceph-osd@"):
            node.change("systemctl", "restart", "--", unit, timeout=_ANSWER_SECONDS)


def start_units(task: Task, *, faults: Faults) -> None:
    """Start the stopped units of this host."""
    node = Node(task)
    for unit in faults[node.name]:
        node.run_task(system.service, unit=unit, state="started")


def _wait_for_answers(run: Run, names: list[str]) -> None:
    """Wait until the units stay up, the programs answer on their hosts, and the APIs have their reports."""
    answering = hosts(*names)
    serve = Check(host_parts, partial(_part_problems, inventory=run.inventory), answering, timeout=_ANSWER_SECONDS)
    stay_up = Check(host_services, describe_broken_services, answering, timeout=_ANSWER_SECONDS)
    run.stage("answers", [], answering, before=stay_up, after=serve)
    if not run.dry_run:
        found = run.read(host_parts, answering, name="hosts")
        report = Check(ask_apis(run.inventory, found), _report_problems, CLOUD, timeout=_ANSWER_SECONDS)
        run.stage("reports", [], CLOUD, after=report)


def _part_problems(found: Survey[HostParts], *, inventory: Inventory) -> list[str]:
    problems = found.missing_problems()
    for host, own in found.items():
        problems += [f"{host}: {unit} does not answer." for unit in own.silent]
        problems += [fault.problem for fault in own.faults]
    for part in list_parts(inventory, get_topology(inventory), found):
        problems += [f"{part.name}: down on {host}." for host in part.machines if host in found and host not in part.working]
    return problems


def _report_problems(clouds: Survey[ApiAnswer]) -> list[str]:
    silent = [f"{host}: {unit} does not report to the cloud." for cloud in clouds.values() for host, unit in cloud.silent]
    return [*clouds.missing_problems(), *silent]
