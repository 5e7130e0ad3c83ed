"""Choose the bootstrap member, for `galera.deploy` and `galera.recover`.

Members are compared in their declared order, which is the order of `seen.hosts`. If members still run without a Primary
component, recovery.py chooses one of them.
"""

from collections.abc import Sequence
from dataclasses import replace

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.planning.components import NO_MEMBERS, primary_components, unknown_state_problems
from nornir_stack.tasks.galera.planning.divergence import (
    data_loss_on_join,
    diverged_message,
    group_by_cluster_uuid,
    no_uuid_message,
    split_brain_message,
)
from nornir_stack.tasks.galera.planning.given_up import plan_readmission
from nornir_stack.tasks.galera.planning.health import (
    completion_problems,
    describe_state,
    is_in_transition,
    stays_in_bootstrap_mode,
)
from nornir_stack.tasks.galera.planning.member import Member, Position
from nornir_stack.tasks.galera.planning.plan import (
    Blocked,
    BootstrapTarget,
    Decision,
    NoChange,
    RecoverPositions,
    StartPlan,
    Wait,
)
from nornir_stack.tasks.galera.planning.stalls import idle_donor_problem
from nornir_stack.tasks.galera.planning.upgrade_blockers import parse_version


def plan_deploy(seen: Survey[Member], *, lost: Sequence[str] = ()) -> Decision:
    """Plan how the declared members become one complete cluster, even after an interrupted attempt.

    The plan never bootstraps a member while another is Primary or does not answer, or where data would be lost.
    """
    groups = primary_components(seen)
    if len(groups) > 1:
        return Blocked(split_brain_message(seen, groups))
    is_complete = bool(groups) and not completion_problems(seen, lost=lost)
    first_step = None if is_complete else plan_readmission(seen, lost) or find_blocker(seen, lost)
    if first_step:
        return first_step
    hosts = active_members(seen, lost)
    if groups:
        return plan_join(seen, groups[0], hosts)
    cut_off = [host for host in hosts if seen[host].non_primary and not seen[host].position.is_undefined]
    if cut_off:
        return Blocked(
            f"No Primary component: {join_words(cut_off)} cannot answer queries. Run galera.recover.", run="galera.recover"
        )
    unsafe = [host for host in hosts if seen[host].needs_position_check]
    if unsafe and not group_by_cluster_uuid(seen, hosts) and not any(seen[host].needs_wsrep_recover for host in hosts):
        return Blocked(no_uuid_message(seen, [host for host in hosts if seen[host].databases]))  # before a member is prepared
    return plan_bootstrap(seen, hosts)


def active_members(seen: Survey[Member], lost: Sequence[str]) -> list[str]:
    """List the members that answered and are not declared lost, in declared order."""
    return [host for host in seen.hosts if host in seen and host not in lost]


def find_blocker(seen: Survey[Member], lost: Sequence[str]) -> Blocked | Wait | None:
    """Return what prevents every plan for now: a member in an unknown state, or in transition."""
    if not seen.hosts:
        return Blocked(NO_MEMBERS)
    unknown = unknown_state_problems(seen, lost)
    if unknown:
        return Blocked(" ".join(unknown))
    if not active_members(seen, lost):
        return Blocked("No member answered. Check the connections, and the members that are declared lost.")
    busy = [host for host, member in seen.items() if is_in_transition(member)]
    if busy:
        states = "; ".join(describe_state(host, seen[host]) for host in busy)
        return Wait(tuple(busy), f"{states}. No other member is changed until this ends.")
    idle = [idle_donor_problem(host, member) for host, member in seen.items() if member.is_idle_donor]
    return Blocked(" ".join(idle)) if idle else None


