"""Turn the plans of `galera.planning` into stages. All commands that start or recover members use this module."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from nornir_stack import Chain, Check, RefusedError, Result, Run, Stage, Survey, bind, hosts, join_words, refuse
from nornir_stack.execution.chain_parts import Plan
from nornir_stack.tasks.galera.backups.restore_markers import require_no_unfinished_restore
from nornir_stack.tasks.galera.member import datadir, start_and_stop
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.disk_space import (
    archive_blockers,
    read_disk_space,
    sst_space_problems,
    stale_sst_message,
    start_blockers,
)
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.position import recover_position, rollback_prepared_xa
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS, DONOR_SECONDS, EXPEL_SECONDS, SETTLE_SECONDS
from nornir_stack.tasks.galera.planning.alive import alive_problems
from nornir_stack.tasks.galera.planning.components import unknown_state_problems
from nornir_stack.tasks.galera.planning.given_up import given_up_members, members_to_give_up
from nornir_stack.tasks.galera.planning.health import (
    promotion_problems,
    removal_problems,
    settling_problems,
    stale_membership_problems,
    stop_problems,
    transition_problems,
)
from nornir_stack.tasks.galera.planning.join_groups import can_join_by_rsync, donor_problems, join_groups
from nornir_stack.tasks.galera.planning.member import UNDEFINED, Member
from nornir_stack.tasks.galera.planning.plan import (
    Blocked,
    Decision,
    Evict,
    NoChange,
    Promote,
    Readmit,
    RecoverPositions,
    Resync,
    StartPlan,
    Stop,
    Wait,
)
from nornir_stack.tasks.galera.planning.stalls import eviction_blockers
from nornir_stack.tasks.galera.planning.upgrade_blockers import Version, newer_donors, parse_version, sst_version_problems
from nornir_stack.tasks.galera.steps.alive_check import lost_member_stages, nothing_is_alive
from nornir_stack.tasks.galera.steps.checks import has_joined, is_ready, members_except
from nornir_stack.tasks.galera.steps.given_up import share_exclusions

_COMPARE = "galera.member_status --limit db"
_EXTRA_ROUNDS = 3  # rounds beyond one for each member, before the run gives up


@dataclass(frozen=True)
class PlanContext:
    """How to plan each round, and what the earlier rounds did.

    Attributes:
        saves_state: Save each member's state files before the first change.
        keeps_data: Archive data that an SST would replace.
        keeps_given_up: Archive the data of a given-up member that returns. False deletes it.
        final_checks: Parts that run at the end, if the run changed anything.
        confirm: The operator's token for later writes on a lost member.
        ends_restore: The run completes an unfinished restore, or gives it up. Any other could start the data that it replaces.
    """

    decide: Callable[[Survey[Member]], Decision]
    lost: tuple[str, ...] = ()
    saves_state: bool = False
    keeps_data: bool = False
    keeps_given_up: bool = True
    final_checks: tuple[Chain, ...] = ()
    confirm: str = ""
    ends_restore: bool = False
    last_plan: Decision | None = None
    rounds: int = 0
    has_changed: bool = False

    def plan(self, survey: Survey[Member]) -> Decision:
        """Decide the next step."""
        if not self.ends_restore:
            require_no_unfinished_restore(survey)
        return self.decide(survey)

    def plan_next(self, plan: Decision) -> Plan[Member]:
        """Observe the members again after this plan, and make the next one."""
        name = "check again"
        if self.rounds:
            name += f" {self.rounds + 1}"
        has_changed = self.has_changed or not isinstance(plan, Wait)
        context = replace(self, last_plan=plan, rounds=self.rounds + 1, has_changed=has_changed)
        return Plan(name, member_status, partial(build_chain, context=context), DB)

    def first_stages(self, survey: Survey[Member]) -> list[Stage]:
        """Before the first change: check that lost members are not alive, and save the members' state files."""
        if self.has_changed:
            return []
        stages: list[Stage] = []
        if not _primary_members(survey):
            stages += lost_member_stages(self.lost, confirm=self.confirm)
        if self.saves_state:
            stages.append(Stage("save states", [datadir.save_state], members_except(self.lost)))
        return stages


def _primary_members(survey: Survey[Member]) -> list[str]:
    return [name for name, member in survey.items() if member.primary]


