"""`galera.restore`: restore a backup to the cluster, also up to a point in time."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_stack import Chain, Check, Plan, Stage, Survey, bind, hosts
from nornir_stack.tasks.galera.alive_check import lost_member_stages
from nornir_stack.tasks.galera.backup import plan_backup_before_change
from nornir_stack.tasks.galera.backups.binlogs import parse_time
from nornir_stack.tasks.galera.backups.catalog import BUCKET, DATA, FOLDER
from nornir_stack.tasks.galera.backups.observe import OBSERVE_SECONDS
from nornir_stack.tasks.galera.backups.restore_observe import observe_restore
from nornir_stack.tasks.galera.backups.restore_plan import (
    LATEST,
    RestoreInputs,
    RestorePlan,
    RestoreRequest,
    decide_restore,
    has_data,
    member_survey,
)
from nornir_stack.tasks.galera.backups.restore_run import (
    create_staging,
    decrypt_stages,
    mark_complete,
    prepare_data,
    swap_datadir,
    transfer_stages,
)
from nornir_stack.tasks.galera.backups.run import install_tools
from nornir_stack.tasks.galera.checks import members_except, replication_checks
from nornir_stack.tasks.galera.member.datadir import stop_and_discard
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.plan import BootstrapTarget, StartPlan
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.setup.certificates import certificates
from nornir_stack.tasks.galera.setup.install import (
    check_secrets,
    enable_service,
    install_packages,
    open_galera_ports,
    write_config,
)
from nornir_stack.tasks.galera.stages import PlanContext, build_chain, build_stages
from nornir_stack.tasks.galera.tls_check import tls_preflight
from nornir_stack.tasks.galera.vendors import DB
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.system.hostnames import hosts_file
from nornir_stack.tasks.system.transfer import new_tls_identity

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from nornir_stack import Result, Secret
    from nornir_stack.tasks.galera.planning.member import Member


def restore(
    *,
    backup: str = "",
    until: str = "",
    replace_cluster: str = "",
    folder: str = FOLDER,
    storage_host: str = "",
    member: str = "",
    lost: Sequence[str] = (),
    backup_first: bool = True,
) -> Chain:
    """Restore a backup to the cluster, also up to a point in time.

    The data is verified and prepared next to the data directory while the cluster still serves clients. Then all members stop. One gets
    the restored data and is bootstrapped with a new cluster UUID, and the others join by SST. The old data of that member stays on its
    disk. An interrupted run can simply be started again. After a completed restore, the same command changes nothing.

    Args:
        backup: Label of the backup, as `galera.list_backups` shows it.
        until: Restore transactions before this time, such as "2026-11-24 18:00:00". The time is UTC, or has an offset (+01:00).
            `latest` restores the newest backup and all binary logs after it.
        replace_cluster: Name of the cluster whose data may be replaced. It is required if members have data.
        folder: Folder of the backups.
        storage_host: Host that stores the backups, if that is not a member. Backups in the bucket are always found.
        member: Member that gets the backup. The default is the one that stores it.
        lost: Members that are lost. They must not start again with their old data.
        backup_first: False replaces the present data without a backup.
    """
    request = RestoreRequest(
        backup=backup,
        until=parse_time(until) if until not in {"", LATEST} else None,
        latest=until == LATEST,
        replace_cluster=replace_cluster,
        storage_host=storage_host,
        member=member,
        lost=tuple(lost),
        backup_first=backup_first,
    )
    decide = partial(plan_restore, request=request, folder=folder, identity=new_tls_identity())
    observe = bind(observe_restore, folder=folder, storage_host=storage_host).with_timeout(OBSERVE_SECONDS)
    selector = DB | LOADBALANCER | hosts(storage_host) if storage_host else DB | LOADBALANCER
    return Chain("galera.restore", tls_preflight(request.lost), Plan("preflight", observe, decide, selector))


def plan_restore(survey: Survey[RestoreInputs], *, request: RestoreRequest, folder: str, identity: Secret) -> Chain:
    """Build the chain of a restore, from the point that an earlier run reached."""
    plan = decide_restore(survey, request)
    members = member_survey(survey)
    if plan.phase == "done":
        return Chain("no change", *replication_checks(request.lost), reasons=plan.reasons)
    parts: list[Any] = [*lost_member_stages(request.lost)]
    if plan.backup_first:
        inputs = Survey(
            {host: one.inputs for host, one in survey.items()},
            survey.missing,
            survey.hosts,
            connect_reasons=survey.connect_reasons,
        )
        parts.append(plan_backup_before_change(inputs, folder=folder, storage_host=request.storage_host, identity=identity))
    if not plan.phase:
        parts += _prepare_stages(plan, members, request, folder=folder, identity=identity)
    if plan.phase != "placed":
        parts.append(_replace_chain(plan, members, request))
    parts += _start_parts(plan, members, request)
    return Chain("restore", *parts, reasons=plan.reasons)


def _prepare_stages(
    plan: RestorePlan, members: Survey[Member], request: RestoreRequest, *, folder: str, identity: Secret
) -> list[Stage | Plan[Any]]:
    """Prepare the data next to the data directory. All checks happen here, before any member stops."""
    stopped = [host for host, one in members.items() if not one.running and host not in request.lost]
    setup: list[Callable[..., Result[Any]]] = [check_secrets, hosts_file, install_packages, open_galera_ports]
    paths = [f"{one.label}/{name}" for one in plan.backups for name in (f"{DATA}*", "files.sha256")]
    paths += [*(f"{path}*" for path in plan.binlogs.stored), *([plan.binlogs.stream] if plan.binlogs.stream else [])]
    senders = hosts(*({plan.member, plan.storage_host, plan.binlog_host} - {"", BUCKET}))
    prepare: list[Stage | Plan[Any]] = [
        Stage("prepare members", setup, hosts(*stopped)),
        certificates(request.lost),
        Stage("configure members", [write_config], hosts(*stopped)),
    ]
    found: list[Stage | Plan[Any]] = [
        *(prepare if stopped else []),
        Stage("install tools", [bind(install_tools, receiver=plan.member)], senders),
        Stage("create staging folder", [create_staging], hosts(plan.member)),
        *transfer_stages(plan.storage_host, plan.member, "backup", identity, folder=folder, paths=tuple(paths)),
        *decrypt_stages(plan.member, plan.sources),
    ]
    if plan.binlog_host:
        found += transfer_stages(
            plan.binlog_host, plan.member, "binary logs", identity, folder=folder, first_binlog=plan.binlogs.live
        )
    return [*found, Stage("prepare data", [bind(prepare_data, plan=plan)], hosts(plan.member))]


def _replace_chain(plan: RestorePlan, members: Survey[Member], request: RestoreRequest) -> Chain:
    """Stop all members, and replace the data of one. The first Ctrl-C does not interrupt this."""
    old = {host: one for host, one in members.items() if host not in request.lost and has_data(one)}
    stops = [Stage(f"stop {host}", [bind(stop_and_discard, seen=one.position)], hosts(host)) for host, one in old.items()]
    all_stopped = Check(member_status, running_problems, DB)
    swap = Stage("replace data directory", [swap_datadir], hosts(plan.member), before=all_stopped)
    unfinished = "The restore is incomplete. Run galera.restore again with the same parameters to continue."
    return Chain("replace", *stops, swap, uninterruptible=True, unfinished=unfinished)


def running_problems(survey: Survey[Member]) -> list[str]:
    """Return a problem for each member that still runs."""
    return [f"{describe_state(host, one)}. It must stop before the restore." for host, one in survey.items() if one.running]


def _start_parts(plan: RestorePlan, members: Survey[Member], request: RestoreRequest) -> list[Stage | Plan[Any]]:
    """Bootstrap the restored member, and let the others join by SST."""
    lost = request.lost
    must_bootstrap = plan.phase != "placed" or members[plan.member].position.is_undefined
    leftovers = tuple(host for host, one in members.items() if one.bootstrap_leftovers)
    start = StartPlan(target=BootstrapTarget(plan.member), clear_leftovers=leftovers)
    context = PlanContext(
        partial(plan_recovery, lost=lost, keep=plan.member),
        lost,
        final_checks=replication_checks(lost),
        has_changed=True,
    )
    return [
        *(build_stages(start, members, lost) if must_bootstrap else []),
        Plan("join", member_status, partial(build_chain, context=context), DB),
        Stage("in service", [enable_service], members_except(lost)),
        Stage("mark as complete", [mark_complete], hosts(plan.member)),
    ]