def plan_join(seen: Survey[Member], group: Sequence[str], hosts: Sequence[str], keep: str | None = None) -> Decision:
    """Plan how all `hosts` join the running Primary component `group`.

    Args:
        keep: A member of `group`, if the operator chose to keep its data.
    """
    losses = data_loss_on_join(seen, group, [host for host in seen if host not in hosts])
    losses |= unsafe_but_ahead(seen, hosts, max(group, key=lambda host: seen[host].position.seqno))
    if losses and keep not in group:
        return Blocked(_save_or_choose(losses, group[0]))
    undecided = tuple(host for host in hosts if seen[host].needs_position_check)
    if undecided:
        return RecoverPositions(
            undecided,
            tuple(_recovery_reason(host, seen[host]) for host in undecided),
            (f"If a member is ahead of {group[0]}, nothing is changed. Otherwise it will join.",),
        )
    sick = [host for host in group if not seen[host].in_service]
    if sick:
        states = "; ".join(describe_state(host, seen[host]) for host in sick)
        return Blocked(f"{states}. Read the error log before other members join.")
    others = [host for host in hosts if host not in group]
    plan = StartPlan(
        clear_leftovers=tuple(host for host in hosts if seen[host].bootstrap_leftovers),
        stop_first=tuple(host for host in others if seen[host].running),
        discard=tuple(losses),
        set_aside_gvwstate=broken_gvwstate(seen, others),
        joiners=join_order(seen, others),
        restart_without_bootstrap=tuple(
            host for host in hosts if seen[host].in_bootstrap_mode and not stays_in_bootstrap_mode(seen, host, hosts)
        ),
        losses=tuple(losses.values()),
    )
    if plan == StartPlan():
        problems = completion_problems(seen, lost=[host for host in seen.hosts if host not in hosts])
        if problems:
            return Blocked(" ".join(problems))
        synced = join_words([host for host in hosts if seen[host].synced])
        others = [f" {describe_state(host, seen[host])}." for host in hosts if not seen[host].synced]
        return NoChange(f"The cluster is complete. Synced members: {synced}.{''.join(others)}")
    reasons = [f"A Primary component is running ({join_words(group)}), so no member will be bootstrapped."]
    reasons += [
        f"{host} was started in bootstrap mode. It will be restarted normally at the end."
        for host in plan.restart_without_bootstrap
    ]
    reasons += [f"{describe_state(host, seen[host])}. It will be stopped, then join." for host in plan.stop_first]
    return replace(plan, reasons=tuple(reasons))


def _save_or_choose(losses: dict[str, str], host: str) -> str:
    return f"{' '.join(losses.values())} Back up these data, or choose the data to keep: galera.recover keep_data_of={host}."


def plan_bootstrap(seen: Survey[Member], hosts: Sequence[str], keep: str | None = None) -> Decision:
    """Choose the bootstrap member among `hosts`, none of which is Primary.

    All must have one cluster UUID. The highest seqno wins. In a tie the choice goes to a member without prepared XA transactions,
    then to the older release, to a member with a state file, to `safe_to_bootstrap: 1`, and to the declared order.

    Args:
        keep: The member whose cluster UUID the operator chose to keep.
    """
    groups = group_by_cluster_uuid(seen, hosts)
    if len(groups) > 1 and keep is None:
        return Blocked(diverged_message(seen, groups))
    undecided = members_to_recover(seen, [*hosts, *_waiting_for_upgrade(seen, hosts)])
    if undecided:
        reasons = tuple(_recovery_reason(host, seen[host]) for host in undecided)
        return RecoverPositions(undecided, reasons, _recovery_outcomes(seen, hosts))
    if not groups:
        return plan_new_cluster(seen, hosts)
    candidates = groups[seen[keep].position.uuid if keep else next(iter(groups))]
    unknown = [host for host in candidates if not seen[host].position.is_known]
    if unknown and any(seen[host].databases for host in hosts):
        return Blocked(
            f"The position of {join_words(unknown)} is unknown, so the most advanced member is unknown too."
            f" Read the output of --wsrep-recover, or declare the member lost: lost={unknown[0]}."
        )
    best = max(candidates, key=lambda host: _rank(seen[host]))
    losses = data_loss_on_join(seen, [best], [host for host in seen if host not in hosts])
    losses |= unsafe_but_ahead(seen, hosts, best)
    if losses and keep is None:
        return Blocked(_save_or_choose(losses, best))
    plan = bootstrap_steps(seen, hosts, best, seen[best].position)
    why = f"{best} will be bootstrapped: {seen[best].position} is the most advanced position of {join_words(hosts)}."
    return replace(plan, discard=tuple(losses), reasons=(why, *plan.reasons), losses=(*losses.values(), *plan.losses))