def start_members(run: Run, name: str, context: PlanContext, *, observe: Callable[..., Result[Member]] = member_status) -> None:
    """Bootstrap, join and restart members, in as many rounds as `context.decide` needs.

    Args:
        name: For the report.
        observe: Reads the members for the first round.
    """
    first_round = Plan(name, observe, partial(build_chain, context=context), DB)
    run.include(first_round)  # type: ignore[arg-type]  # the engine runs a Plan, but it is not public


def build_chain(survey: Survey[Member], *, context: PlanContext) -> Chain:
    """Choose the members to bootstrap, join or restart. Read the members again if a later step needs new facts."""
    plan = context.plan(survey)
    if isinstance(plan, Wait) and plan.members == getattr(context.last_plan, "members", None):
        plan = _stop_seekers(survey, plan)
    if isinstance(plan, Blocked):
        raise RefusedError(plan.reason, run=plan.run)
    if isinstance(plan, NoChange):
        checks = context.final_checks if context.has_changed else ()
        return Chain("no change", *share_exclusions(survey, context.lost), *checks, reasons=[plan.reason])
    if context.rounds > len(survey.hosts) + _EXTRA_ROUNDS:
        raise RefusedError("The state of the members keeps changing. Compare them.", run=_COMPARE)
    if isinstance(plan, Wait):
        return Chain("wait", _wait_stage(plan, survey), context.plan_next(plan), reasons=[plan.reason])
    if plan == context.last_plan:
        raise RefusedError("No progress: the last step did not change the cluster's state. Compare the members.", run=_COMPARE)
    if isinstance(plan, StartPlan):
        return _build_start_chain(plan, survey, context)
    if isinstance(plan, Readmit):
        return _build_readmission(plan, survey, context)
    if isinstance(plan, Evict):  # first, because a full disk has no room for saved states
        return Chain("evict", eviction_stage(plan.member), context.plan_next(plan), reasons=plan.reasons)
    reasons = (*plan.reasons, *getattr(plan, "outcomes", ()), *getattr(plan, "losses", ()))
    return Chain(
        "next step",
        *context.first_stages(survey),
        *_step_parts(plan, survey, context),
        context.plan_next(plan),
        reasons=reasons,
    )


def _build_readmission(plan: Readmit, survey: Survey[Member], context: PlanContext) -> Chain:
    """End the exclusion last, so that a member with its old data is still kept out after an interruption."""
    archived = plan.discard if context.keeps_given_up else ()
    discard = bind(start_and_stop.discard_data, keep=context.keeps_given_up)
    return Chain(
        "readmit",
        *_archive_space_stages(archived),
        *context.first_stages(survey),
        *(Stage(f"discard {name}", [discard], hosts(name)) for name in plan.discard),
        *share_exclusions(survey, context.lost, give_up=plan.gives_up, readmit=plan.members),
        context.plan_next(plan),
        reasons=[*plan.reasons, *describe_archive(archived)],
    )


def describe_archive(names: Sequence[str]) -> list[str]:
    """Say where the old data of these members stays."""
    if not names:
        return []
    return [f"{join_words(names)}: the old data stays in a copy of the data directory that ends in .given-up-TIME."]


def eviction_stage(name: str) -> Stage:
    """Stop a member that holds up the others, if they can continue without it."""
    is_safe = Check(inspect_member, partial(eviction_blockers, name=name), DB)
    has_left = Check(member_status, partial(removal_problems, name=name), DB, timeout=EXPEL_SECONDS, allow_missing=True)
    return Stage(f"evict {name}", [start_and_stop.evict_member], hosts(name), before=is_safe, after=has_left)


def _wait_stage(plan: Wait, survey: Survey[Member]) -> Stage:
    has_primary = bool(_primary_members(survey))
    find_problems = transition_problems if has_primary else settling_problems
    settled = Check(member_status, find_problems, DB, timeout=SETTLE_SECONDS, allow_missing=True)
    wait = bind(start_and_stop.wait_until_settled, has_primary=has_primary)
    return Stage("wait for members", [wait], hosts(*plan.members), after=settled)


def _stop_seekers(survey: Survey[Member], plan: Wait) -> Decision:
    """Stop members that waited in vain for a Primary component. They serve no clients."""
    if _primary_members(survey):
        return plan
    if not all(survey[host].seeks_component for host in plan.members):
        return plan
    names = join_words(plan.members)
    return Stop(plan.members, (f"No member is Primary, and {names} waited in vain for the members of the last view.",))


