"""`maintenance.shutdown` and `maintenance.startup`: stop and start all hosts in a safe order, for example for a power cut."""

import posixpath
from collections.abc import Mapping, Sequence

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Selector,
    Survey,
    bind,
    chain,
    hosts,
    join_words,
    role,
    sh,
    shell_hosts,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import (
    DATABASE_SHUTDOWN_HOSTS,
    DB,
    SKIPPED_HOSTS,
    recover_galera,
    require_database_can_stop,
    stop_database,
)
from nornir_stack.tasks.maintenance.patching.upgrade_host import wait_for_boot
from nornir_stack.tasks.maintenance.service_state import (
    GROUPS,
    STATE_FILE,
    Group,
    ServiceState,
    format_stopped_services,
    merge_stopped_services,
    read_service_state,
    service_state,
)
from nornir_stack.tasks.maintenance.stopped_instances import (
    InstancesByNode,
    find_running_instances,
    list_instance_hosts,
    read_stopped_instances,
    shut_down_instances,
    start_stopped_instances,
    without_instances,
)
from nornir_stack.tasks.openstack.door import CLOUD, CLOUD_HOSTS, INSTANCES, redundant_machines
from nornir_stack.tasks.system.door import RUN_AFTER_ANSWER, one_uptime_check, shutdown_seconds
from nornir_stack.tasks.vm.door import ASK_LIBVIRT

HYPERVISORS = role("hypervisor")
_LIST_VMS = ASK_LIBVIRT + "if command -v virsh >/dev/null; then ask_libvirt list --name; fi"


@chain("maintenance.shutdown", hosts=shell_hosts | DATABASE_SHUTDOWN_HOSTS, needs=[OpenStackClient])
def shutdown(run: Run, *, off: bool = False, lost: Sequence[str] = ()) -> None:
    """Stop all services in a safe order, for a power cut.

    The order is: instances, OpenStack, web servers, RabbitMQ, database members, load balancers. The member that takes the writes stops
    last. Each host saves which instances and services ran, and maintenance.startup starts exactly these. An interrupted run continues
    when it is run again. If Nova does not answer, the chain warns and stops the rest.

    Args:
        off: Also switch the hosts off, hypervisors last. The host on which this command runs stays on.
        lost: Hosts that are already off.
    """
    hosts(*lost).resolve(run.inventory)  # an unknown host in `lost` is a usage error

    run.refuse(partial_stop_blockers(run))
    services = run.read(service_state, shell_hosts, name="check hosts", allow_missing=True)
    stopped = list_instance_hosts(run.inventory, read_stopped_instances(run, services))  # by an interrupted run
    lost = [*lost, *(host for host in stopped if host in services.unreachable and host not in lost)]
    check_reachable(services, lost=lost, off=off)
    run.explain(describe_running(services))
    require_database_can_stop(run, lost=lost)

    remaining = _stop_from_the_top(run, find_running_instances(run, services), lost)
    if off:
        run.stage("power off", [power_off], remaining - HYPERVISORS)
        run.stage("power off hypervisors", [wait_for_vms, power_off], remaining & HYPERVISORS)


def _stop_from_the_top(run: Run, instances: InstancesByNode, lost: Sequence[str]) -> Selector:
    """Stop the services in the instances, the instances, and then the other services. Return the hosts that are still on."""
    members = (DB - hosts(*lost)).resolve(run.inventory)
    this_machine = [name for name, host in run.inventory.hosts.items() if host.get("connection") == "local"]
    instances = without_instances(instances, this_machine)  # its stop would end this run before the database stops
    instance_hosts = list_instance_hosts(run.inventory, instances)
    is_database_inside = bool(members) and set(members) <= set(instance_hosts)
    if not is_database_inside:  # a member must stop with its cluster
        instances = without_instances(instances, members)
        instance_hosts = list_instance_hosts(run.inventory, instances)
    if instance_hosts:
        run.include(_stop_inside(names=instance_hosts, database=is_database_inside, lost=lost))
    shut_down_instances(run, instances)
    remaining = shell_hosts - hosts(*lost, *instance_hosts)
    stop_services(run, remaining, database=not is_database_inside, lost=lost)
    return remaining


@chain("in instances", hosts=hosts())
def _stop_inside(run: Run, *, names: Sequence[str], database: bool, lost: Sequence[str]) -> None:
    """Stop the services of the instances that are hosts of the inventory."""
    stop_services(run, hosts(*names) - hosts(*lost), database=database, lost=lost)