def _waiting_for_upgrade(seen: Survey[Member], hosts: Sequence[str]) -> list[str]:
    """List the lost members of an older release. With a known position they need not be given up, and galera.upgrade starts them."""
    newest = max(_release(seen[host]) for host in hosts)
    return [host for host in seen if host not in hosts and () < _release(seen[host]) < newest]


def _rank(member: Member) -> tuple[int, bool, tuple[int, ...], bool, bool]:
    """Return the key for max(), which takes the first of equals. Members come in declared order.

    The older release comes before the newer: it cannot take an SST from a newer one, and may need one.
    """
    older = tuple(-number for number in _release(member))
    return member.position.seqno, not member.prepared_xa, older, not member.lacks_state_file, member.safe_to_bootstrap


def members_to_recover(seen: Survey[Member], hosts: Sequence[str]) -> tuple[str, ...]:
    """List the members whose position only `--wsrep-recover` can read: after a crash, or if Galera marked the data unsafe."""
    return tuple(host for host in hosts if seen[host].needs_wsrep_recover or seen[host].needs_position_check)


def unsafe_but_ahead(seen: Survey[Member], hosts: Sequence[str], best: str) -> dict[str, str]:
    """Find members whose state file Galera set to zero, although their data go beyond those of `best`."""
    here = seen[best].position
    return {
        host: f"Galera marked the data of {host} as unsafe, but they reach {beyond}. {best} ends at {here}."
        for host in hosts
        if seen[host].state_unsafe
        and (beyond := seen[host].recovered_position)
        and beyond.is_known
        and _is_beyond(beyond, here)
    }


def _is_beyond(one: Position, other: Position) -> bool:
    return one.uuid != other.uuid or one.seqno > other.seqno


def _recovery_outcomes(seen: Survey[Member], hosts: Sequence[str]) -> tuple[str, ...]:
    """Say what each result of `--wsrep-recover` would lead to."""
    known = [host for host in hosts if seen[host].position.is_known]
    best = max(known, key=lambda host: _rank(seen[host]), default=None)
    if best is None:
        return (
            "The member with the highest recovered seqno will be bootstrapped. If the cluster UUIDs differ, nothing is changed.",
        )
    here = seen[best].position
    return (
        f"If a member recovers a seqno above {here.seqno}, the member with the highest seqno will be bootstrapped.",
        f"Otherwise {best} will be bootstrapped.",
        f"If a member recovers another cluster UUID than {here.uuid}, nothing is changed.",
    )


def _recovery_reason(host: str, member: Member) -> str:
    if member.state_unsafe:
        return f"Galera marked the data of {host} as unsafe (zero UUID). Only --wsrep-recover can read their position."
    return f"{host} did not stop cleanly. Only --wsrep-recover can read its position."