def _step_parts(
    plan: RecoverPositions | Stop | Resync | Promote, survey: Survey[Member], context: PlanContext
) -> list[Stage | Plan[Member]]:
    if isinstance(plan, RecoverPositions):
        return [Stage("recover positions", [recover_position], hosts(*plan.members))]
    if isinstance(plan, Stop):
        stop = bind(start_and_stop.stop, has_waited=isinstance(context.last_plan, Wait))
        return [Stage("stop", [stop], hosts(*plan.members))]
    if isinstance(plan, Resync):
        return [Stage("resync", [start_and_stop.resync], hosts(*plan.members))]
    promote = partial(_plan_promotion, plan=plan, lost=context.lost)
    observe = nothing_is_alive(survey, context.lost).observe
    return [*_remerge_stages(survey), Plan(f"promote {plan.target.host}", observe, promote, DB)]


def _remerge_stages(survey: Survey[Member]) -> list[Stage]:
    """Wait if non-Primary members do not list each other. They may form a Primary component as soon as they do.

    Their votes are unknown here, because of arbitrators and pc.weight.
    """
    members = {host: member.wsrep for host, member in survey.items() if member.non_primary and member.wsrep}
    apart = any(wsrep.size - wsrep.arbitrators < len(members) for wsrep in members.values())
    if not apart:
        return []
    return [Stage("wait for reconnection", [start_and_stop.wait_for_remerge], hosts(*members))]


def _plan_promotion(survey: Survey[Member], *, plan: Promote, lost: tuple[str, ...]) -> Chain:
    """Promote a component, unless a Primary component exists already. After a partition it may form within seconds."""
    refuse(unknown_state_problems(survey, lost) + alive_problems(survey))
    if primary := _primary_members(survey):
        return Chain(
            "reconnected", reasons=[f"No promotion is necessary: a Primary component formed on {join_words(primary)}."]
        )
    host = plan.target.host
    wsrep = survey[host].wsrep
    is_promoted = Check(
        member_status,
        partial(promotion_problems, name=host, size=wsrep.size if wsrep else 1),
        DB,
        timeout=AGREE_SECONDS,
    )
    give_up = members_to_give_up(survey, lost, plan.target.position)
    return Chain(
        "promote",
        *share_exclusions(survey, lost, give_up=give_up, seqno=plan.target.position.seqno),
        Stage("make Primary", [bind(start_and_stop.promote, target=plan.target)], hosts(host), after=is_promoted),
    )


def _sst_blockers(plan: StartPlan, survey: Survey[Member], lost: Sequence[str]) -> list[str]:
    """Find joiners that might take an SST from a newer release. Each earlier joiner may be the donor."""
    versions = {host: parse_version(member.version) for host, member in survey.items()}
    donors = [host for host in _primary_members(survey) if host not in plan.discard]
    if plan.target:
        donors.append(plan.target.host)
    blocked: dict[str, dict[str, Version | None]] = {}
    for host in plan.joiners:
        newer = newer_donors(versions[host], {one: versions[one] for one in donors})
        if newer and (survey[host].uses_mariabackup or _may_need_sst(plan, host, survey)):
            blocked[host] = {**newer}
        else:
            donors.append(host)
    remedy = _command_without(plan, blocked, lost) if plan.target else ""
    problems: list[str] = []
    for host, newer_versions in blocked.items():
        problems += sst_version_problems(host, versions[host], newer_versions, first=remedy)
    return problems


def _cannot_resume(plan: StartPlan, host: str, survey: Survey[Member]) -> bool:
    """Return whether a joiner takes an SST, whatever its position is."""
    member = survey[host]
    gets_new_uuid = plan.target is not None and survey[plan.target.host].lacks_state_file
    return host in plan.discard or bool(member.prepared_xa) or member.lacks_state_file or gets_new_uuid


def _may_need_sst(plan: StartPlan, host: str, survey: Survey[Member]) -> bool:
    """Return whether a joiner may need an SST.

    Running members tell how many old write sets they can send. A bootstrapped member knows this (gcache.recover) only when it runs.
    """
    member = survey[host]
    if _cannot_resume(plan, host, survey) or not member.position.is_known:
        return True
    if plan.target:
        return member.position != plan.target.position
    donors = [one.wsrep for one in survey.values() if one.in_service and one.wsrep]
    return not any(donor.can_send_ist(member.position.seqno) for donor in donors)


