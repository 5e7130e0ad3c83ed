"""Plan a backup: choose its source, find what prevents it, and find the backups that expire. No host is contacted."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import takewhile

from nornir_stack import RefusedError, Survey, format_size, join_words
from nornir_stack.tasks.galera.backups.catalog import FULL, INCREMENTAL, Backup, BackupStore, restore_chain
from nornir_stack.tasks.galera.backups.same_release import release_of
from nornir_stack.tasks.galera.planning.components import NO_MEMBERS, primary_components
from nornir_stack.tasks.galera.planning.health import agreement_problems, describe_state
from nornir_stack.tasks.galera.planning.restart_order import current_writers, member_survey
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget
from nornir_stack.tasks.storage.door import LABEL_TIME, Retention

SPARE = 1.1  # reserve for writes during the copy
_PACKING = 1.5  # the data, and the compressed copy of its largest table


@dataclass(frozen=True)
class BackupInputs:
    """What a backup needs to know about a host.

    Attributes:
        data_bytes: Size of a copy of the data.
        server_start: Identifies this run of the server.
        binlogs: Binary logs with their bytes, oldest first. Empty if they are disabled.
        root_can_log_in: Whether root can log in by the socket.
        password_id: Identifies the declared password of the backups, or ''.
        origin: That of the member's data. See origin.py.
        events: The scheduled events that are enabled on the member.
        addresses: Those of all declared members.
    """

    target: RollingTarget = field(default_factory=RollingTarget)
    store: BackupStore | None = None
    data_bytes: int = 0
    server_start: str = ""
    binlogs: tuple[tuple[str, int], ...] = ()
    root_can_log_in: bool = True
    password_id: str = ""
    origin: str = ""
    events: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()


@dataclass(frozen=True)
class BackupPlan:
    """The next backup.

    Attributes:
        base: The backup that this increment continues, or None for a full backup.
        desync: Whether the member leaves flow control during the backup.
        first_binlog: The backup includes the binary logs from this one on.
        password_id: Identifies the password that encrypts the backup, or ''.
        origin: That of the data. See origin.py.
        precedes_restore: A restore follows, which replaces this data.
        stream_bytes: The expected size of the tool's output, or 0 if it is unknown, as for an increment.
        previous: The label of the newest backup of this data in the same store, or ''.
        is_streamed: The members copy their binary logs to a store afterwards.
        events: The scheduled events that are enabled on any member.
        release: That of MariaDB on the member, such as `11.8`, or '' if it is unknown.
    """

    member: str
    storage_host: str
    base: Backup | None
    label: str
    started: int
    desync: bool
    first_binlog: str
    needed_bytes: int
    reasons: tuple[str, ...]
    password_id: str = ""
    origin: str = ""
    precedes_restore: bool = False
    stream_bytes: int = 0
    previous: str = ""
    is_streamed: bool = False
    events: tuple[str, ...] = ()
    release: str = ""


def rolling_targets(survey: Survey[BackupInputs]) -> Survey[RollingTarget]:
    """Return only the members and load balancers."""
    values = {host: one.target for host, one in survey.items() if one.target.maintenance or one.target.haproxy}
    return Survey(values, {}, tuple(values))


def backup_blockers(survey: Survey[RollingTarget], member: str) -> list[str]:
    """Return why no backup of `member` may start now."""
    members = member_survey(survey)
    problems = [] if member in members and members[member].synced else [f"{member} is not Synced."]
    problems += [
        f"{describe_state(host, one)}. Wait until the member is Synced."
        for host, one in members.items()
        if one.starting or (one.in_service and not one.synced)
    ]
    if len(primary_components(members)) > 1:
        problems += agreement_problems(members)
    return problems + [
        f"{host}: another backup is running ({join_words(one.maintenance.backups)})."
        for host, one in survey.items()
        if one.maintenance and one.maintenance.backups
    ]


def choose_source(
    survey: Survey[BackupInputs], *, storage_host: str = "", incremental: bool = False, avoid: Sequence[str] = ()
) -> BackupPlan:
    """Choose the member for a backup.

    An increment continues the last backup of the same member. A full backup comes from the last declared member that takes no
    writes, if there is one.

    Args:
        avoid: Use these members only if no other can take the backup.

    Raises:
        RefusedError: No member can take the backup, or the disk space is not sufficient.
    """
    targets = rolling_targets(survey)
    if not survey.missing and not len(member_survey(targets)):
        raise RefusedError(NO_MEMBERS)
    synced = [host for host, one in member_survey(targets).items() if one.synced]
    usable = [host for host in synced if survey[host].root_can_log_in]
    if not usable:
        reason = f"root cannot log in by the socket on {join_words(synced)}." if synced else _no_member_reason(survey)
        raise RefusedError(f"No backup is possible: {reason}", run="" if synced else "galera.recover")
    usable = [host for host in usable if host not in avoid] or usable
    writers = current_writers(targets)
    candidates = [host for host in usable if host not in writers] or usable
    base, no_base_reason = _choose_base(survey, candidates, storage_host) if incremental else (None, "")
    member = base.member if base else candidates[-1]
    if problems := backup_blockers(targets, member):
        raise RefusedError(f"No backup is possible: {' '.join(problems)}")
    storage_host = storage_host or member
    if storage_host not in survey or (store := survey[storage_host].store) is None:
        raise RefusedError(silent_storage_problem(storage_host, survey.missing.get(storage_host, "no data")))
    first_binlog = _first_binlog(survey, member)
    needed = _needed_bytes(survey[member], first_binlog, base)
    if store.free_bytes < needed:
        what = "an increment with a copy of its base for the verification" if base else "a full backup"
        raise RefusedError(
            f"{storage_host}: only {format_size(store.free_bytes, precisely=True)} are free, but {what} of {member} needs up to"
            f" {format_size(needed, precisely=True)}. Delete files or extend the disk."
        )
    reasons = [f"{'Incremental backup after ' + base.label if base else 'Full backup'} from {member} to {storage_host}."]
    if survey[member].password_id:
        reasons.append("The backup is encrypted with galera.backup_password.")
    if no_base_reason:
        reasons.append(f"An increment is not possible: {no_base_reason}")
    if member in writers:
        reasons.append(f"{member} takes the writes, but no other member is Synced.")
    events: set[str] = set()
    for inputs in survey.values():
        events.update(inputs.events)
    return BackupPlan(
        member=member,
        storage_host=storage_host,
        base=base,
        label=f"{timestamp(store.now)}-{INCREMENTAL if base else FULL}",
        started=store.now,
        desync=len(synced) > 1,
        first_binlog=first_binlog,
        needed_bytes=needed,
        reasons=tuple(reasons),
        password_id=survey[member].password_id,
        origin=survey[member].origin,
        stream_bytes=0 if base else survey[member].data_bytes,
        previous=previous_label(store, survey[member].origin),
        events=tuple(sorted(events)),
        release=release_of(member_survey(targets)[member].version),
    )


def previous_label(store: BackupStore, origin: str) -> str:
    """Return the label of the newest backup with this origin, or ''."""
    return max((backup.label for backup in store.backups if backup.origin == origin), default="")


def _no_member_reason(survey: Survey[BackupInputs]) -> str:
    return " ".join(["no member is Synced.", *survey.missing_problems()])


def timestamp(now: int) -> str:
    """Format seconds since 1970 as the beginning of a label. Labels sort by time."""
    return time.strftime(LABEL_TIME, time.gmtime(now))


def _all_backups(survey: Survey[BackupInputs]) -> list[tuple[str, Backup]]:
    return [(host, one) for host, inputs in survey.items() if inputs.store for one in inputs.store.backups]


def silent_storage_problem(host: str, why: str) -> str:
    """Describe a storage host that does not answer, and how to go on without it."""
    remedy = "If it is gone, name another host in storage_host= or schedule.backup_host."
    return f"No answer from the storage host {host}: {why.removesuffix('.')}. {remedy}"


def _choose_base(survey: Survey[BackupInputs], usable: Sequence[str], storage_host: str) -> tuple[Backup | None, str]:
    """Return the last backup if an increment can continue it, or the reason why not."""
    found = [
        one
        for host, one in _all_backups(survey)
        if (store := survey[host].store) and restore_chain(one, store.backups) and host == (storage_host or one.member)
    ]
    if not found:
        return None, "there is no earlier backup."
    last = max(found, key=lambda one: one.label)
    if last.member not in usable:
        return None, f"{last.label} is from {last.member}, which is not available now."
    if last.server_start != survey[last.member].server_start:
        return None, f"{last.member} restarted after {last.label}, and an SST may have replaced its data."
    if last.password_id != survey[last.member].password_id:
        return None, f"galera.backup_password changed after {last.label}."
    return last, ""


def _first_binlog(survey: Survey[BackupInputs], member: str) -> str:
    """Return the binary log at which the member's last backup ends, if this log and all later ones still exist.

    The server lists a log that was deleted with `rm`, with the size 0.
    """
    existing = {name for name, _ in takewhile(lambda log: log[1] > 0, reversed(survey[member].binlogs))}
    own = [one for _, one in _all_backups(survey) if one.member == member and one.binlog in existing]
    return max(own, key=lambda one: one.label).binlog if own else ""


def _needed_bytes(inputs: BackupInputs, first_binlog: str, base: Backup | None) -> int:
    """Return the space for the copy, its compression and its binary logs.

    An increment is verified with a copy of its base. The encryption writes a copy of the compressed data.
    """
    names = [name for name, _ in inputs.binlogs]
    start = names.index(first_binlog) if first_binlog in names else max(len(names) - 1, 0)
    logs = sum(size for _, size in inputs.binlogs[start:])
    return int((inputs.data_bytes * (2 if base or inputs.password_id else _PACKING) + logs) * SPARE)


# retention


def expired_backups(
    survey: Survey[BackupStore], *, keep_full: int = 0, keep_days: int = 0, origin: str = ""
) -> list[tuple[str, Backup]]:
    """Return the backups to delete with their hosts, increments before their base.

    A full backup and its increments stay while it is one of the newest `keep_full`, or while one of them is younger than
    `keep_days`. A rule of 0 is off. Without rules nothing expires. The newest restorable backup always stays with its base.
    So do the backups with another `origin`: after a loss, the backups of a new and empty cluster must not push them out.
    Copies of a backup on several members count once, and expire together.
    """
    if not keep_full and not keep_days:
        return []
    rows = [(host, one) for host, store in survey.items() for one in store.backups if one.origin in {"", origin}]
    groups: dict[str, list[tuple[str, Backup]]] = {}  # by the label of the full backup
    for host, store in survey.items():
        for one in store.backups:
            chain = restore_chain(one, store.backups)
            if chain and (host, chain[0]) in rows:
                groups.setdefault(chain[0].label, []).append((host, one))
    newest = max((one.label for group in groups.values() for _, one in group), default="")
    complete: list[tuple[str, Backup]] = []
    for position, label in enumerate(sorted(groups, reverse=True)):
        group = groups[label]
        age = min(survey[host].now - backup.finished for host, backup in group)
        has_newest = any(backup.label == newest for _, backup in group)
        if not has_newest and not Retention(keep_full, keep_days).keeps(newer=position, age=age):
            complete += reversed(group)
    orphans = []
    for host, one in rows:
        # The base may be there, with a manifest that this release cannot read.
        if restore_chain(one, survey[host].backups) is None and not survey[host].damaged:
            orphans.append((host, one))
    return [*orphans, *complete]
