"""`galera.restore`: restore a backup to the cluster, also up to a point in time."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir_stack import Chain, Check, Run, Stage, Survey, bind, chain, hosts, role
from nornir_stack.tasks.galera.backup import back_up_to, backup_before_change
from nornir_stack.tasks.galera.backups.binlog_stream import stop_stream
from nornir_stack.tasks.galera.backups.binlogs import format_time, parse_time
from nornir_stack.tasks.galera.backups.catalog import BUCKET, DATA, FOLDER
from nornir_stack.tasks.galera.backups.observe import backup_hosts, choose_place
from nornir_stack.tasks.galera.backups.restore_observe import read_restore_inputs
from nornir_stack.tasks.galera.backups.restore_plan import (
    LATEST,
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
from nornir_stack.tasks.galera.list_backups import read_stores
from nornir_stack.tasks.galera.member.datadir import stop_and_discard
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member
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
from nornir_stack.tasks.galera.steps.alive_check import lost_member_stages
from nornir_stack.tasks.galera.steps.checks import check_replication, conclude_with_members, members_except
from nornir_stack.tasks.galera.steps.stages import PlanContext, build_stages, start_members
from nornir_stack.tasks.galera.tls_check import tls_preflight
from nornir_stack.tasks.system.hostnames import hosts_file
from nornir_stack.tasks.system.transfer import new_tls_identity

_CLOCK_SECONDS = 60  # by which the clock of a member may be ahead of this machine
_CLOUD_ADVICE = "The backup has the passwords of its time. Run site.deploy_cloud if the secret of the cloud has changed since."


def restore(
    *,
    backup: str = "",
    until: str = "",
    replace_cluster: str = "",
    folder: str = "",
    storage_host: str = "",
    member: str = "",
    lost: Sequence[str] = (),
    backup_first: bool = True,
) -> Chain:
    """Restore a backup to the cluster, also up to a point in time.

    The data is verified and prepared next to the data directory while the cluster still serves clients. Then all members stop. One gets
    the restored data and is bootstrapped with a new cluster UUID, and the others join by SST. The old data of that member stays on its
    disk. At the end a new backup protects the restored cluster. An interrupted run can simply be started again. After a completed
    restore, the same command restores again if the data has changed since.

    Args:
        backup: Label of the backup, as `galera.list_backups` shows it.
        until: Restore transactions before this time, such as "2026-11-24 18:00:00". The time is UTC, or has an offset (+01:00).
            `latest` restores the last known state of this cluster. It never returns to data that an earlier restore has replaced.
        replace_cluster: Name of the cluster whose data may be replaced. It is required if members have data.
        folder: Folder of the backups. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backups. The default is `schedule.backup_host`, or else all members.
            Backups in the bucket are always found.
        member: Member that gets the backup. The default is the one that stores it.
        lost: Members that are lost. They must not start again with their old data.
        backup_first: False replaces the present data without a backup.
    """
    request = RestoreRequest(
        backup=backup,
        until=parse_time(until) if until not in {"", LATEST} else None,
        latest=until == LATEST,
        replace_cluster=replace_cluster,
        member=member,
        lost=tuple(lost),
        backup_first=backup_first,
    )

    @chain("galera.restore", hosts=backup_hosts(storage_host))
    def steps(run: Run) -> None:
        run.refuse(future_problems(request.until, now=int(time.time())))
        chosen_folder, chosen_host = choose_place(run.inventory, folder, storage_host)
        if restore_cluster(run, replace(request, storage_host=chosen_host), folder=chosen_folder):
            if role("controller").resolve(run.inventory):
                run.warn([_CLOUD_ADVICE])
            conclude_with_members(run, request.lost)

    return steps()


def future_problems(until: int | None, *, now: int) -> list[str]:
    """Report a point in time that has not come yet. Usually that is local time, east of Greenwich."""
    if until is None or until <= now + _CLOCK_SECONDS:
        return []
    problem = f"until: {format_time(until)} UTC is in the future. It is now {format_time(now)} UTC."
    return [f"{problem} Add the offset to a local time, such as +01:00."]


def restore_cluster(run: Run, request: RestoreRequest, *, folder: str = FOLDER) -> bool:
    """Run the steps of a restore. Return False if an earlier run has completed it."""
    storage_host = request.storage_host
    tls_preflight(run, request.lost)
    survey = read_restore_inputs(run, folder=folder, storage_host=storage_host)
    plan = decide_restore(survey, request)
    run.explain(plan.reasons)
    if plan.phase == "done":
        run.include(check_replication(request.lost))
        return False

    members = member_survey(survey)
    for stage in lost_member_stages(request.lost):
        run.include(stage)
    if plan.backup_first:
        place = "" if plan.is_foreign else storage_host  # a test system keeps out of the store of its source
        run.include(backup_before_change(folder=folder, storage_host=place, precedes_restore=True))
    # An interrupted run continues after the phase that it reached.
    if not plan.phase:
        _prepare_stopped_members(run, members, request.lost)
        _prepare_data(run, plan, folder=folder)
    if plan.phase != "placed":
        run.include(replace_chain(plan, members, request.lost))
    _start_cluster(run, plan, members, request.lost)
    _protect_cluster(run, plan, folder=folder, storage_host=storage_host)
    run.stage("mark as complete", [mark_complete], hosts(plan.member))
    return True


def _prepare_stopped_members(run: Run, members: Survey[Member], lost: Sequence[str]) -> None:
    """Install and configure the members that do not run. They may be empty hosts."""
    stopped = [host for host, member in members.items() if not member.running and host not in lost]
    if not stopped:
        return
    run.stage("prepare members", [check_secrets, hosts_file, install_packages, open_galera_ports], hosts(*stopped))
    run.include(certificates(lost))
    run.stage("configure members", [write_config], hosts(*stopped))


def _prepare_data(run: Run, plan: RestorePlan, *, folder: str) -> None:
    """Prepare the data next to the data directory. All checks happen here, before any member stops."""
    senders = {plan.member, plan.storage_host, plan.binlog_host} - {"", BUCKET}
    run.stage("install tools", [bind(install_tools, receiver=plan.member)], hosts(*senders))
    run.stage("create staging folder", [create_staging], hosts(plan.member))
    for stage in fetch_stages(plan, folder=folder):
        run.include(stage)
    run.stage("prepare data", [bind(prepare_data, plan=plan)], hosts(plan.member))


def fetch_stages(plan: RestorePlan, *, folder: str) -> list[Stage]:
    """Build the stages that bring the backups and the binary logs to the staging folder, and decrypt them."""
    paths = [f"{one.label}/{name}" for one in plan.backups for name in (f"{DATA}*", "files.sha256")]
    paths += [f"{path}*" for path in plan.binlogs.stored]
    if plan.binlogs.stream:
        paths.append(plan.binlogs.parts)
    identity = new_tls_identity()
    size = sum(backup.size for backup in plan.backups)
    stages = transfer_stages(plan.storage_host, plan.member, "backup", identity, folder=folder, paths=tuple(paths), size=size)
    stages += decrypt_stages(plan.member, plan.sources)
    if plan.binlog_host:
        stages += transfer_stages(
            plan.binlog_host, plan.member, "binary logs", identity, folder=folder, first_binlog=plan.binlogs.live
        )
    return stages


def replace_chain(plan: RestorePlan, members: Survey[Member], lost: Sequence[str]) -> Chain:
    """Stop all members, and replace the data of one. The first Ctrl-C does not interrupt this."""
    old = {host: one for host, one in members.items() if host not in lost and has_data(one)}
    stops = [Stage(f"stop {host}", [bind(stop_and_discard, seen=one.position)], hosts(host)) for host, one in old.items()]
    all_stopped = Check(member_status, partial(running_problems, lost=lost), DB)
    swap = Stage("replace data directory", [swap_datadir], hosts(plan.member), before=all_stopped)
    # Otherwise the logs of the new cluster could continue a backup of the old one.
    end_streams = Stage("stop streams", [stop_stream], members_except(lost))
    unfinished = "The restore is incomplete. Run galera.restore again with the same parameters to continue."
    return Chain("replace", *stops, end_streams, swap, uninterruptible=True, unfinished=unfinished)


def running_problems(survey: Survey[Member], *, lost: Sequence[str] = ()) -> list[str]:
    """Return a problem for each member that still runs, or may run because it does not answer and is not lost."""
    running = [f"{describe_state(host, one)}. It must stop before the restore." for host, one in survey.items() if one.running]
    return running + [survey.describe_missing(host) for host in survey.unreachable if host not in lost]


def _start_cluster(run: Run, plan: RestorePlan, members: Survey[Member], lost: tuple[str, ...]) -> None:
    """Bootstrap the restored member, and let the others join by SST."""
    if plan.phase != "placed" or members[plan.member].position.is_undefined:
        leftovers = tuple(host for host, member in members.items() if member.bootstrap_leftovers)
        start = StartPlan(target=BootstrapTarget(plan.member), clear_leftovers=leftovers)
        for stage in build_stages(start, members, lost):
            run.include(stage)

    context = PlanContext(
        partial(plan_recovery, lost=lost, keep=plan.member),
        lost,
        final_checks=(check_replication(lost),),
        has_changed=True,
    )
    start_members(run, "join", context)
    run.stage("in service", [enable_service], members_except(lost))


def _protect_cluster(run: Run, plan: RestorePlan, *, folder: str, storage_host: str) -> None:
    """Take the first backup of the new timeline, unless the cluster is only a copy of one that still runs."""
    if plan.is_foreign:
        stores = read_stores(run, folder=folder, storage_host=storage_host)
        if any(store.is_streaming(backup.label) for store in stores.values() for backup in store.foreign):
            copy = "The other cluster still stores its binary logs here, so this one is a copy and gets no backup."
            run.explain([f"{copy} If you need one, run galera.backup."])
            return
    unfinished = "The data is restored and in service, but it has no backup yet. Run galera.restore again to continue."
    backup = chain("galera.backup", hosts=backup_hosts(storage_host))(back_up_to)
    run.include(Chain("protect", backup(folder=folder, storage_host=storage_host), unfinished=unfinished))
