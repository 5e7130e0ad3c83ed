"""Plan `galera.upgrade`: which members get the new release, in which order, and what forbids it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.planning.divergence import data_loss_on_join
from nornir_stack.tasks.galera.planning.restart_order import (
    RestartStep,
    left_drained,
    member_survey,
    restart_targets,
    stop_blockers,
    writer_last,
)
from nornir_stack.tasks.galera.planning.upgrade_blockers import (
    UpgradePreflight,
    downgrade_problems,
    format_release,
    is_on_release,
    refuse_upgrade,
    unsupported_path_problems,
    upgrade_blockers,
)
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget

NO_RELEASE = "The inventory names no release. Set `galera: release: {version: '11.8'}`. galera.upgrade supports only MariaDB."


@dataclass(frozen=True)
class UpgradeState:
    """The state of a member or load balancer, with the preflight and the declared release of a member."""

    target: RollingTarget
    preflight: UpgradePreflight | None = None
    release: tuple[int, int] | None = None


def member_preflights(seen: Survey[UpgradeState]) -> dict[str, UpgradePreflight]:
    """Map each member to its preflight."""
    return {name: one.preflight for name, one in seen.items() if one.preflight}


def before_repositories(seen: Survey[UpgradeState]) -> Survey[UpgradeState]:
    """Mark the members whose repositories do not have the release yet. What they offer says nothing until it is configured."""

    def mark(one: UpgradeState) -> UpgradeState:
        preflight = one.preflight
        if preflight is None or (preflight.candidate and preflight.candidate.release == one.release):
            return one
        return replace(one, preflight=replace(preflight, has_repository=False))

    return Survey(
        {name: mark(one) for name, one in seen.items()}, seen.missing, seen.hosts, connect_reasons=seen.connect_reasons
    )


def none_upgraded(seen: Survey[UpgradeState]) -> bool:
    """Return whether no member has the new release. Only then a backup is of the old release, and is the way back."""
    return not any(
        preflight and preflight.newest and one.release and preflight.newest.release >= one.release
        for one in seen.values()
        for preflight in [one.preflight]
    )


def plan_upgrade_order(seen: Survey[UpgradeState]) -> tuple[RestartStep, ...]:
    """List the members to upgrade: first those that are still drained or down, then in declared order, the writer last.

    A cluster with two releases is fine: the plan continues an interrupted upgrade.

    Raises:
        RefusedError: A member cannot take the release, the cluster is not healthy, or no other member would remain in service.
    """
    members, targets = member_preflights(seen), restart_targets(seen)
    release = next((one.release for one in seen.values() if one.release), None)
    if release is None:
        raise RefusedError("No member was upgraded:\n" + "\n".join(seen.missing_problems() or [NO_RELEASE]))
    refuse_upgrade(downgrade_problems(members, release) or unsupported_path_problems(members, release))
    down = _down_members(targets, members)
    first = list(dict.fromkeys([*left_drained(targets), *down]))
    outdated = {name: preflight for name, preflight in members.items() if not is_on_release(preflight, release)}
    if not outdated and not first:
        return ()
    problems = stop_blockers(targets, first[0] if first else "", waiting=down)
    primary = [name for name, member in member_survey(targets).items() if member.primary]
    problems += data_loss_on_join(member_survey(targets), primary).values() if primary else ()
    refuse_upgrade(problems)
    refuse_upgrade(upgrade_blockers(members, release))
    if len(members) == 1 and outdated:
        refuse_upgrade([f"{next(iter(members))} is the only member: no other member would remain in service."])
    steps = [_upgrade_step(name, members, release, left=True) for name in first]
    steps += [_upgrade_step(name, members, release, left=False) for name in writer_last(targets, outdated) if name not in first]
    return tuple(steps)


def _down_members(seen: Survey[RollingTarget], members: Mapping[str, UpgradePreflight]) -> list[str]:
    """List the members that are down and will be upgraded before they join.

    That is the only one that is down, or all of them if one is older than the running members. None of those can be its donor,
    so galera.recover refuses to start it.
    """
    down = [
        name
        for name, target in seen.items()
        if target.maintenance and not target.maintenance.member.running and name in members
    ]
    newest = max((preflight.running for preflight in members.values() if preflight.running), default=None)
    older = [name for name in down if newest and (mine := members[name].newest) and mine.release < newest.release]
    return down if older or len(down) == 1 else []


def down_until_upgrade(steps: Sequence[RestartStep], seen: Survey[UpgradeState]) -> tuple[str, ...]:
    """List the members of these steps that are down now."""
    members = member_survey(restart_targets(seen))
    return tuple(step.name for step in steps if not members[step.name].running)


def _upgrade_step(name: str, members: Mapping[str, UpgradePreflight], release: tuple[int, int], *, left: bool) -> RestartStep:
    """Describe one member's upgrade. `left`: an earlier run left it drained or down."""
    preflight = members[name]
    if is_on_release(preflight, release):
        return RestartStep(name, f"{name} is still drained and will return to service", restart=False)
    intro = (
        f"{name} is still {'drained' if preflight.running else 'down'} and will be finished first: " if left else f"{name}: "
    )
    if preflight.on_disk and preflight.on_disk.release == release:
        runs = preflight.running is not None and preflight.running.release == release
        state = "is running" if runs else "is installed, but not running"
        tables = ", and the system tables are outdated" if preflight.tables_outdated else ""
        return RestartStep(name, f"{intro}{preflight.on_disk} {state}{tables}")
    new = preflight.candidate if preflight.has_repository and preflight.candidate else format_release(release)
    return RestartStep(name, f"{intro}upgrade from {preflight.running or preflight.on_disk} to {new}")
