"""`galera.restore`: restore a backup to the cluster, also up to a point in time."""

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir_stack import Chain, Run, Survey, bind, chain, hosts, parses_arguments
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.backup import backup_after_change, backup_before_change
from nornir_stack.tasks.galera.backups.cloud_secret import CONTROLLER, check_age_of_secret
from nornir_stack.tasks.galera.backups.fetch import fetch_stages
from nornir_stack.tasks.galera.backups.observe import backup_hosts, choose_place
from nornir_stack.tasks.galera.backups.point_in_time import future_problems, parse_target
from nornir_stack.tasks.galera.backups.replace_data import replace_data
from nornir_stack.tasks.galera.backups.restore_markers import RestoreMarker
from nornir_stack.tasks.galera.backups.restore_observe import read_restore_inputs
from nornir_stack.tasks.galera.backups.restore_plan import RestorePlan, RestoreRequest, decide_restore, member_survey
from nornir_stack.tasks.galera.backups.restore_run import (
    forget_restore,
    mark_complete,
    prepare_data,
    prepare_while_serving,
    read_placed,
)
from nornir_stack.tasks.galera.backups.return_to_service import check_clients, enable_restored_events, open_to_clients
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.list_backups import read_stores
from nornir_stack.tasks.galera.member.observe import last_member_status
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.plan import BootstrapTarget, StartPlan
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from nornir_stack.tasks.galera.setup.accounts import (
    describe_former_accounts,
    list_reset_blockers,
    reset_passwords,
    try_reset_passwords,
)
from nornir_stack.tasks.galera.setup.certificates import certificates
from nornir_stack.tasks.galera.setup.install import (
    check_secrets,
    enable_service,
    install_packages,
    open_galera_ports,
    write_config,
)
from nornir_stack.tasks.galera.steps.alive_check import lost_member_stages
from nornir_stack.tasks.galera.steps.checks import check_replication, describe_cluster, members_except
from nornir_stack.tasks.galera.steps.plan_to_stages import PlanContext, build_stages, start_members