def partial_stop_blockers(run: Run) -> list[str]:
    """Refuse a limit in a redundant cloud. The shutdown asks no guards, moves no instances, and expects all members to stop."""
    if redundant_machines(run.inventory) and run.left_out(CLOUD_HOSTS - SKIPPED_HOSTS):
        return ["Nothing was stopped. This command stops the whole cloud. For one machine, run maintenance.stop_machine."]
    return []


def stop_services(run: Run, where: Selector, *, database: bool, lost: Sequence[str] = ()) -> None:
    """Stop the services of hosts, each before those that it needs. With `database`, the whole cluster stops too."""
    run.stage("stop services", [bind(stop_group, group="services")], where)
    run.stage("stop web", [bind(stop_group, group="web")], where)
    run.stage("stop messages", [bind(stop_group, group="messages")], where, serial=1)  # RabbitMQ remembers its last node
    if database:
        run.include(stop_database(lost=lost))
    run.stage("stop balancer", [bind(stop_group, group="balancer")], where)


@chain("maintenance.startup", hosts=shell_hosts, needs=[OpenStackClient])
def startup(run: Run) -> None:
    """Start all that maintenance.shutdown stopped: the database cluster first, and the instances last.

    The cluster starts from its most advanced member (galera.recover). After an unplanned power cut the hosts have no list of
    stopped services. Then only the database is recovered. Run maintenance.check_health to find other problems.
    An instance stays off if somebody has started and stopped it since the shutdown.
    """
    services = run.read(service_state, shell_hosts, name="start", allow_missing=True)
    # An instance cannot be switched on before its cloud runs.
    stopped = read_stopped_instances(run, services)
    instance_hosts = list_instance_hosts(run.inventory, stopped)
    silent = [host for host in (INSTANCES - DB - hosts(*instance_hosts)).resolve(run.inventory) if host in services.unreachable]
    run.refuse(startup_blockers(services, [*silent, *instance_hosts]))
    run.warn([f"{host} does not answer. When this instance runs, run maintenance.startup again." for host in silent])
    start_services(run, {host: state for host, state in services.items() if host not in instance_hosts})
    if stopped:
        run.include(_start_instances(instances=stopped))


@chain("instances", hosts=hosts())
def _start_instances(run: Run, *, instances: InstancesByNode) -> None:
    """Start the instances, and then the services of those that are hosts of the inventory."""
    if left_out := run.left_out(CLOUD):
        run.warn(
            [f"The instances stay off, because the run leaves out {join_words(left_out)}. Run maintenance.startup with it."]
        )
        return
    if run.dry_run:
        count = sum(len(of_node) for of_node in instances.values())
        run.warn([f"Instances that would start when the cloud runs: {count}. Run maintenance.startup."])
        return
    started = start_stopped_instances(run, instances)
    if names := list_instance_hosts(run.inventory, started):
        run.stage("wait for hosts", [wait_for_boot], hosts(*names))
        start_services(run, run.read(service_state, hosts(*names), name="start").require_all())


def start_services(run: Run, services: Mapping[str, ServiceState]) -> None:
    """Start what `stop_services` has stopped on these hosts."""
    members = [host for host, state in services.items() if state.is_member]
    stopped_hosts = [host for host, state in services.items() if any(state.stopped.values())]
    if members:
        run.explain([f"The database cluster is recovered first: {join_words(members)}."])
    run.explain([f"Hosts with stopped services: {', '.join(stopped_hosts) or 'none'}."])

    if members:
        run.include(recover_galera())
    for group in reversed(GROUPS):
        group_hosts = [host for host, state in services.items() if state.stopped.get(group)]
        if group_hosts:
            run.stage(f"start {group}", [bind(start_group, group=group)], hosts(*group_hosts))
    if stopped_hosts:
        run.stage("delete state file", [delete_state_file], hosts(*stopped_hosts))


# Decisions


def check_reachable(services: Survey[ServiceState], *, lost: Sequence[str] = (), off: bool = False) -> None:
    """Check that all hosts answer, except those that are off. Services on an unreachable host would lose their database.

    Raises:
        RefusedError: A host does not answer, or a host in `lost` does.
    """
    silent = {host: why for host, why in services.unreachable.items() if host not in lost}
    if silent:
        parameter = f"lost={','.join([*lost, *silent])}"
        command = f"maintenance.shutdown {parameter}"
        if off:
            command += " off=yes"
        raise RefusedError(
            f"Nothing was stopped, because these hosts do not answer: {describe_unreachable(silent)}."
            f" If they are off, add {parameter}. To leave a host out, set 'skip: REASON' in the inventory.",
            run=command,
        )
    answering = [host for host in lost if host in services]
    if answering:
        raise RefusedError(
            f"Nothing was stopped. lost= is only for hosts that are off, but these answer: {join_words(answering)}."
            " Remove them from lost=."
        )