def plan_new_cluster(seen: Survey[Member], hosts: Sequence[str]) -> Decision:
    """Plan a new cluster. No member has a cluster UUID, and no member may have databases.

    The bootstrap member is one that was bootstrapped before, else the first declared of the oldest release: all others can take an
    SST from it.
    """
    owners = [host for host in hosts if seen[host].databases]
    if owners:
        return Blocked(no_uuid_message(seen, owners))
    begun = [host for host in hosts if (saved := seen[host].grastate) and not saved.position.is_undefined]
    releases = _releases(seen, hosts)
    first = begun[0] if begun else min(hosts, key=lambda host: releases[host])
    plan = bootstrap_steps(seen, hosts, first, seen[first].position)
    return replace(
        plan,
        target=BootstrapTarget(first, seen[first].position, new_cluster=True),
        reasons=(f"No member has data. {first} will be bootstrapped as a new cluster.", *plan.reasons),
    )


def bootstrap_steps(seen: Survey[Member], hosts: Sequence[str], first: str, position: Position) -> StartPlan:
    """Return the steps that bootstrap `first`, let all others join, and restart `first` normally, if they could accept it."""
    others = [host for host in hosts if host != first]
    member = seen[first]
    return StartPlan(
        clear_leftovers=tuple(host for host in hosts if seen[host].bootstrap_leftovers),
        stop_first=tuple(host for host in hosts if seen[host].running),
        set_aside_gvwstate=((first,) if member.gvwstate else ()) + broken_gvwstate(seen, others),
        clear_safe_to_bootstrap=tuple(host for host in others if (saved := seen[host].grastate) and saved.safe_to_bootstrap),
        target=BootstrapTarget(first, position),
        joiners=join_order(seen, others),
        restart_without_bootstrap=() if stays_in_bootstrap_mode(seen, first, hosts) else (first,),
        reasons=tuple(f"{describe_state(host, seen[host])}. It will be stopped first." for host in hosts if seen[host].running),
        losses=tuple(_bootstrap_losses(seen, hosts, first)),
    )


def _bootstrap_losses(seen: Survey[Member], hosts: Sequence[str], first: str) -> list[str]:
    excluded = [host for host in seen.hosts if host not in hosts]
    losses = []
    if excluded:
        losses.append(
            f"Excluded: {join_words(excluded)}. Writes that exist only there are lost."
            " A member that may have such writes stays out until galera.recover gives it a full copy."
        )
    losses += [
        f"Prepared XA transactions on {host}: {count}. They will be rolled back, and a joining member takes an SST."
        for host in hosts
        if (count := seen[host].prepared_xa)
    ]
    losses += [
        f"Galera marked the data of {host} as unsafe, and their position cannot be read. Writes that exist only there are lost."
        for host in hosts
        if host != first and seen[host].is_unreadable
    ]
    member = seen[first]
    if member.recovered_position and member.flush_log_at_commit not in {None, 1}:
        cut = "a power cut" if member.flush_log_at_commit else "a power cut, or a crash of all servers,"
        setting = f"innodb_flush_log_at_trx_commit is {member.flush_log_at_commit}"
        losses.append(f"{setting}. After {cut} the last second of commits can be lost.")
    return losses


def join_order(seen: Survey[Member], hosts: Sequence[str]) -> tuple[str, ...]:
    """Sort joiners: the older release first, while no newer member can be its donor, then the smallest gap.

    A small gap needs the least from the donor.
    """
    releases = _releases(seen, hosts)
    return tuple(sorted(hosts, key=lambda host: (releases[host], -seen[host].position.seqno)))


def _releases(seen: Survey[Member], hosts: Sequence[str]) -> dict[str, tuple[int, ...]]:
    """Map each member to its release. An unknown release counts as the newest."""
    known = {host: _release(seen[host]) for host in hosts}
    newest = max(known.values(), default=())
    return {host: release or newest for host, release in known.items()}


def _release(member: Member) -> tuple[int, ...]:
    numbers = parse_version(member.version)
    return numbers.release if numbers else ()


def broken_gvwstate(seen: Survey[Member], hosts: Sequence[str]) -> tuple[str, ...]:
    """List the members that cannot start with their gvwstate.dat."""
    return tuple(host for host in hosts if (view := seen[host].gvwstate) and view.is_broken and not seen[host].running)
