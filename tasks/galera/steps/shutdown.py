"""Stop the whole cluster in a safe order, for a power cut or for the reboot of its machine."""

from collections.abc import Sequence
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Result, Run, Selector, Survey, chain, hosts, join_words
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, member_status, read_member
from nornir_stack.tasks.galera.planning.health import describe_state, stale_membership_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.restart_order import member_survey, writer_last
from nornir_stack.tasks.galera.planning.stalls import stall_problems
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER

SKIPPED = Selector("skipped", lambda host: bool(host.get("skip")))
# Load balancers only tell which member takes the writes, so a skipped one is not needed. A skipped member may still run.
SHUTDOWN_HOSTS = DB | (LOADBALANCER - SKIPPED)


def require_database_can_stop(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Refuse before the services stop, if their database could not."""
    targets = run.read(observe_target, SHUTDOWN_HOSTS, name="check database", allow_missing=True)
    run.explain(check_database(targets, lost=lost))


# This is a separate chain, because a dry run stops no member. So it cannot find the last one, and must still continue.
@chain("database", hosts=SHUTDOWN_HOSTS)
def stop_database(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Stop the running members one after the other, and find the one that stopped last."""
    targets = run.read(observe_target, SHUTDOWN_HOSTS, name="members", allow_missing=True)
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


def stop_member(task: Task) -> Result[Member]:
    """Stop a member that is Synced. Do nothing if it has already stopped.

    Raises:
        RefusedError: The member is neither Synced nor stopped, or it did not stop cleanly.
    """
    node = Node(task)
    member = read_member(node)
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
    member = read_member(node)
    if member.running or not member.position.is_known:
        raise RefusedError(
            f"{describe_state(node.name, member)}, so it did not stop cleanly. Read its error log before you stop another member."
        )
    return member
