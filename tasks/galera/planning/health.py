"""Checks before and after each step. Each returns problems as sentences; an empty list means that the check passed.

They compare the running members with the members that each of them lists, never with a number from an earlier step. So they
also hold when an interrupted command runs again.
"""

from collections.abc import Sequence
from dataclasses import replace

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.member.client_access import describe_remedy
from nornir_stack.tasks.galera.planning.alive import alive_problems
from nornir_stack.tasks.galera.planning.components import membership_problems, primary_components, unknown_state_problems
from nornir_stack.tasks.galera.planning.given_up import given_up_problems
from nornir_stack.tasks.galera.planning.member import DONOR, SYNCED, Member, Wsrep
from nornir_stack.tasks.galera.planning.stalls import idle_donor_problem, stop_risks
from nornir_stack.tasks.galera.planning.upgrade_blockers import newer_donors, parse_version


def describe_state(host: str, member: Member) -> str:
    """Say in one clause what a member is doing."""
    wsrep = member.wsrep
    if wsrep is None:
        transfer = " and receives an SST" if member.sst_processes or member.sst_marker else ""
        silent = (
            f"is running, but could not be asked ({member.sql_error})"
            if member.sql_error
            else "is running but does not answer SQL"
        )
        running = f"is starting{transfer}" if member.starting else silent
        running = "crashes and restarts in a loop" if member.crashing else running
        return f"{host} {running if member.running else 'is down'}"
    if not wsrep.on:
        return f"{host} runs without Galera"
    if member.upgrading_tables and member.in_service:
        return f"{host} is upgrading its system tables (mariadb-upgrade)"
    if not wsrep.primary:
        return f"{host} is running but non-Primary (wsrep_cluster_status)"
    if wsrep.state == DONOR:
        return f"{host} is {'desynced (wsrep_desync = ON)' if member.desynced else 'a donor (wsrep_local_state 2)'}"
    lacks = [word for word, is_on in (("ready", wsrep.ready), ("connected", wsrep.connected)) if not is_on]
    return f"{host} is Primary but not {lacks[0]} (wsrep_{lacks[0]})" if lacks else _describe_stage(host, wsrep)


def _describe_stage(host: str, wsrep: Wsrep) -> str:
    return f"{host} is {wsrep.comment or 'in state'} (wsrep_local_state {wsrep.state})"


def readiness_problems(seen: Survey[Member], name: str) -> list[str]:
    """Say why `name` cannot serve clients: no answer, not Synced, or it is upgrading its system tables."""
    if name not in seen:
        return [f"No answer from {name}: {seen.missing.get(name, 'unknown reason').removesuffix('.')}."]
    return _sync_problems(name, seen[name])


def _sync_problems(host: str, member: Member) -> list[str]:
    if member.synced and not member.upgrading_tables:
        return []
    if member.is_idle_donor:
        return [idle_donor_problem(host, member)]
    return [_please_wait(host, member) if member.synced else f"{describe_state(host, member)}, not Synced."]


def _please_wait(host: str, member: Member) -> str:
    return f"{describe_state(host, member)}. Wait until this ends."


def is_in_transition(member: Member) -> bool:
    """Return whether other members must be left alone until this one finishes: it is starting, or a donor."""
    is_donor = member.wsrep is not None and member.wsrep.state == DONOR
    return member.starting or (is_donor and not member.is_idle_donor)


def transition_problems(seen: Survey[Member]) -> list[str]:
    """List the members that are starting, joining, receiving an SST, or donors. Change no member before they finish (LP 2161773)."""
    return [_please_wait(host, member) for host, member in seen.items() if is_in_transition(member)]


def settling_problems(seen: Survey[Member]) -> list[str]:
    """As `transition_problems`, while no member is Primary. A server that looks for a component cannot find one then."""
    return [
        _please_wait(host, member) for host, member in seen.items() if is_in_transition(member) and not member.seeks_component
    ]


def join_problems(seen: Survey[Member], name: str, *more: str) -> list[str]:
    """Say why members have not joined: one is not Synced, or the running members do not list each other."""
    return [text for one in (name, *more) for text in readiness_problems(seen, one)] + agreement_problems(seen)


def return_problems(seen: Survey[Member], name: str) -> list[str]:
    """Say why `name` must not get clients again: it is not Synced, or its writes may not reach the other Primary members."""
    return readiness_problems(seen, name) + _split_brain_problems(seen)


def _split_brain_problems(seen: Survey[Member]) -> list[str]:
    groups = [join_words(group) for group in primary_components(seen)]
    return [f"Split brain. Separate Primary components: {'; '.join(groups)}."] if len(groups) > 1 else []


def removal_problems(seen: Survey[Member], name: str) -> list[str]:
    """Say why `name` has not left: it is running, or the running members do not list each other."""
    running = [f"{name} is still running."] if name in seen and seen[name].running else []
    return running + agreement_problems(seen)


def promotion_problems(seen: Survey[Member], name: str, size: int) -> list[str]:
    """Say why a promotion has not finished: `name`, or another of the `size` members of its component, is not Synced."""
    problems = readiness_problems(seen, name)
    synced = [host for host, member in seen.items() if member.synced]
    following = [host for host, member in seen.items() if member.non_primary or member.starting]
    if not problems and len(synced) < size:
        problems += [f"{describe_state(host, seen[host])}, not Synced." for host in following]
    return problems


