"""Plan `galera.recover`: restart a cluster that is down, split, or without a Primary component."""

from collections.abc import Sequence
from dataclasses import replace

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.planning.bootstrap import (
    active_members,
    bootstrap_steps,
    broken_gvwstate,
    find_blocker,
    join_order,
    members_to_recover,
    plan_bootstrap,
    plan_join,
    unsafe_but_ahead,
)
from nornir_stack.tasks.galera.planning.components import primary_components
from nornir_stack.tasks.galera.planning.divergence import (
    data_loss_on_join,
    diverged_message,
    group_by_cluster_uuid,
    split_brain_message,
)
from nornir_stack.tasks.galera.planning.given_up import plan_readmission
from nornir_stack.tasks.galera.planning.health import stays_in_bootstrap_mode
from nornir_stack.tasks.galera.planning.member import Member, Position
from nornir_stack.tasks.galera.planning.plan import (
    Blocked,
    BootstrapTarget,
    Decision,
    Evict,
    Promote,
    RecoverPositions,
    Resync,
    StartPlan,
    Stop,
)
from nornir_stack.tasks.galera.planning.stalls import eviction_blockers, full_disks, stall_problems, stalled_members
from nornir_stack.tasks.galera.planning.upgrade_blockers import parse_version

# From this MariaDB on, pc.bootstrap cannot be set as a provider option while the server runs (MDEV-32800). Where the
# wsrep-provider plugin is loaded, as in Debian's 11.8, it is a separate variable, which can be set (measured).
_PC_BOOTSTRAP_NOT_DYNAMIC = (11, 2)


def plan_recovery(seen: Survey[Member], *, lost: Sequence[str] = (), keep: str | None = None) -> Decision:
    """Plan how the declared members become one complete cluster again. Without the operator's choice no data are lost.

    Args:
        lost: Members that the operator declared lost.
        keep: The member whose data the operator chose to keep (`keep_data_of`).
    """
    groups = primary_components(seen)
    first_step = _option_conflict(seen, groups, lost, keep) or plan_readmission(seen, lost, keep) or find_blocker(seen, lost)
    if first_step:
        return first_step
    hosts = active_members(seen, lost)
    if len(groups) > 1 and keep:
        return _plan_kept_side(seen, next(group for group in groups if keep in group), hosts)
    if groups:
        return plan_join(seen, groups[0], hosts, keep)
    restored = [host for host in hosts if seen[host].is_restoring and seen[host].position.is_undefined]
    if restored and keep is None:  # the others still have the data that the operator has given up
        return Blocked(
            f"{restored[0]} has the data of an unfinished restore. Run galera.restore again with the same parameters. To return to the"
            " old data instead, name another member: galera.recover keep_data_of=MEMBER."
        )
    if any(seen[host].non_primary for host in hosts):
        return _plan_non_primary(seen, hosts, keep)
    return _plan_all_down(seen, hosts, keep)


def plan_unblocking(seen: Survey[Member]) -> Blocked | Evict | Resync | None:
    """Plan for running members that hold up the others.

    A full disk and a forgotten desync do not end by themselves. A lock may, so the operator decides about that.
    """
    stalled = stalled_members(seen)
    for host in stalled:
        if full := full_disks(seen[host]):
            reason = f"{host} blocks all writes, because {full[0]}."
            if blockers := eviction_blockers(seen, host):
                return Blocked(" ".join([reason, *blockers, "Delete files there, or extend the disk."]))
            return Evict(host, (f"{reason} It will be stopped, so that the others can commit.",))
    if stalled:
        return Blocked(" ".join(stall_problems(seen)))
    desynced = tuple(host for host, member in seen.items() if member.is_idle_donor and member.desynced)
    reasons = tuple(f"{host} has wsrep_desync = ON, but no backup runs there. This will be turned off." for host in desynced)
    return Resync(desynced, reasons) if desynced else None


def _option_conflict(
    seen: Survey[Member], groups: Sequence[Sequence[str]], lost: Sequence[str], keep: str | None
) -> Blocked | None:
    """Say why the operator's options do not fit the cluster, or do not suffice."""
    if keep is not None and (keep not in seen or keep in lost):
        return Blocked(f"keep_data_of={keep}: {keep} did not answer, or is declared lost. Name a member that answers.")
    if not groups or any(keep in group for group in groups):
        return None
    if len(groups) > 1:
        return Blocked(split_brain_message(seen, groups))
    if keep is not None:
        return Blocked(
            f"keep_data_of={keep}: another Primary component is running ({join_words(groups[0])})."
            f" Stop it first to keep the data of {keep}."
        )
    return None


def _plan_kept_side(seen: Survey[Member], side: Sequence[str], hosts: Sequence[str]) -> Decision:
    """Plan the end of a split brain: the members of all other sides are stopped and take an SST."""
    others = [host for host in hosts if host not in side]
    losses = data_loss_on_join(seen, side, [host for host in seen if host not in hosts])
    since_split = {
        host: f"Transactions that {host} committed since the split are lost ({seen[host].position})."
        for host in others
        if seen[host].primary
    }
    return StartPlan(
        clear_leftovers=tuple(host for host in hosts if seen[host].bootstrap_leftovers),
        stop_first=tuple(host for host in others if seen[host].running),
        discard=tuple(host for host in others if host in losses or host in since_split),
        set_aside_gvwstate=broken_gvwstate(seen, others),
        joiners=join_order(seen, others),
        restart_without_bootstrap=tuple(
            host for host in side if seen[host].in_bootstrap_mode and not stays_in_bootstrap_mode(seen, host, hosts)
        ),
        reasons=(f"The operator chose to keep the data of {join_words(side)}.",),
        losses=tuple((losses | since_split).values()),
    )


