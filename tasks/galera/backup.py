"""`galera.backup`: take a full or incremental backup of one member while the cluster serves clients."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from nornir_stack import Chain, Check, RefusedError, Run, Stage, Survey, UsageError, bind, chain, hosts, parses_arguments
from nornir_stack.secret import require_no_doubt
from nornir_stack.tasks.galera.backups.backup_plan import (
    BackupInputs,
    BackupPlan,
    backup_blockers,
    choose_source,
    expired_backups,
    previous_label,
    rolling_targets,
)
from nornir_stack.tasks.galera.backups.binlog_stream import BinlogStream, can_stream, start_stream, stop_receiver, stop_stream
from nornir_stack.tasks.galera.backups.bucket import (
    UNENCRYPTED_PROBLEM,
    delete_copies,
    install_rclone,
    note_copies,
    protect_copies,
    upload_backups,
)
from nornir_stack.tasks.galera.backups.catalog import (
    BUCKET,
    BUCKETS,
    PLAIN_BUCKET,
    Backup,
    BackupStore,
    outline_backup,
    restore_chain,
)
from nornir_stack.tasks.galera.backups.encryption import declared_password
from nornir_stack.tasks.galera.backups.locked_copies import format_notes, own_locked_stores, owner_ids
from nornir_stack.tasks.galera.backups.observe import (
    OBSERVE_SECONDS,
    backup_hosts,
    choose_place,
    declared_retention,
    has_site_backup,
    observe_host,
    product_blockers,
)
from nornir_stack.tasks.galera.backups.second_copy import SecondCopy, plan_second_copy, second_copy_chain
from nornir_stack.tasks.galera.backups.take_backup import install_tools, receive_backup, take_backup
from nornir_stack.tasks.galera.backups.verify_and_delete import delete_backups, remove_failed, remove_unfinished, verify_backup
from nornir_stack.tasks.galera.check_schema import incomplete_backup_warnings, list_local_tables
from nornir_stack.tasks.galera.compare_members import compare
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.planning.restart_order import member_survey
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from nornir_stack.tasks.galera.steps.checks import is_ready
from nornir_stack.tasks.galera.steps.read_restart_facts import observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER
from nornir_stack.tasks.storage.door import new_tls_identity

_NO_SECOND_COPY = "no other member is Synced and has room for a copy. Change that, or set storage_host=."
_WITHOUT_BACKUP = "To continue without a backup, use backup_first=no. Then you cannot undo a failure."


@dataclass(frozen=True)
class Aftercare:
    """What follows a verified backup.

    Attributes:
        expired: The labels of the backups to delete, by host.
        uploads: The labels that the bucket needs: the new backup and those that it continues. Empty without a bucket.
        expired_copies: The labels to delete in the bucket, by `BUCKET`, `PLAIN_BUCKET` or the folder of another password.
        stream: None if the binary logs cannot leave the member.
        previous_copy: The label of the newest copy in the bucket so far, or ''.
        lacks_password: The inventory declares a bucket, but nothing may be copied to it.
        second_copy: For another member, if neither a storage host nor a bucket gets the backup.
        notes: The lines by which the copies can expire after a change of the password.
    """

    expired: Mapping[str, tuple[str, ...]]
    uploads: tuple[str, ...]
    expired_copies: Mapping[str, tuple[str, ...]]
    stream: BinlogStream | None
    previous_copy: str = ""
    lacks_password: bool = False
    second_copy: SecondCopy | None = None
    notes: tuple[str, ...] = ()


@parses_arguments
def backup(
    *, incremental: bool = False, folder: str = "", storage_host: str = "", keep_full: int | None = None, keep_days: int = 0
) -> Chain:
    """Back up the cluster from one Synced member.

    The source agrees with the majority and takes no writes, if there is such a member. The tool is mariadb-backup. The backup is
    prepared and gets checksums before it counts as complete. A failed run leaves nothing. During the backup the member leaves flow
    control, so it is not Synced, and other commands do not restart members. Binary logs since the last backup of the member are
    included. `galera.backup_password` encrypts the backup. With that password, it is also copied to `galera.backup_bucket`.

    From then on, the members copy their binary logs every ten seconds to the bucket, or to the storage host if there is no bucket.

    Args:
        incremental: Back up only changes since the last backup. If that is not possible, the backup is full.
        folder: Folder of the backup. The default is `schedule.backup_folder`, or else /var/backups/galera. The cluster has a subfolder.
        storage_host: Host that stores the backup. The default is `schedule.backup_host`, or else its member and a second one.
        keep_full: Number of full backups to keep with their increments. Older ones are deleted at the end. 0 keeps all.
            Without a rule, a declared `schedule.keep_backups` applies in the place of the schedule.
        keep_days: Keep backups that are younger than this many days. 0 disables the rule.
    """
    if (keep_full or 0) < 0 or keep_days < 0:
        raise UsageError("keep_full and keep_days cannot be negative. Use 0 for no rule.")

    @chain("galera.backup", hosts=backup_hosts(storage_host))
    def steps(run: Run, *, incremental: bool) -> None:  # as a parameter, the flag cannot be a text such as "no"
        chosen_folder, chosen_host = choose_place(run.inventory, folder, storage_host)
        declared = 0 if keep_days else declared_retention(run.inventory, chosen_folder, chosen_host)
        back_up_to(
            run,
            folder=chosen_folder,
            storage_host=chosen_host,
            incremental=incremental,
            keep_full=declared if keep_full is None else keep_full,
            keep_days=keep_days,
        )

    return steps(incremental=incremental)


def back_up_to(
    run: Run,
    *,
    folder: str,
    storage_host: str,
    incremental: bool = False,
    keep_full: int = 0,
    keep_days: int = 0,
    is_last_step: bool = False,
    postpone: Callable[[Chain], None] | None = None,
) -> None:
    """Run the steps of `galera.backup` for exactly this place. Without `storage_host`, the members store the backup.

    Args:
        is_last_step: Of another command, whose work is done. A bucket without a password is then only a warning.
        postpone: Gets the steps of the copy to a second member, which then do not run here.
    """
    run.refuse(product_blockers(run.inventory))
    survey = read_backup_hosts(run, "preflight", folder=folder, storage_host=storage_host)
    comparison = compare(run, member_survey(rolling_targets(survey)), quick=True)
    plan = choose_source(survey, storage_host=storage_host, incremental=incremental, avoid=comparison.odd_members)
    _refuse_doubtful_new_password(run, survey, plan.password_id)
    doubts = comparison.backup_doubts(plan.member)
    if doubts:  # a backup is still better than none, but an older one may have the right data
        keep_full = keep_days = 0
    else:
        run.warn(comparison.describe_differences())
    after = plan_aftercare(survey, plan, folder=folder, keep_full=keep_full, keep_days=keep_days)
    needs_second_copy = not (storage_host or after.uploads)
    after = replace(after, second_copy=after.second_copy if needs_second_copy else None)
    run.explain([*plan.reasons, *describe_aftercare(plan, after, is_cloud=has_site_backup(run.inventory))])
    if after.stream and not can_stream(run, after.stream):
        after = replace(after, stream=None)
    plan = replace(plan, is_streamed=after.stream is not None)
    _warn_of_local_tables(run, plan.member)
    run.include(backup_chain(survey, plan, folder=folder))

    # A failed upload must not fill the disks, so the hosts delete first.
    for host, labels in after.expired.items():
        delete = bind(delete_backups, folder=folder, labels=labels)
        run.stage(f"delete on {host}", [bind(stop_receiver, folder=folder), delete], hosts(host))
    storage = hosts(plan.storage_host)
    if needs_second_copy:
        _copy_to_second_member(run, plan, after.second_copy, folder=folder, include=postpone or run.include)
    if after.uploads:
        upload = bind(upload_backups, folder=folder, labels=after.uploads, previous=after.previous_copy)
        run.stage("copy to the bucket", [install_rclone, upload, bind(note_copies, notes=after.notes)], storage)
        protect_copies(run, plan.storage_host)
    if after.stream:
        start_stream(run, after.stream)
    if after.lacks_password:
        if not after.stream:  # an earlier release may have started streams to the bucket
            run.stage("stop streams", [stop_stream], DB - hosts(*survey.missing))
        report = run.warn if is_last_step else run.refuse
        report([f"{describe_backup(plan, after)} {UNENCRYPTED_PROBLEM}"])
    if after.expired_copies:
        deletions = [bind(delete_copies, labels=labels, place=place) for place, labels in after.expired_copies.items()]
        run.stage("delete in the bucket", deletions, storage)
    run.refuse(doubts)
    run.conclude(describe_backup(plan, replace(after, second_copy=None) if postpone else after))


def _warn_of_local_tables(run: Run, member: str) -> None:
    if len(DB.resolve(run.inventory)) > 1:
        run.warn(incomplete_backup_warnings(run.read(list_local_tables, hosts(member), name="tables", allow_missing=True)))


def _copy_to_second_member(
    run: Run, plan: BackupPlan, copy: SecondCopy | None, *, folder: str, include: Callable[[Chain], None]
) -> None:
    if copy:
        include(second_copy_chain(copy, plan, folder=folder))
    elif len(DB.resolve(run.inventory)) > 1:
        run.warn([f"Only {plan.member} has the backup: {_NO_SECOND_COPY}"])


def _refuse_doubtful_new_password(run: Run, survey: Survey[BackupInputs], password_id: str) -> None:
    """Raise SecretError for a doubtful password that no backup has. A host that does not answer may have such a backup."""
    stores = [inputs.store for inputs in survey.values() if inputs.store]
    stores += [store.bucket for store in stores if store.bucket]
    for store in stores:
        if any(stored.password_id == password_id for stored in (*store.backups, *store.foreign)):
            return
    password = declared_password(run.inventory)
    if password and not survey.missing:
        require_no_doubt(password)


def read_backup_hosts(run: Run, name: str, *, folder: str, storage_host: str) -> Survey[BackupInputs]:
    """Read what a backup needs to know from members, load balancers and the storage host."""
    observe = bind(observe_host, folder=folder, storage_host=storage_host).with_timeout(OBSERVE_SECONDS)
    return run.read(observe, backup_hosts(storage_host), name=name, allow_missing=True)


def plan_aftercare(survey: Survey[BackupInputs], plan: BackupPlan, *, folder: str, keep_full: int, keep_days: int) -> Aftercare:
    """Decide which backups expire after the planned one, which are copied to the bucket, and where the binary logs go."""
    stores = stores_after(survey, plan)
    expired = _labels_by_place(expired_backups(stores, keep_full=keep_full, keep_days=keep_days, origin=plan.origin))

    store = stores[plan.storage_host]
    needed = restore_chain(store.backups[-1], store.backups) or ()
    bucket = bucket_after(store, needed) if plan.password_id else None
    stream = _choose_stream(survey, plan, folder=folder, to_bucket=bucket is not None)
    if store.bucket is None or bucket is None:
        return Aftercare(
            expired,
            uploads=(),
            expired_copies={},
            stream=stream,
            lacks_password=store.bucket is not None,
            second_copy=plan_second_copy(survey, plan, needed[:-1]),
        )
    owners = owner_ids(plan.origin, survey[plan.member].addresses)
    places = {BUCKET: bucket, **own_locked_stores(bucket, owners)}
    if bucket.plain_copies:
        places[PLAIN_BUCKET] = bucket.plain_copies
    copies = expired_backups(Survey(places), keep_full=keep_full, keep_days=keep_days, origin=plan.origin)
    return Aftercare(
        expired,
        uploads=tuple(copy.label for copy in needed),
        expired_copies=_labels_by_place(copies),
        stream=stream,
        previous_copy=previous_label(store.bucket, plan.origin),
        notes=format_notes(bucket, plan.origin, owners),
    )


def _labels_by_place(backups: Sequence[tuple[str, Backup]]) -> dict[str, tuple[str, ...]]:
    labels: dict[str, tuple[str, ...]] = {}
    for place, stored in backups:
        labels[place] = (*labels.get(place, ()), stored.label)
    return labels


def describe_aftercare(plan: BackupPlan, after: Aftercare, *, is_cloud: bool = False) -> list[str]:
    """Say where the backup and the later binary logs are stored, and which backups are deleted."""
    reasons = []
    if after.uploads:
        reasons.append("The backup is also copied to the bucket.")
    if after.lacks_password:
        reasons.append(UNENCRYPTED_PROBLEM)
    if after.stream:
        place = "the bucket" if after.stream.to_bucket else plan.storage_host
        reasons.append(f"From then on, the members copy their binary logs to {place} every ten seconds.")
    elif after.second_copy:
        reasons.append(
            f"The backup is also copied to {after.second_copy.member}. The binary logs after it stay on the members."
        )
    elif plan.member == plan.storage_host and not is_cloud:
        reasons.append(
            f"The backup stays on {plan.member}, the member that it protects. Set storage_host=, or galera.backup_bucket in the"
            " inventory."
        )
    for host, labels in after.expired.items():
        reasons += [f"Afterwards {label} on {host} is deleted." for label in labels]
    for place, labels in after.expired_copies.items():
        name = place if place in BUCKETS else f"{BUCKET} ({place})"
        reasons += [f"Afterwards {label} on {name} is deleted." for label in labels]
    return reasons


def describe_backup(plan: BackupPlan, after: Aftercare) -> str:
    """Say which backup exists now, and where."""
    places = f"on {plan.storage_host}"
    if after.uploads:
        places += " and in the bucket"
    if after.second_copy:
        places += f" and {after.second_copy.member}"
    return f"The backup {plan.label} of {plan.member} is verified, and stored {places}."


def _choose_stream(survey: Survey[BackupInputs], plan: BackupPlan, *, folder: str, to_bucket: bool) -> BinlogStream | None:
    """Return the stream of binary logs that follows the backup, if they can leave the member."""
    if plan.member == plan.storage_host and not to_bucket:
        return None
    others = tuple(name for name, one in rolling_targets(survey).items() if one.maintenance and name != plan.member)
    other_logs = {name: survey[name].binlogs[-1][0] for name in others if survey[name].binlogs}
    return BinlogStream(plan.member, plan.storage_host, plan.label, folder, others, to_bucket, other_logs)


def bucket_after(store: BackupStore, copied: Sequence[Backup]) -> BackupStore | None:
    """Return the bucket as it will be after these backups are copied to it, or None if there is no bucket."""
    if store.bucket is None:
        return None
    copies = {one.label: one for one in (*store.bucket.backups, *copied)}
    return replace(store.bucket, backups=tuple(copies[name] for name in sorted(copies)), now=store.now)


def backup_chain(survey: Survey[BackupInputs], plan: BackupPlan, *, folder: str, remedy: str = "") -> Chain:
    """Build the stages that take and verify one backup.

    Args:
        remedy: A sentence for the error message: what to do if the tools cannot be installed.
    """
    member, storage = hosts(plan.member), hosts(plan.storage_host)
    is_remote = plan.member != plan.storage_host
    store = survey[plan.storage_host].store or BackupStore()
    bases = tuple(one.label for one in restore_chain(plan.base, store.backups) or ()) if plan.base else ()
    server_start = survey[plan.member].server_start
    identity = new_tls_identity()
    receive = bind(receive_backup, folder=folder, label=plan.label, identity=identity)
    take = bind(take_backup, plan=plan, folder=folder, server_start=server_start, identity=identity if is_remote else None)
    verify = bind(verify_backup, plan=plan, folder=folder, bases=bases, server_start=server_start, is_remote=is_remote)
    safe = Check(observe_target, partial(backup_blockers, member=plan.member), DB | LOADBALANCER)
    return Chain(
        "take backup",
        Stage(
            "install tools",
            [bind(install_tools, receiver=plan.storage_host if is_remote else "", remedy=remedy, release=plan.release)],
            member | storage,
        ),
        *([Stage("install rclone", [install_rclone], storage)] if plan.password_id else []),
        Stage("remove unfinished backups", [bind(remove_unfinished, folder=folder)], storage),
        *([Stage("receive", [receive], storage)] if is_remote else []),
        Stage("back up", [take], member, before=safe),
        Stage("verify backup", [verify], storage),
        Stage("wait until Synced", [], member, after=is_ready(plan.member, timeout=AGREE_SECONDS), always=True),
        Stage("clean up", [bind(remove_failed, folder=folder, label=plan.label)], storage, always=True),
        reasons=plan.reasons,
    )


def plan_backup_before_change(
    survey: Survey[BackupInputs], *, folder: str, storage_host: str, avoid: Sequence[str] = (), precedes_restore: bool = False
) -> Chain:
    """Build the chain of a full backup before a change that replaces data."""
    try:
        plan = choose_source(survey, storage_host=storage_host, avoid=avoid)
    except RefusedError as error:
        raise RefusedError(f"{error} {_WITHOUT_BACKUP}") from None
    return backup_chain(survey, replace(plan, precedes_restore=precedes_restore), folder=folder, remedy=_WITHOUT_BACKUP)


def backup_after_change(
    *, folder: str, storage_host: str, unfinished: str, postpone: Callable[[Chain], None] | None = None
) -> Chain:
    """Return a backup as the last part of a command after which the older backups no longer fit the cluster."""

    @chain("galera.backup", hosts=backup_hosts(storage_host))
    def steps(run: Run) -> None:
        back_up_to(run, folder=folder, storage_host=storage_host, is_last_step=True, postpone=postpone)

    return Chain("protect", steps(), unfinished=unfinished)


def backup_before_change(
    *, folder: str = BACKUP_FOLDER, storage_host: str = "", avoid: Sequence[str] = (), precedes_restore: bool = False
) -> Chain:
    """Return a full backup as a part of another chain.

    Args:
        avoid: Use these members only if no other can take or store the backup.
        precedes_restore: Mark the backup, so that `until=latest` does not bring its data back.
    """

    @chain("backup first", hosts=backup_hosts(storage_host))
    def steps(run: Run) -> None:
        run.refuse(product_blockers(run.inventory, _WITHOUT_BACKUP))
        survey = read_backup_hosts(run, "backup", folder=folder, storage_host=storage_host)
        full_backup = plan_backup_before_change(
            survey, folder=folder, storage_host=storage_host, avoid=tuple(avoid), precedes_restore=precedes_restore
        )
        run.explain(full_backup.reasons)
        run.include(full_backup)

    return steps()


def stores_after(survey: Survey[BackupInputs], plan: BackupPlan) -> Survey[BackupStore]:
    """Return all stores as they will be after the planned backup, which is the last. The rules for old backups count it."""
    planned = outline_backup(plan.label, plan.base.label if plan.base else "", plan.started, plan.member)
    found = {host: one.store for host, one in survey.items() if one.store}
    store = found[plan.storage_host]
    return Survey({**found, plan.storage_host: replace(store, backups=(*store.backups, planned))})
