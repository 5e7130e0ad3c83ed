"""`maintenance.shutdown` and `maintenance.startup`: stop and start all hosts in a safe order, for example for a power cut."""

import posixpath
from collections.abc import Mapping, Sequence
from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Result, Run, Selector, Survey, bind, chain, hosts, role, sh, shell_hosts
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, member_status
from nornir_stack.tasks.galera.member.observe import read_member as look_at_member
from nornir_stack.tasks.galera.planning.health import describe_state, stale_membership_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.restart_order import member_survey, writer_last
from nornir_stack.tasks.galera.planning.stalls import stall_problems
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.steps.restart_preflight import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.maintenance.redundancy import redundant_machines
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
from nornir_stack.tasks.openstack.cloud import INSTANCES
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.system.reboot import AFTER_ANSWER
from nornir_stack.tasks.system.services import one_uptime_check, service
from nornir_stack.tasks.vm.hypervisor.virsh import ASK_LIBVIRT
from nornir_stack.text import join_words

HYPERVISORS = role("hypervisor")
_SKIPPED = Selector("skipped", lambda host: bool(host.get("skip")))
# Load balancers only tell which member takes the writes, so a skipped one is not needed. A skipped member may still run.
_DATABASE_HOSTS = DB | (LOADBALANCER - _SKIPPED)
_VM_STOP_SECONDS = 300.0  # for a VM to switch off. systemd gives each of its services 90 seconds.
_LIST_VMS = ASK_LIBVIRT + "if command -v virsh >/dev/null; then ask_libvirt list --name; fi"


@chain("maintenance.shutdown", hosts=shell_hosts | _DATABASE_HOSTS)
def shutdown(run: Run, *, off: bool = False, lost: Sequence[str] = ()) -> None:
    """Stop all services in a safe order, for a power cut.

    The order is: OpenStack, web servers, RabbitMQ, database members, load balancers. The member that takes the writes stops last.
    Each host saves which services ran, and maintenance.startup starts exactly these. An interrupted run continues when it is run
    again. Instances of the cloud are not shut down, so they end with their compute node.

    Args:
        off: Also switch the hosts off, hypervisors last. The host on which this command runs stays on.
        lost: Hosts that are already off.
    """
    remaining = shell_hosts - hosts(*lost)
    remaining.resolve(run.inventory)  # an unknown host in `lost` is a usage error

    run.refuse(partial_stop_blockers(run))
    services = run.read(service_state, shell_hosts, name="check hosts", allow_missing=True)
    check_reachable(services, lost=lost, off=off)
    run.explain(describe_running(services))
    require_database_can_stop(run, lost=lost)

    stop_services(run, remaining, database=True, lost=lost)
    if off:
        run.stage("power off", [power_off], remaining - HYPERVISORS)
        run.stage("power off hypervisors", [wait_for_vms, power_off], remaining & HYPERVISORS)


def partial_stop_blockers(run: Run) -> list[str]:
    """Refuse a limit in a redundant cloud. The shutdown asks no guards, moves no instances, and expects all members to stop."""
    if redundant_machines(run.inventory) and run.left_out(CLOUD_HOSTS - _SKIPPED):
        return ["Nothing was stopped. This command stops the whole cloud. For one machine, run maintenance.stop_machine."]
    return []