def _needs_sst(plan: StartPlan, host: str, survey: Survey[Member]) -> bool:
    """Return whether a joiner certainly needs an SST. A crashed member or a bootstrapped donor may still allow an IST."""
    member = survey[host]
    no_position = _cannot_resume(plan, host, survey) or member.position.is_undefined
    if plan.target:
        return no_position and not plan.target.new_cluster  # a new cluster has no data to send
    if no_position:
        return True
    return member.position.is_known and _may_need_sst(plan, host, survey)


def _command_without(plan: StartPlan, blocked: Iterable[str], lost: Sequence[str]) -> str:
    """Return a sentence with the command that excludes these members."""
    command = "galera.deploy" if plan.target and plan.target.new_cluster else "galera.recover"
    keep = f" keep_data_of={plan.target.host}" if plan.target and plan.discard else ""
    return f"Start the others without {join_words(blocked)}: {command} lost={','.join([*lost, *blocked])}{keep}."


def _start_problems(plan: StartPlan, survey: Survey[Member], lost: Sequence[str]) -> list[str]:
    problems = _sst_blockers(plan, survey, lost)
    for name in plan.clear_leftovers:
        problems += datadir.manual_cleanup_problems(name, survey[name])
    for name in plan.joiners:
        problems += start_blockers(name, survey[name])
    if plan.target:
        problems += start_blockers(plan.target.host, survey[plan.target.host], joins=False)
    return problems


def _build_start_chain(plan: StartPlan, survey: Survey[Member], context: PlanContext) -> Chain:
    refuse(_start_problems(plan, survey, context.lost))
    reasons = [*plan.reasons, *plan.losses]
    for name in plan.joiners:
        if stale := stale_sst_message(name, survey[name]):
            reasons.append(f"{stale}. It is left from an interrupted SST and will be killed.")

    archived = []
    if context.keeps_data:
        discarded = _discarded_members(plan, survey, keeps_data=True)
        archived = [host for host in discarded if survey[host].has_data or survey[host].running]
    reasons += describe_archive(archived)

    others = tuple(dict.fromkeys((*plan.stop_first, *plan.joiners)))
    # In a split brain each side lists only its own members.
    joins_running_cluster = plan.target is None and not plan.discard and bool(others)
    if joins_running_cluster and (problems := stale_membership_problems(survey)):
        agreed = Check(member_status, stale_membership_problems, DB, timeout=EXPEL_SECONDS, allow_missing=True)
        wait = Stage("wait for membership", [], hosts(*others), after=agreed)
        return Chain("wait", wait, context.plan_next(Wait(others, problems[0])), reasons=problems)

    preparation = [*_archive_space_stages(archived), *context.first_stages(survey)]
    if plan.target is None and plan.stop_first:  # their files have their final position only after the stop
        exclusions = _exclusion_steps(plan, survey, context.lost)
        stops = _stop_stages(plan, survey, keeps_data=context.keeps_data)
        return Chain("stop", *preparation, *exclusions, *stops, context.plan_next(plan), reasons=reasons)
    stages = build_stages(plan, survey, context.lost, keeps_data=context.keeps_data)
    return Chain("start", *preparation, *stages, *context.final_checks, reasons=reasons)


def _discarded_members(plan: StartPlan, survey: Survey[Member], *, keeps_data: bool) -> list[str]:
    """Return the joiners whose own data is replaced, although other members may not have it.

    The operator named them, or their data can be archived (`keeps_data`).
    """
    return [name for name in plan.joiners if name in plan.discard or (keeps_data and survey[name].unknown_origin)]


def _archive_space_stages(names: Sequence[str]) -> list[Stage]:
    stages = []
    for name in names:
        has_space = Check(read_disk_space, partial(archive_blockers, name=name), DB, allow_missing=True)
        stages.append(Stage(f"disk space for the archive on {name}", [], hosts(name), before=has_space))
    return stages


def _stop_stages(plan: StartPlan, survey: Survey[Member], *, keeps_data: bool) -> list[Stage]:
    found = []
    if kept := [name for name in plan.stop_first if name not in plan.discard]:
        found.append(Stage("stop", [start_and_stop.stop], hosts(*kept)))
    for name in plan.stop_first:
        if name in plan.discard:
            discard = bind(datadir.stop_and_discard, seen=survey[name].position, keep=keeps_data)
            found.append(Stage(f"stop and discard {name}", [discard], hosts(name)))
    return found