def _plan_non_primary(seen: Survey[Member], hosts: Sequence[str], keep: str | None) -> Decision:
    """Plan for running members without a Primary component. All members answered, so no other member can be Primary."""
    running = tuple(host for host in hosts if seen[host].non_primary)
    groups = group_by_cluster_uuid(seen, hosts)
    if len(groups) > 1 and keep:
        return Stop(running, (f"The operator chose to keep the data of {keep}. Running members will be stopped first.",))
    if len(groups) > 1:
        return Blocked(diverged_message(seen, groups))
    undecided = members_to_recover(seen, hosts)
    best = max(running, key=lambda host: seen[host].position.seqno)
    if undecided:
        reason = f"{join_words(undecided)} did not stop cleanly, and could be ahead of the running members."
        outcome = (
            f"If a member recovers a seqno above {seen[best].position.seqno}, the running members will be stopped and that"
            f" member will be bootstrapped. Otherwise {best} will become Primary."
        )
        return RecoverPositions(undecided, (reason,), (outcome,))
    best = max(hosts, key=lambda host: (seen[host].position.seqno, seen[host].non_primary))
    ahead = unsafe_but_ahead(seen, hosts, best)
    if ahead and keep is None:
        return Blocked(
            f"{' '.join(ahead.values())} Back up these data, or choose the data to keep: galera.recover keep_data_of={best}."
        )
    why = _promotion_blocker(best, seen[best])
    if why:
        return Stop(running, (f"{why} Non-Primary members will be stopped first: {join_words(running)}.",))
    reason = f"No member is Primary. {best} is the most advanced ({seen[best].position}) and will become Primary."
    return Promote(BootstrapTarget(best, seen[best].position), (reason,), _excluded_warning(seen, hosts))


def _promotion_blocker(best: str, member: Member) -> str | None:
    """Say why the most advanced member cannot become Primary while it runs."""
    if not member.position.is_known:
        return f"The position of {best} can only be read after a stop."
    if not member.non_primary:
        return f"{best} is down, and is the most advanced member ({member.position})."
    numbers = parse_version(member.version)
    if not member.provider_plugin and (numbers is None or numbers.release >= _PC_BOOTSTRAP_NOT_DYNAMIC):
        return f"{best} (MariaDB {member.version or 'of unknown version'}) cannot become Primary while it runs (MDEV-32800)."
    return None


def _excluded_warning(seen: Survey[Member], hosts: Sequence[str]) -> tuple[str, ...]:
    excluded = [host for host in seen.hosts if host not in hosts]
    risk = "If a server still runs there, there will be two clusters. It stays out until galera.recover gives it a full copy."
    return (f"Excluded: {join_words(excluded)}. {risk}",) if excluded else ()


def _plan_all_down(seen: Survey[Member], hosts: Sequence[str], keep: str | None) -> Decision:
    if keep is None:
        return plan_bootstrap(seen, hosts)
    member = seen[keep]
    if member.needs_wsrep_recover or not member.position.is_undefined:
        return plan_bootstrap(seen, hosts, keep)
    return _plan_kept_without_uuid(seen, hosts, keep)


def _plan_kept_without_uuid(seen: Survey[Member], hosts: Sequence[str], keep: str) -> Decision:
    """Plan for a kept member without a saved cluster UUID: Galera marked its data unsafe, or it was never in a cluster."""
    member = seen[keep]
    undecided = members_to_recover(seen, hosts)
    if member.state_unsafe and member.recovered_position is None and keep not in undecided:
        undecided = (keep, *undecided)
    if undecided:
        reason = f"First --wsrep-recover must read the position of {join_words(undecided)}."
        outcome = (
            f"If {keep} has a cluster UUID, or no member has one, {keep} will be bootstrapped. Otherwise nothing is changed."
        )
        return RecoverPositions(undecided, (reason,), (outcome,))
    position = _data_position(member)
    if position.is_undefined and (group_by_cluster_uuid(seen, hosts) or not member.databases):
        return Blocked(f"keep_data_of={keep}: {keep} has no data of a cluster. Name another member, or omit the option.")
    plan = bootstrap_steps(seen, hosts, keep, position)
    discarded = tuple(host for host in hosts if host != keep and seen[host].has_data)
    losses = tuple(
        f"{host} ({_data_position(seen[host])}) will take an SST from {keep}. Writes that exist only on {host} are lost."
        for host in discarded
    )
    reason = f"The operator chose to keep the data of {keep} ({position})."
    return replace(plan, discard=discarded, reasons=(reason,), losses=losses + plan.losses)


def _data_position(member: Member) -> Position:
    """Return how far the data go, even if Galera marked them unsafe."""
    return member.recovered_position if member.state_unsafe and member.recovered_position else member.position