def require_database_can_stop(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Refuse before the services stop, if their database could not."""
    targets = run.read(observe_target, _DATABASE_HOSTS, name="check database", allow_missing=True)
    run.explain(check_database(targets, lost=lost))


def stop_services(run: Run, where: Selector, *, database: bool, lost: Sequence[str] = ()) -> None:
    """Stop the services of hosts, each before those that it needs. With `database`, the whole cluster stops too."""
    run.stage("stop services", [bind(stop_group, group="services")], where)
    run.stage("stop web", [bind(stop_group, group="web")], where)
    run.stage("stop messages", [bind(stop_group, group="messages")], where, serial=1)  # RabbitMQ remembers its last node
    if database:
        run.include(stop_database(lost=lost))
    run.stage("stop balancer", [bind(stop_group, group="balancer")], where)


# This is a separate chain, because a dry run stops no member. So it cannot find the last one, and must still continue.
@chain("database", hosts=_DATABASE_HOSTS)
def stop_database(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Stop the running members one after the other, and find the one that stopped last."""
    targets = run.read(observe_target, _DATABASE_HOSTS, name="members", allow_missing=True)
    order = stop_order(targets, lost=lost)
    if order:
        run.explain([f"The members stop in this order: {', '.join(order)}."])
    elif member_survey(targets):
        run.explain(["All members have already stopped."])
    else:
        run.explain(["The inventory has no database members."])
    for name in order:
        has_stopped = Check(member_status, partial(still_running_problems, name=name), hosts(name))
        run.stage(f"stop {name}", [stop_member], hosts(name), after=has_stopped)

    members = run.read(member_status, DB, name="last member", allow_missing=True)
    run.explain(check_last_member(members, lost=lost))


@chain("maintenance.startup", hosts=shell_hosts)
def startup(run: Run) -> None:
    """Start all services that maintenance.shutdown stopped, the database cluster first.

    The cluster starts from its most advanced member (galera.recover). After an unplanned power cut the hosts have no list of
    stopped services. Then only the database is recovered. Run maintenance.check_health to find other problems.
    """
    services = run.read(service_state, shell_hosts, name="start", allow_missing=True)
    # An instance cannot be switched on before its cloud runs.
    instances = [host for host in (INSTANCES - DB).resolve(run.inventory) if host in services.unreachable]
    run.refuse(startup_blockers(services, instances))
    run.warn([f"{host} does not answer. When this instance runs, run maintenance.startup again." for host in instances])
    start_services(run, services)


def start_services(run: Run, services: Survey[ServiceState]) -> None:
    """Start what `stop_services` has stopped on these hosts."""
    members = [host for host, state in services.items() if state.is_member]
    stopped_hosts = [host for host, state in services.items() if any(state.stopped.values())]
    if members:
        run.explain([f"The database cluster is recovered first: {join_words(members)}."])
    run.explain([f"Hosts with stopped services: {', '.join(stopped_hosts) or 'none'}."])

    if members:
        run.include(recover())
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


def check_database(targets: Survey[RollingTarget], *, lost: Sequence[str] = ()) -> list[str]:
    """Check that the database can stop, before the services that need it are stopped. Return sentences for the report.

    Raises:
        RefusedError: No member may stop now, or all have stopped and the last member is unclear.
    """
    members = member_survey(targets)
    if not members:
        return []
    if blockers := stop_blockers(targets, lost):
        raise RefusedError(f"Nothing was stopped. {' '.join(blockers)}")
    # If a member did not answer, it may be the last member.
    if targets.missing or _running_members(members):
        return []
    return check_last_member(members)


def stop_order(targets: Survey[RollingTarget], *, lost: Sequence[str] = ()) -> list[str]:
    """List the running members in the order in which they stop. The member that takes the writes is the last.

    Raises:
        RefusedError: A backup or an SST is running, writes are blocked, or the members are not one cluster.
    """
    members = member_survey(targets)
    if not members:
        return []
    if blockers := stop_blockers(targets, lost):
        raise RefusedError(f"No member was stopped. {' '.join(blockers)}")
    return writer_last(targets, _running_members(members))


def stop_blockers(targets: Survey[RollingTarget], lost: Sequence[str] = ()) -> list[str]:
    """List why no member may stop now. The other members must not count a member in `lost`."""
    blockers = []
    for host in targets.missing:
        if host not in lost:
            blockers.append(targets.describe_missing(host, f"If it is off, run maintenance.shutdown lost={host}."))
    for host, target in targets.items():
        if target.maintenance and target.maintenance.backups:
            blockers.append(f"{host}: a backup is running ({join_words(target.maintenance.backups)}). Wait until it ends.")

    members = member_survey(targets)
    cluster_uuids = set()
    for host in _running_members(members):
        member = members[host]
        if not member.synced:
            blockers.append(f"{describe_state(host, member)}. Wait until it is Synced, or run galera.recover.")
        if member.wsrep:
            cluster_uuids.add(member.wsrep.position.uuid)
    if len(cluster_uuids) > 1:
        blockers.append("The members have different cluster UUIDs. Run galera.recover first.")
    blockers += stall_problems(members)  # the stop of a server waits for its appliers
    if lost:
        blockers += stale_membership_problems(members)
    return blockers


def still_running_problems(members: Survey[Member], *, name: str) -> list[str]:
    """Check that a member has stopped."""
    if name not in members:
        return members.missing_problems()
    if members[name].running:
        return [f"{name} is still running. Stop what starts its server, then run the command again."]
    return []


def check_last_member(members: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Find the member that stopped last, by Galera's own mark (`safe_to_bootstrap: 1`). Return sentences for the report.

    Raises:
        RefusedError: A member still runs, or not exactly one member has the mark.
    """
    if not members.hosts:
        return []
    if running := _running_members(members):
        raise RefusedError(f"These members are still running: {join_words(running)}. Run the command again.")
    marked = [host for host, member in members.items() if member.grastate and member.grastate.safe_to_bootstrap]
    lost_members = [host for host in members.missing if host in lost]
    if lost_members and not marked:
        return [f"The last member is a lost host ({join_words(lost_members)}). maintenance.startup finds it."]
    if len(marked) != 1:
        raise RefusedError(
            f"Exactly one member must have 'safe_to_bootstrap: 1' in grastate.dat, but these have it: {join_words(marked) or 'none'}."
            " maintenance.startup will start the cluster from the most advanced member."
        )
    last = marked[0]
    return [f"{last} stopped last, at {members[last].position}. maintenance.startup starts it first."]


def _running_members(members: Survey[Member]) -> list[str]:
    return [host for host, member in members.items() if member.running]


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
            node.run_task(service, unit=unit, state="started")
    return node.result(units)


def delete_state_file(task: Task) -> Result[None]:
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
    return node.result()


def stop_member(task: Task) -> Result[Member]:
    """Stop a member that is Synced. Do nothing if it has already stopped.

    Raises:
        RefusedError: The member is neither Synced nor stopped, or it did not stop cleanly.
    """
    node = Node(task)
    member = look_at_member(node)
    if not member.running:
        return node.result(member)
    if not member.synced:
        raise RefusedError(
            f"{describe_state(node.name, member)}, so it was not stopped. Wait until it is Synced, then run the command again."
        )
    _, product = get_member_settings(node)
    units = filter(None, (product.unit, product.bootstrap_unit))
    node.change("systemctl", "stop", *units, diff=f"-{node.name} is running")
    return node.result(lambda: _read_stopped_member(node))


def _read_stopped_member(node: Node) -> Member:
    member = look_at_member(node)
    if member.running or not member.position.is_known:
        raise RefusedError(
            f"{describe_state(node.name, member)}, so it did not stop cleanly. Read its error log before you stop another member."
        )
    return member


def wait_for_vms(task: Task) -> Result[None]:
    """Wait until the VMs of a hypervisor are off, at most five minutes. Only hosts of the inventory count.

    Raises:
        RefusedError: A VM is still running. Switching the hypervisor off would interrupt it.
    """
    node = Node(task)
    if node.dry_run:
        return node.result()
    switched_off = _hosts_that_switch_off(task.nornir.inventory)

    def running_vms() -> list[str]:
        vms = node.read(sh(_LIST_VMS, label="list running VMs")).lines
        return sorted(switched_off.intersection(vms))

    running = node.wait_until(
        "its VMs are off", running_vms, lambda vms: not vms, timeout=_VM_STOP_SECONDS, pause=2.0, check=False
    )
    if running:
        raise RefusedError(
            f"These VMs are still running: {join_words(running)}. The hypervisor stays on. Stop the VMs, then switch it off by hand."
        )
    return node.result()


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
    node.change(*AFTER_ANSWER, "systemctl", "poweroff", description="switch off", diff=f"-{node.name} is on")
    return node.result()