@parses_arguments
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

    The data is verified and prepared next to the data directory while the cluster still serves clients. If a file is missing or damaged,
    the run stops there, and names the latest point that it can reach. Then all members stop. One gets the restored data and is
    bootstrapped with a new cluster UUID, and the others join by SST. Declared users get the passwords of the inventory.
    The old data stays on the disk. At the end a new backup protects the
    restored cluster, and a client commits through the virtual IP. An interrupted run can simply be started again. After a completed
    restore, the same command restores again if the data has changed since.

    Args:
        backup: Label of the backup, as `galera.list_backups` shows it.
        until: Restore transactions before a time, such as "2026-11-24 18:00:00". The time is UTC, or has an offset (+01:00).
            A position, SEQNO or UUID:SEQNO, is the last transaction to restore. `latest` restores all commits of this cluster, even
            those during the restore. It never returns to data that an earlier restore has replaced.
        replace_cluster: Name of the cluster whose data may be replaced. It is required if members have data.
        folder: Folder of the backups. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backups. The default is `schedule.backup_host`, or else all members.
            Backups in the bucket are always found.
        member: Member that gets the backup. The default is the one that stores it.
        lost: Members that are lost. The others keep them out until `galera.recover` gives them a full copy.
        backup_first: False replaces the present data without a backup.
    """
    request = RestoreRequest(
        backup=backup,
        until=parse_target(str(until)),
        replace_cluster=replace_cluster,
        member=member,
        lost=tuple(lost),
        backup_first=backup_first,
    )

    @chain("galera.restore", hosts=backup_hosts(storage_host) | CONTROLLER)
    def steps(run: Run) -> None:
        run.refuse(future_problems(request.until, now=int(time.time())))
        chosen_folder, chosen_host = choose_place(run.inventory, folder, storage_host)
        marker = restore_cluster(run, replace(request, storage_host=chosen_host), folder=chosen_folder, serves_clients=True)
        if marker:
            members = run.read(last_member_status, members_except(request.lost), name="result", allow_missing=True)
            run.conclude(" ".join([describe_cluster(members, request.lost), *_describe_end(marker)]))

    return steps()


def _describe_end(marker: RestoreMarker) -> list[str]:
    return [f"The last restored transaction is {marker.reached}."] if marker.reached else []


def restore_cluster(
    run: Run, request: RestoreRequest, *, folder: str = BACKUP_FOLDER, serves_clients: bool = False
) -> RestoreMarker | None:
    """Run the steps of a restore. Return its marker, or None if an earlier run has completed it.

    Args:
        serves_clients: Install what clients need, and prove that they can commit. Otherwise the caller deploys the cluster next.
    """
    storage_host, lost = request.storage_host, request.lost
    tls_preflight(run, lost)
    survey = read_restore_inputs(run, folder=folder, storage_host=storage_host)
    plan = decide_restore(survey, request)
    run.explain(plan.reasons)
    if plan.phase == "done":
        run.include(check_replication(lost))
        if serves_clients:
            run.include(check_clients(plan.member))
        return None

    members = member_survey(survey)
    _check_passwords(run, plan, members, request, serves_clients=serves_clients)
    for stage in lost_member_stages(lost):
        run.include(stage)
    if plan.backup_first:
        place = "" if plan.is_foreign else storage_host  # a test system keeps out of the store of its source
        run.include(backup_before_change(folder=folder, storage_host=place, precedes_restore=True))
    # An interrupted run continues after the phase that it reached.
    if not plan.phase:
        _prepare_stopped_members(run, members, lost)
        for stage in fetch_stages(plan.recovery, plan.member, folder=folder):
            run.include(stage)
        prepare = prepare_while_serving if plan.catches_up else prepare_data
        run.stage("prepare data", [bind(prepare, plan=plan)], hosts(plan.member))
    if plan.phase != "placed":
        run.include(replace_data(plan, members, lost, folder=folder, storage_host=storage_host))
    _start_cluster(run, plan, members, lost)
    marker = _read_result(run, plan)
    if serves_clients:
        run.include(open_to_clients(lost))
    run.include(enable_restored_events(plan.backup, marker, lost))
    run.stage("end of the replacement", [forget_restore], members_except(lost))
    _complete_restore(run, plan, folder=folder, storage_host=storage_host, serves_clients=serves_clients)
    return marker


def _complete_restore(run: Run, plan: RestorePlan, *, folder: str, storage_host: str, serves_clients: bool) -> None:
    """Back up the restored cluster, and check that it can be used."""
    copies = _protect_cluster(run, plan, folder=folder, storage_host=storage_host)
    _require_passwords(run, plan)
    try:
        if serves_clients:
            run.include(check_clients(plan.member))
    finally:  # otherwise a broken load balancer would make the next run restore again
        run.stage("mark as complete", [mark_complete], hosts(plan.member), always=True)
    for copy in copies:
        run.include(copy)


def _check_passwords(
    run: Run, plan: RestorePlan, members: Survey[Member], request: RestoreRequest, *, serves_clients: bool
) -> None:
    """Refuse while the members still run, if the restored passwords could not be replaced."""
    run.stage("secrets", [check_secrets], hosts(plan.member))
    serving = [host for host, member in members.items() if member.primary]
    if serving and plan.phase != "placed":
        # A damaged server may not answer, and it needs the restore most.
        answers = run.read(list_reset_blockers, hosts(*serving), name="rules for passwords", allow_missing=True)
        run.refuse(next(filter(None, answers.values()), ()))
    if serves_clients and not plan.phase:
        check_age_of_secret(run, plan.backup, request.until)


def _read_result(run: Run, plan: RestorePlan) -> RestoreMarker:
    """Report what the restored data has. A dry run does not know that."""
    if run.dry_run:
        return RestoreMarker(plan.backup.label)
    markers = run.read(read_placed, hosts(plan.member), name="restored data").require_all()
    marker = markers[plan.member] or RestoreMarker(plan.backup.label)
    run.explain(_describe_end(marker))
    run.warn(marker.warnings)
    return marker


def _prepare_stopped_members(run: Run, members: Survey[Member], lost: Sequence[str]) -> None:
    """Install and configure the members that do not run. They may be empty hosts."""
    stopped = [host for host, member in members.items() if not member.running and host not in lost]
    if not stopped:
        return
    run.stage("prepare members", [check_secrets, system.hosts_file, install_packages, open_galera_ports], hosts(*stopped))
    run.include(certificates(lost))
    run.stage("configure members", [write_config], hosts(*stopped))


def _start_cluster(run: Run, plan: RestorePlan, members: Survey[Member], lost: tuple[str, ...]) -> None:
    """Bootstrap the restored member, and let the others join by SST."""
    is_continued = plan.phase == "placed" and not members[plan.member].position.is_undefined
    if not is_continued:
        leftovers = tuple(host for host, member in members.items() if member.bootstrap_leftovers)
        start = StartPlan(target=BootstrapTarget(plan.member), clear_leftovers=leftovers)
        for stage in build_stages(start, members, lost):
            run.include(stage)
        _reset_passwords(run, plan)  # clients can log in while the others join, which may take hours

    context = PlanContext(
        partial(plan_recovery, lost=lost, keep=plan.member),
        lost,
        final_checks=(check_replication(lost),),
        ends_restore=True,
        has_changed=True,
    )
    start_members(run, "join", context)
    if is_continued:
        _reset_passwords(run, plan)
    run.stage("in service", [enable_service], members_except(lost))


def _reset_passwords(run: Run, plan: RestorePlan) -> None:
    if not run.dry_run:  # it has no restored data to look at
        run.stage("passwords", [try_reset_passwords], hosts(plan.member))


def _require_passwords(run: Run, plan: RestorePlan) -> None:
    """Refuse if an old password has stayed. The cluster is already whole and has a backup, and the next run continues."""
    if not run.dry_run:
        run.stage("check passwords", [reset_passwords], hosts(plan.member))
        locked = run.read(describe_former_accounts, hosts(plan.member), name="former accounts", allow_missing=True)
        run.warn([*locked.get(plan.member, ()), *locked.missing_problems()])


def _protect_cluster(run: Run, plan: RestorePlan, *, folder: str, storage_host: str) -> list[Chain]:
    """Take the first backup of the new timeline, unless the cluster is only a copy of one that still runs.

    Returns:
        The steps that copy it to a second member. They run last, so that a closed port does not leave the restore unfinished.
    """
    if plan.is_foreign:
        stores = read_stores(run, folder=folder, storage_host=storage_host)
        if any(store.is_streaming(backup.label) for store in stores.values() for backup in store.foreign):
            copy = "The other cluster still stores its binary logs here, so this one is a copy and gets no backup."
            run.explain([f"{copy} If you need one, run galera.backup."])
            return []
    unfinished = "The data is restored and in service, but it has no backup yet. Run galera.restore again to continue."
    copies: list[Chain] = []
    run.include(backup_after_change(folder=folder, storage_host=storage_host, unfinished=unfinished, postpone=copies.append))
    return copies
