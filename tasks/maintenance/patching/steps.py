"""The stages in which `maintenance.patch` takes one host out of service, upgrades it, and returns it."""

from collections.abc import Sequence

from nornir_stack import Chain, Check, Cluster, Run, Stage, Survey, bind, hosts
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, patch_state
from nornir_stack.tasks.maintenance.patching.upgrade_host import reboot_host, upgrade_packages, useless_reboot_problems
from nornir_stack.tasks.maintenance.role_hooks import get_upkeep

_SETTLE_SECONDS = 120.0


def patch_host(name: str, pending: PatchState, *, reboot: bool) -> Chain:
    """Build the stages for one host: leave service, upgrade, reboot, return to service."""

    def decide(survey: Survey[PatchState]) -> list[str]:
        booted = {host: state for host, state in survey.items() if state.boot_id != pending.boot_id}
        problems = service_problems(
            survey, name=name, active_before=pending.active_services, failed_before=pending.failed_units
        )
        return problems + useless_reboot_problems(booted)

    healthy = Check(patch_state, decide, hosts(name), timeout=_SETTLE_SECONDS)
    may_reboot = reboot and pending.may_reboot
    upgrading = [bind(upgrade_packages, in_service=not may_reboot)]
    if may_reboot:
        upgrading.append(bind(reboot_host, always=bool(pending.vital_restarts)))
    # All services run only when the host has rejoined, so their check comes last then.
    stages = [Stage("upgrade", upgrading, hosts(name), after=None if pending.takes_turns else healthy)]
    for domain, state in reversed(list(pending.domains.items())):
        upkeep = get_upkeep(domain)
        if state.takes_turns:
            stages = [*upkeep.leave(name), *upkeep.upgrade(name, stages), *upkeep.rejoin(name)]
        if may_reboot:
            stages = [*upkeep.before_reboot(name), *stages]
    if pending.takes_turns:
        stages.append(Stage("check services", [], hosts(name), after=healthy))
    return Chain(name, *stages, uninterruptible=True, unfinished=f"{name} may be out of service. Run maintenance.patch again.")


def service_problems(
    survey: Survey[PatchState], *, name: str, active_before: Sequence[str], failed_before: Sequence[str] = ()
) -> list[str]:
    """List units that failed since the upgrade, and services that ran before it but not after it."""
    if name not in survey:
        return survey.missing_problems()
    now = survey[name]
    stopped = sorted(unit for unit in active_before if unit not in now.active_services)
    problems = [f"{name}: {unit} failed" for unit in now.failed_units if unit not in failed_before]
    return problems + ([f"{name}: {', '.join(stopped)} stopped running"] if stopped else [])


def patch_member(run: Run, host: str, steps: Chain, clusters: Sequence[Cluster]) -> None:
    """Run the steps of one host between the guards of its clusters."""
    own = [cluster for cluster in clusters if host in cluster.hosts.resolve(run.inventory)]
    for cluster in own:
        run.stage(f"{cluster.name} before {host}", [], hosts(host), before=cluster.guard())
    run.include(steps)
    for cluster in own:
        run.stage(f"{cluster.name} after {host}", [], hosts(host), after=cluster.guard())