def _exclusion_steps(plan: StartPlan, survey: Survey[Member], lost: Sequence[str]) -> list[Chain]:
    """Give up the lost members if the plan chooses a history that they may not share."""
    if plan.target:
        give_up = members_to_give_up(survey, lost, plan.target.position)
        readmit = [plan.target.host] if plan.target.host in given_up_members(survey) else []  # a restore replaced its data
        return share_exclusions(survey, lost, give_up=give_up, seqno=plan.target.position.seqno, readmit=readmit)
    ends_split = any(survey[name].primary for name in plan.discard)
    return share_exclusions(survey, lost, give_up=lost if ends_split else ())


def build_stages(
    plan: StartPlan, survey: Survey[Member], lost: tuple[str, ...], *, keeps_data: bool = False
) -> list[Stage | Chain]:
    """Build the stages of a start plan, in the order of its fields."""
    found: list[Stage | Chain] = [*_cleanup_stages(plan)]
    for name in _discarded_members(plan, survey, keeps_data=keeps_data):
        discard = bind(datadir.discard_state, seen=survey[name].position, keep=keeps_data)
        found.append(Stage(f"discard {name}", [discard], hosts(name)))
    if plan.target and lost:  # a bootstrap that is refused gives up no member
        found.append(Stage("other servers", [], hosts(plan.target.host), before=nothing_is_alive(survey, lost)))
    found += _exclusion_steps(plan, survey, lost)
    if plan.target:
        host = plan.target.host
        bootstrap = bind(start_and_stop.bootstrap, target=plan.target)
        found.append(
            Stage(
                f"bootstrap {host}",
                [bootstrap, rollback_prepared_xa],
                hosts(host),
                before=nothing_is_alive(survey, lost),
                after=is_ready(host, timeout=AGREE_SECONDS),
            )
        )
    for name in plan.joiners:
        may_be_damaged = name in plan.distrust or survey[name].is_unreadable
        if may_be_damaged and not keeps_data:  # the unit would not start with data that InnoDB cannot open
            found.append(Stage(f"empty {name}", [bind(start_and_stop.discard_data, keep=False)], hosts(name)))
    for names in join_groups(plan, survey):
        found += _join_stages(names, plan, survey)
    for name in plan.restart_without_bootstrap:
        healthy = Check(inspect_member, partial(stop_problems, lost=lost), DB, timeout=DONOR_SECONDS)
        is_first = plan.target is not None and plan.target.host == name
        restart = bind(start_and_stop.restart_without_bootstrap, bootstrapped=is_first)
        found.append(Stage(f"restart {name} normally", [restart], hosts(name), before=healthy, after=has_joined(name)))
    return found


def _cleanup_stages(plan: StartPlan) -> list[Stage]:
    found = []
    if plan.clear_leftovers:
        found.append(Stage("clear bootstrap leftovers", [datadir.clear_bootstrap_leftovers], hosts(*plan.clear_leftovers)))
    if plan.stop_first:
        found.append(Stage("stop", [start_and_stop.stop], hosts(*plan.stop_first)))
    if plan.set_aside_gvwstate:
        found.append(Stage("set aside gvwstate.dat", [datadir.set_aside_gvwstate], hosts(*plan.set_aside_gvwstate)))
    if plan.clear_safe_to_bootstrap:
        found.append(Stage("clear safe_to_bootstrap", [datadir.clear_safe_to_bootstrap], hosts(*plan.clear_safe_to_bootstrap)))
    return found


def _join_stages(names: Sequence[str], plan: StartPlan, survey: Survey[Member]) -> list[Stage]:
    """Start a group of members while no other member starts or sends data, and wait until all members list them."""
    found = []
    for name in names:
        if _needs_sst(plan, name, survey):
            has_space = Check(read_disk_space, partial(sst_space_problems, name=name), DB, allow_missing=True)
            found.append(Stage(f"disk space on {name}", [], hosts(name), before=has_space))
    if len(names) > 1:
        enough = Check(member_status, partial(donor_problems, names=names), DB)
        found.append(Stage(f"donors for {join_words(names)}", [], hosts(*names), before=enough))
    position = UNDEFINED if names[0] in plan.discard else survey[names[0]].position  # the same in the whole group
    settled = Check(member_status, transition_problems, DB, timeout=SETTLE_SECONDS, allow_missing=True)
    join = bind(start_and_stop.join, seen=position, by_rsync=can_join_by_rsync(survey))
    return [*found, Stage(f"join {join_words(names)}", [join], hosts(*names), before=settled, after=has_joined(*names))]
