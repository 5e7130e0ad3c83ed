"""The part of a restore in which the cluster is down: stop the members, replay their last commits, and replace the data."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir_stack import Chain, Check, Run, Survey, bind, chain, hosts
from nornir_stack.tasks.galera.backups.binlog_stream import stop_stream
from nornir_stack.tasks.galera.backups.fetch import live_log_stages
from nornir_stack.tasks.galera.backups.find_binlogs import NO_END, add_live_logs
from nornir_stack.tasks.galera.backups.replay import Progress, read_progress
from nornir_stack.tasks.galera.backups.restore_observe import observe_restore
from nornir_stack.tasks.galera.backups.restore_plan import RestoreInputs, RestorePlan, has_data, list_log_ends, live_logs
from nornir_stack.tasks.galera.backups.restore_run import catch_up, flag_restore, stop_member, swap_datadir
from nornir_stack.tasks.galera.member.datadir import stop_and_discard
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.steps.checks import members_except

_UNFINISHED = "The restore is incomplete. Run galera.restore again with the same parameters to continue."


def replace_data(plan: RestorePlan, members: Survey[Member], lost: Sequence[str], *, folder: str, storage_host: str) -> Chain:
    """Stop all members, and replace the data of one. The first Ctrl-C does not interrupt this."""
    # Clients move on to the members that still run. So those whose old data is kept stop last.
    keeping = (plan.member, *plan.keepers)
    old = sorted((host for host in members if host not in lost and has_data(members[host])), key=lambda host: host in keeping)
    all_stopped = Check(member_status, partial(running_problems, lost=lost), DB)

    @chain("members", hosts=DB)
    def steps(run: Run) -> None:
        run.stage("flag the restore", [flag_restore], members_except(lost))
        if plan.catches_up:
            progress = _read_progress(run, plan)
            # The logs of the last member must have all commits.
            for host in sorted(old, key=lambda host: host in progress.next_logs):
                run.stage(f"stop {host}", [stop_member], hosts(host))
            observe = bind(observe_restore, folder=folder, storage_host=storage_host)
            survey = run.read(observe, members_except(lost), name="last positions").require_all()
            final = update_plan(plan, survey, progress)
            for stage in live_log_stages(final.recovery.sources, plan.member, progress.next_logs, "last logs"):
                run.include(stage)
            replay = bind(catch_up, plan=final, position=progress.position)
            run.stage("replay the last commits", [replay], hosts(plan.member), before=all_stopped)
        for host in old:
            discard = bind(stop_and_discard, seen=members[host].position, keep=host in plan.keepers)
            run.stage(f"give up {host}", [discard], hosts(host))
        # Otherwise the logs of the new cluster could continue a backup of the old one.
        run.stage("stop streams", [stop_stream], members_except(lost))
        run.stage("replace data directory", [swap_datadir], hosts(plan.member), before=all_stopped)

    return Chain("replace", steps(), uninterruptible=True, unfinished=_UNFINISHED)


def _read_progress(run: Run, plan: RestorePlan) -> Progress:
    answers = run.read(read_progress, hosts(plan.member), name="prepared data").require_all()
    return answers[plan.member] or Progress(plan.backup.seqno, "")


def update_plan(plan: RestorePlan, survey: Survey[RestoreInputs], progress: Progress) -> RestorePlan:
    """Let the plan end where the logs of the stopped members end."""
    live = live_logs(survey).get(plan.backup.uuid, {})
    sources = []
    for source in plan.recovery.sources:
        if not source.live:
            sources.append(source)
        elif source.member in progress.next_logs and source.member in live:
            sources.append(add_live_logs(source, source.live, live[source.member]))
        else:
            sources.append(replace(source, end=0))
    # A member that was down may have commits that the cluster has given up.
    served = {source.member for source in plan.recovery.sources if source.end == NO_END} or set(live)
    goal = max((logs.position for member, logs in live.items() if member in served), default=plan.recovery.goal)
    return replace(plan, recovery=replace(plan.recovery, sources=tuple(sources), goal=goal), log_ends=list_log_ends(survey))


def running_problems(survey: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Return a problem for each member that still runs, or may run because it does not answer and is not lost."""
    running = [f"{describe_state(host, one)}. It must stop before the restore." for host, one in survey.items() if one.running]
    return running + [survey.describe_missing(host) for host in survey.unreachable if host not in lost]
