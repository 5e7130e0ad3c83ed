"""`galera.recover`: restart a cluster after a failure."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir_stack import ConnectReason, Run, Survey, chain, join_words
from nornir_stack.tasks.galera.backups.restore_run import forget_restore
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.planning.components import unknown_state_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.plan import Blocked, Decision, StartPlan
from nornir_stack.tasks.galera.planning.recovery import plan_recovery, plan_unblocking
from nornir_stack.tasks.galera.steps.checks import check_replication, conclude_with_members, members_except
from nornir_stack.tasks.galera.steps.plan_to_stages import PlanContext, start_members

_ALL_EMPTY = (
    "No member has a database server. To get the data back, run galera.restore until=latest."
    " For a new cluster, run galera.deploy."
)


@chain("galera.recover", hosts=DB)
def recover(
    run: Run, *, lost: Sequence[str] = (), keep_data_of: str | None = None, backup_first: bool = True, confirm: str = ""
) -> None:
    """Restart the cluster after a failure.

    The run finds the member with the latest data, bootstraps it if no Primary component exists, and lets the others join. It saves
    the state files of all members first. At the end it tests replication. An interrupted run can simply be started again. A dry run
    shows each possible result of `--wsrep-recover`, because that command writes and cannot run.

    Load balancers need no change: each member answers their health checks with 503 until it is Synced. The run stops a member that
    serves clients only if you discard its data, if it still runs in bootstrap mode, or if its full disk blocks all writes. It turns
    off a `wsrep_desync` that a backup has left.

    Args:
        lost: Members that are lost. Data that exists only there is lost. The run stops if one of them is alive. If the
            cluster restarts without them, they stay out until a later run gives them a full copy.
        keep_data_of: If members have different cluster UUIDs, keep the data of this member. The others take an SST.
        backup_first: False lets the SST overwrite the old data. By default the data is archived on its host, which needs disk space.
        confirm: The token that the refusal shows. Necessary if a lost member may have run longer than all others.
    """
    lost = tuple(lost)
    tls_preflight(run, lost)
    context = PlanContext(
        partial(plan_recover, lost=lost, keep_data_of=keep_data_of),
        lost,
        saves_state=True,
        keeps_data=backup_first,
        keeps_given_up=backup_first,
        final_checks=(check_replication(lost),),
        confirm=confirm,
        ends_restore=bool(keep_data_of),
    )
    start_members(run, "recover", context, observe=inspect_member)
    if keep_data_of:
        run.stage("give up a restore", [forget_restore], members_except(lost))
    conclude_with_members(run, lost)


def plan_recover(survey: Survey[Member], *, lost: tuple[str, ...], keep_data_of: str | None) -> Decision:
    """Plan the recovery. A cluster without any data is blocked, because its members are not prepared."""
    if len(survey) and not survey.missing and not any(member.installed or member.running for member in survey.values()):
        return Blocked(_ALL_EMPTY)
    plan = plan_unblocking(survey) or plan_recovery(survey, lost=lost, keep=keep_data_of)
    if isinstance(plan, StartPlan) and plan.target and plan.target.new_cluster:
        return Blocked(
            "No member has a cluster UUID or a database, so there is nothing to recover. Run galera.deploy.",
            run="galera.deploy",
        )
    if isinstance(plan, Blocked) and (absent := _only_absent(survey, lost)):
        keep = f" keep_data_of={keep_data_of}" if keep_data_of else ""
        return replace(
            plan,
            reason=f"{plan.reason} Data that exist only on {join_words(absent)} are lost then.",
            run=f"galera.recover lost={','.join([*lost, *absent])}{keep}",
        )
    return plan


def _only_absent(survey: Survey[Member], lost: tuple[str, ...]) -> tuple[str, ...]:
    """Return the members without an answer if nothing else prevents the recovery."""
    absent = tuple(host for host in survey.hosts if host not in survey and host not in lost)
    if any(survey.connect_reasons.get(host) is ConnectReason.NO_KEY for host in absent):
        return ()  # a mistake on this machine. The member may be healthy
    return absent if len(survey) and not unknown_state_problems(survey, (*lost, *absent)) else ()