def primary_exists_problems(seen: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Say why no member may be bootstrapped: another member is Primary, or could be."""
    problems = unknown_state_problems(seen, lost) + alive_problems(seen)
    primary = [host for host, member in seen.items() if member.primary]
    return problems + [f"{host} is already Primary, so no other member may be bootstrapped." for host in primary]


def stale_membership_problems(seen: Survey[Member]) -> list[str]:
    """List the Primary members that do not list exactly the Primary members.

    Either they still list a member that crashed moments ago. Or they are stale themselves: a server that hung and continues
    reports Primary until it notices that it was alone. A member that is stopped now could be the one whose vote they need.
    """
    primary = [host for host, member in seen.items() if member.primary]
    return [sentence for host in primary for sentence in membership_problems(seen, host, primary)]


def agreement_problems(seen: Survey[Member]) -> list[str]:
    """Check that all running members are Synced and agree on component, cluster UUID, configuration and membership."""
    running = [host for host, member in seen.items() if member.running]
    problems = [sentence for host in running for sentence in _sync_problems(host, seen[host])]
    primary = [host for host, member in seen.items() if member.primary]
    problems += _split_brain_problems(seen)
    uuids = sorted({seen[host].position.uuid for host in primary})
    if len(uuids) > 1:
        problems.append(f"The members have different cluster UUIDs: {join_words(uuids)}.")
    conf_ids = sorted({wsrep.conf_id for host in primary if (wsrep := seen[host].wsrep)})
    if len(conf_ids) > 1:
        problems.append(f"The members report different values of wsrep_cluster_conf_id: {join_words(map(str, conf_ids))}.")
    return problems + [sentence for host in primary for sentence in membership_problems(seen, host, running)]


def health_problems(seen: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Say why the cluster is not healthy: a member is down, unknown or not Synced, or the members disagree."""
    problems = unknown_state_problems(seen, lost) + given_up_problems(seen, lost)
    problems += [f"{host} is down." for host, member in seen.items() if not member.running and host not in lost]
    if not any(member.running for _, member in seen.items()):
        problems.append("No member is known to run." if seen.missing else "No member is running.")
    return problems + agreement_problems(seen)


def stop_problems(seen: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Say why no member may be stopped: the cluster is not healthy, does not commit, or depends on a relay."""
    return health_problems(seen, lost=lost) + stop_risks(seen)


def interruption_problems(seen: Survey[Member], *, names: Sequence[str]) -> list[str]:
    """Say why members may not be cut off now: another one does not serve, so the cluster could lose its quorum.

    A member that does not run can be cut off at any time. If the inventory adds members to a cluster of one, they count only when
    that member's configuration names them. Until then they may not even exist.
    """
    running = {host: member for host, member in seen.items() if member.running}
    if not running.keys() & names:
        return []
    if len(running) == 1 and all(map(_is_configured_alone, running.values())):
        return stop_problems(Survey(running))
    return stop_problems(seen)


def _is_configured_alone(member: Member) -> bool:
    return member.cluster_size == 1 and member.cluster_address == f"gcomm://{member.node_address}"


def client_problems(seen: Survey[Member]) -> list[str]:
    """List the members in service that refuse clients or their writes. The health endpoint answers 503 for the same reasons."""
    return [
        f"{host} is in service, but refuses clients or their writes: {join_words(member.client_blockers)}."
        f" {describe_remedy(member.client_blockers[0])}"
        for host, member in seen.items()
        if member.in_service and member.client_blockers
    ]


def stays_in_bootstrap_mode(seen: Survey[Member], host: str, hosts: Sequence[str]) -> bool:
    """Return whether a bootstrapped member must not restart yet, because no other member could accept it back.

    It is alone, or another one has a newer release (see `sst_version_problems`). galera.upgrade restarts the member.
    """
    versions = {name: parse_version(seen[name].version) for name in hosts if name in seen}
    return len(hosts) == 1 or bool(newer_donors(versions.get(host), versions))


def deployment_problems(seen: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Say why the cluster is not in the declared state: it is not healthy, or a member is still in bootstrap mode."""
    problems = health_problems(seen, lost=lost) + client_problems(seen)
    hosts = [host for host in seen.hosts if host not in lost]
    for host, member in seen.items():
        leftovers = member.bootstrap_leftovers if stays_in_bootstrap_mode(seen, host, hosts) else member.all_bootstrap_leftovers
        problems += [f"{host} is still in bootstrap mode: {leftover}." for leftover in leftovers]
    return problems


def completion_problems(seen: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Say why the cluster is not complete. Members that the inventory skips are under maintenance.

    A member that a backup has desynced has joined, so it counts as Synced.
    """
    judged = {host: as_synced(member) if member.desynced else member for host, member in seen.items()}
    return deployment_problems(replace(seen, answers=judged), lost=(*lost, *seen.skipped))


def as_synced(member: Member) -> Member:
    """Return a donor as it will be when it has finished."""
    return replace(member, wsrep=replace(member.wsrep, state=SYNCED)) if member.wsrep else member
