"""Plan `galera.rolling_restart`: which members restart, in which order, and what forbids it."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from nornir_stack import RefusedError, Survey, join_words
from nornir_stack.tasks.galera.planning.components import NO_MEMBERS
from nornir_stack.tasks.galera.planning.given_up import given_up_problems
from nornir_stack.tasks.galera.planning.health import agreement_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.stalls import stop_risks
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from nornir_stack.tasks.loadbalancer.door import HaproxyState

_SHOWN_PACKAGES = 4


@dataclass(frozen=True)
class RestartStep:
    """A member that is restarted, or with `restart=False` only returned to service, and the reason."""

    name: str
    why: str
    restart: bool = True


def plan_restart_order(
    seen: Survey[RollingTarget], *, members: Sequence[str] = (), only_changed: bool = True
) -> tuple[RestartStep, ...]:
    """List the members to restart: first those that are still drained, then in declared order, the writer last.

    Args:
        members: Restart exactly these members, even if they do not need it.
        only_changed: Without `members`, skip the members that do not need a restart.

    Raises:
        RefusedError: A member is unknown, the cluster is not healthy, or no other member would remain in service.
    """
    maintained = {name: target.maintenance for name, target in seen.items() if target.maintenance}
    if not maintained and not seen.missing:
        raise RefusedError(NO_MEMBERS)
    unknown = [name for name in members if name not in maintained and name not in seen.missing]
    if unknown:
        raise RefusedError(f"Not in the cluster: {join_words(unknown)}. Its members are {join_words(maintained)}.")
    left = left_drained(seen)
    problems = given_up_problems(member_survey(seen)) or stop_blockers(seen, left[0] if left else "")
    if problems:
        raise RefusedError("No member was restarted:\n" + "\n".join(problems), run=start_command(seen))
    reasons = {
        name: _restart_reason(name, maintained[name], members, only_changed=only_changed)
        for name in writer_last(seen, maintained)
    }
    steps = [RestartStep(name, reasons[name]) if reasons[name] else _finishing_step(name, maintained[name]) for name in left]
    steps += [RestartStep(name, why) for name, why in reasons.items() if why and name not in left]
    if len(maintained) == 1 and any(step.restart for step in steps):
        raise RefusedError(f"No member was restarted: {join_words(maintained)} is the only member, so the database would stop.")
    lost = [f"{step.name}: {one}" for step in steps if step.restart for one in maintained[step.name].lost_clients]
    if lost:
        raise RefusedError("No member was restarted, because clients would lose the database:\n" + "\n".join(lost))
    if held := sorted({package for step in steps if step.restart for package in maintained[step.name].held_back}):
        raise RefusedError(
            f"Packages are held at their version: {join_words(held)}."
            " Release them first (apt-mark unhold, dnf versionlock delete)."
        )
    return tuple(steps)


def _finishing_step(name: str, maintenance: MemberMaintenance) -> RestartStep:
    if maintenance.member.running:
        return RestartStep(name, f"{name} is still drained and will return to service", restart=False)
    return RestartStep(name, f"{name} is still drained and down, so it will be started first")


def _restart_reason(name: str, maintenance: MemberMaintenance, members: Sequence[str], *, only_changed: bool) -> str:
    """Return why a member restarts. Empty if it does not."""
    if members and name not in members:
        return ""
    if members or not only_changed:
        return f"{name}: restart requested"
    if maintenance.pending:
        more = len(maintenance.pending) - _SHOWN_PACKAGES
        shown = ", ".join(maintenance.pending[:_SHOWN_PACKAGES]) + (f" and {more} more" if more > 0 else "")
        return f"{name} has newer packages ({shown})"
    if maintenance.replaced:
        return f"{name}: the server program was replaced after the server started"
    if maintenance.configured > maintenance.started:
        return f"{name}: {maintenance.newest_config} changed after the server started"
    return ""


def writer_last(seen: Survey[RollingTarget], names: Iterable[str]) -> list[str]:
    """Return `names` in their order, but with the writers of single-writer listeners at the end."""
    writers = current_writers(seen)
    return sorted(names, key=lambda name: name in writers)


def current_writers(seen: Survey[RollingTarget]) -> list[str]:
    """List the members that get all traffic of a single-writer listener now."""
    balancers = [target.haproxy for target in seen.values() if target.haproxy]
    return list(dict.fromkeys(writer for balancer in balancers for writer in balancer.writers))


def left_drained(seen: Survey[RollingTarget]) -> list[str]:
    """List the members that are drained by their flag, or by the state `drain` in a load balancer.

    The state `maint` does not count: an operator sets it.
    """
    drained = {name for target in seen.values() if target.haproxy for name in target.haproxy.drained}
    return [name for name, target in seen.items() if target.maintenance and (target.maintenance.drained or name in drained)]


def stop_blockers(seen: Survey[RollingTarget], name: str, *, waiting: Collection[str] = ()) -> list[str]:
    """Say why `name` may not be stopped now: another member has a problem, a backup runs, or no member would remain.

    Args:
        name: This member itself may be down or drained. Empty: check whether any member may be stopped.
        waiting: Other members that may be down, because a later step starts them.
    """
    ignored = {name, *waiting}
    members = member_survey(seen)
    problems = seen.missing_problems()
    problems += [f"{host} is down." for host, member in members.items() if not member.running and host not in ignored]
    problems += agreement_problems(members)
    problems += stop_risks(members, leaving=[name])
    problems += [
        f"A backup is running on {host} ({join_words(target.maintenance.backups)})."
        for host, target in seen.items()
        if target.maintenance and target.maintenance.backups
    ]
    if not [host for host, member in members.items() if member.synced and host != name]:
        problems.append("No other member would remain in service." if name else "No member is Synced.")
    for host, target in seen.items():
        if target.haproxy:
            problems += [f"{host}: {sentence}." for sentence in without_servers(target.haproxy, *ignored).list_problems()]
    return problems


def start_command(seen: Survey[RollingTarget], name: str = "") -> str:
    """Return the chain that starts members which are down, or an empty text if all except `name` run."""
    return "galera.recover" if any(not one.running for host, one in member_survey(seen).items() if host != name) else ""


def restart_targets(states: Survey[Any]) -> Survey[RollingTarget]:
    """Return what a rolling restart needs to know, from states that have it as their `target`."""
    targets = {host: state.target for host, state in states.items()}
    return Survey(targets, states.missing, states.hosts, connect_reasons=states.connect_reasons)


def member_survey(seen: Survey[RollingTarget]) -> Survey[Member]:
    """Return the Galera members without what else was read from them."""
    members = {name: target.maintenance.member for name, target in seen.items() if target.maintenance}
    return Survey(members, {}, tuple(members))


def without_servers(haproxy: HaproxyState, *names: str) -> HaproxyState:
    """Return the state of a load balancer as if it did not expect the servers `names`."""
    return replace(haproxy, declared=tuple(pair for pair in haproxy.declared if pair[1] not in names))


def rotation_problems(seen: Survey[HaproxyState], name: str) -> list[str]:
    """Say why a load balancer does not send traffic to `name`, although it should."""
    problems = seen.missing_problems()
    for host, now in seen.items():
        only = replace(now, declared=tuple(pair for pair in now.declared if pair[1] == name))
        problems += [f"{host}: {sentence}." for sentence in only.list_problems()]
    return problems