def describe_running(services: Survey[ServiceState]) -> list[str]:
    """Count the running services of each host that has any."""
    sentences = []
    for host, state in services.items():
        count = sum(len(units) for units in state.running.values())
        if count:
            sentences.append(f"{host}: {count} running services.")
    return sentences


def startup_blockers(services: Survey[ServiceState], later: Sequence[str] = ()) -> list[str]:
    """Name the hosts that do not answer, except those that start `later`. Their services would stay down unnoticed."""
    silent = {host: why for host, why in services.unreachable.items() if host not in later}
    if not silent:
        return []
    remedy = "Switch them on first. To leave a host out, set 'skip: REASON' in the inventory."
    return [f"These hosts do not answer: {describe_unreachable(silent)}. {remedy}"]


def describe_unreachable(missing: Mapping[str, str]) -> str:
    """Describe the hosts that do not answer, and why."""
    return "; ".join(f"{host}: {why}" for host, why in missing.items())


# Tasks


def stop_group(task: Task, *, group: Group) -> Result[tuple[str, ...]]:
    """Stop the running services of a group, after their names are saved on the host. Return the saved names."""
    node = Node(task)
    state = read_service_state(node)
    saved = merge_stopped_services(state, group)
    if state.running[group]:
        node.make_directory(posixpath.dirname(STATE_FILE))
        node.write_file(STATE_FILE, format_stopped_services(saved))
    # `system.service` would ask the guards, which never let the last load balancer or compute node stop.
    for unit in state.running[group]:
        node.change("systemctl", "stop", "--", unit, idempotent=True)
    if not node.dry_run and (running := read_service_state(node).running[group]):
        raise RefusedError(
            f"These services run again after their stop: {join_words(running)}. Stop the socket or timer that starts them,"
            " then run the command again."
        )
    return node.result(tuple(saved[group]))


def start_group(task: Task, *, group: Group) -> Result[tuple[str, ...]]:
    """Start the saved services of a group, in reverse order. Return their names."""
    node = Node(task)
    saved = read_service_state(node).stopped.get(group, ())
    units = tuple(reversed(saved))
    with one_uptime_check(node):
        for unit in units:
            node.run_task(system.service, unit=unit, state="started")
    return node.result(units)


def delete_state_file(task: Task) -> None:
    """Delete the list of stopped services, after all of them run again."""
    node = Node(task)
    state = read_service_state(node)
    down = []
    for group, units in state.stopped.items():
        running = state.running.get(group, ())
        down += [unit for unit in units if unit not in running]
    if down and not node.dry_run:
        raise RefusedError(
            f"These services do not run: {', '.join(down)}. Read their logs, then run maintenance.startup again."
        )
    node.remove_file(STATE_FILE)


def wait_for_vms(task: Task) -> None:
    """Wait until the VMs of a hypervisor are off. Only hosts of the inventory count.

    Raises:
        RefusedError: A VM is still running. Switching the hypervisor off would interrupt it.
    """
    node = Node(task)
    if node.dry_run:
        return
    switched_off = _hosts_that_switch_off(task.nornir.inventory)

    def running_vms() -> list[str]:
        vms = node.read(sh(_LIST_VMS, label="list running VMs")).lines
        return sorted(switched_off.intersection(vms))

    timeout = shutdown_seconds(task.nornir.inventory, switched_off)
    running = node.wait_until("its VMs are off", running_vms, lambda vms: not vms, timeout=timeout, pause=2.0, check=False)
    if running:
        raise RefusedError(
            f"These VMs are still running: {join_words(running)}. The hypervisor stays on. Stop the VMs, then switch it off by hand."
        )


def _hosts_that_switch_off(inventory: Inventory) -> set[str]:
    """List the hosts that a shutdown switches off. Skipped hosts and this machine stay on."""
    names = set()
    for name in shell_hosts.resolve(inventory):
        host = inventory.hosts[name]
        if not host.get("skip") and host.get("connection") != "local":
            names.add(name)
    return names


def power_off(task: Task) -> Result[None]:
    """Switch the host off after three seconds, so that the answer still arrives. This machine stays on."""
    node = Node(task)
    if task.host.get("connection") == "local":
        return node.skipped("This machine runs the command and stays on. Switch it off by hand.")
    node.change(*RUN_AFTER_ANSWER, "systemctl", "poweroff", description="switch off", diff=f"-{node.name} is on")
    return node.result()
