"""Plan a restore: the backup, the member that gets it, the binary logs, and what is lost. No host is contacted."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, replace
from shlex import quote

from nornir_stack import ConnectReason, RefusedError, Survey
from nornir_stack.tasks.galera.backups.binlogs import NO_END, BinlogSources, LiveLogs, choose_binlogs, format_time
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, add_bucket, format_size, restore_chain
from nornir_stack.tasks.galera.backups.lineage import choose_cluster, current_timeline
from nornir_stack.tasks.galera.backups.plan import SPARE, BackupInputs
from nornir_stack.tasks.galera.planning.components import unresponsive_message
from nornir_stack.tasks.galera.planning.health import transition_problems
from nornir_stack.tasks.galera.planning.member import Member, Position
from nornir_stack.text import join_words

_UNKNOWN_SPACE = 1 << 60  # no limit
LATEST = "latest"
"""The point in time after the last transaction in the binary logs."""


@dataclass(frozen=True)
class RestoreMarker:
    """A file on a member that tells how far a restore is.

    Attributes:
        until: The point in time, `latest`, or ''.
        former_uuids: The cluster UUIDs before the restore.
        old_data: The folder with the member's old data.
        uuid: The UUID of the restored cluster, or '' until the restore is complete.
        seqno: The position of the restored cluster at that moment.
    """

    backup: str
    until: str = ""
    former_uuids: tuple[str, ...] = ()
    old_data: str = ""
    uuid: str = ""
    seqno: int = -1

    def as_json(self) -> str:
        return json.dumps(asdict(self), indent=2) + "\n"

    def is_for(self, backup: str, until: str) -> bool:
        """Return whether the marker is from this restore."""
        return (self.backup, self.until) == (backup, until)


def parse_marker(text: str) -> RestoreMarker | None:
    """Parse a marker. Return None if the text is not a marker."""
    try:
        data = json.loads(text)
        return RestoreMarker(**{**data, "former_uuids": tuple(data["former_uuids"])})
    except (ValueError, KeyError, TypeError):
        return None


@dataclass(frozen=True)
class RestoreInputs:
    """What a restore needs to know about a host.

    Attributes:
        members: All declared members.
        is_mount_point: Whether a disk is mounted at the data directory. Such a directory cannot be renamed.
        can_punch_holes: Whether the file system of the data can free a part of a file.
        staged: Marker of an earlier run that prepared the data next to the data directory.
        placed: Marker of an earlier run that replaced the data directory.
    """

    inputs: BackupInputs = field(default_factory=BackupInputs)
    cluster: str = ""
    members: tuple[str, ...] = ()
    binlogs: LiveLogs = field(default_factory=LiveLogs)
    is_mount_point: bool = False
    can_punch_holes: bool = False
    staged: RestoreMarker | None = None
    placed: RestoreMarker | None = None


@dataclass(frozen=True)
class RestoreRequest:
    """The parameters of `galera.restore`. `latest` means all binary logs, and then `until` is None."""

    backup: str = ""
    until: int | None = None
    latest: bool = False
    replace_cluster: str = ""
    storage_host: str = ""
    member: str = ""
    lost: tuple[str, ...] = ()
    backup_first: bool = True

    @property
    def until_text(self) -> str:
        if self.latest:
            return LATEST
        return "" if self.until is None else format_time(self.until)


@dataclass(frozen=True)
class RestorePlan:
    """The steps of a restore.

    Attributes:
        backups: The backups to restore: a full one, then its increments.
        sources: These backups, and the later ones whose binary logs are replayed.
        member: The member that gets the backup and bootstraps the cluster.
        until: The point in time, `latest`, or ''.
        binlog_host: The member that sends its own binary logs, or ''.
        phase: How far an earlier run came: '', `staged`, `placed` or `done`.
        is_foreign: The backup is from another cluster with the same name.
    """

    backup: Backup
    backups: tuple[Backup, ...]
    sources: tuple[Backup, ...]
    storage_host: str
    member: str
    until: str
    binlogs: BinlogSources
    binlog_host: str
    phase: str
    backup_first: bool
    former_uuids: tuple[str, ...]
    reasons: tuple[str, ...]
    is_foreign: bool = False


def get_member(survey: Survey[RestoreInputs], host: str) -> Member | None:
    """Return the member on a host, or None if the host is not a member or did not answer."""
    maintenance = survey[host].inputs.target.maintenance if host in survey else None
    return maintenance.member if maintenance else None


def member_survey(survey: Survey[RestoreInputs]) -> Survey[Member]:
    """Return only the members."""
    found = {host: member for host in survey if (member := get_member(survey, host))}
    return Survey(found, {}, tuple(found))


def has_data(member: Member) -> bool:
    """Return whether a restore would replace anything on this member."""
    return member.running or bool(member.databases) or not member.position.is_undefined


def decide_restore(survey: Survey[RestoreInputs], request: RestoreRequest) -> RestorePlan:
    """Plan the restore. Raise RefusedError if it is not possible or not confirmed."""
    members = member_survey(survey)
    _require_members(survey, members, request)
    request = replace(request, backup=request.backup or _backup_of_earlier_run(survey, request))
    stores = choose_cluster(backup_places(survey), request.backup)
    storage_host, backup = _choose_backup(survey, stores, request)
    store = stores[storage_host]
    backups = restore_chain(backup, store.backups)
    if backups is None:
        raise RefusedError(f"{backup.label} is not restorable, because {backup.base} or a backup before it is missing.")
    member = _choose_member(survey, members, request, storage_host, backup)
    phase = _resume_point(survey, member, backup.label, request)
    if phase != "done":
        _require_confirmation(members, request, survey[member].cluster)
    binlogs, binlog_host, sources = BinlogSources(), "", backups
    if not phase:  # an earlier run replayed the logs already, and the old data may be gone with them
        require_password(survey, member, backups)
        store = replace(store, backups=tuple(one for one in store.backups if _can_open(survey[member], one)))
        binlogs, binlog_host = _choose_binlogs(survey, request, store, backup)
        sources = tuple(one for one in store.backups if one in backups or one.label in binlogs.labels)
        require_space(survey, member, backups)
    return RestorePlan(
        backup=backup,
        backups=backups,
        sources=sources,
        storage_host=storage_host,
        member=member,
        until=request.until_text,
        binlogs=binlogs,
        binlog_host=binlog_host,
        phase=phase,
        backup_first=_needs_backup(members, request, member, phase),
        former_uuids=tuple(
            dict.fromkeys([backup.uuid, *(one.position.uuid for _, one in members.items() if not one.position.is_undefined)])
        ),
        reasons=_plan_reasons(
            members,
            f"{backup.label} on {storage_host} ({backup.uuid}:{backup.seqno})",
            member,
            phase,
            _describe_end(request, binlogs),
        )
        + _describe_origin(backup, store, binlogs),
        is_foreign=backup in store.foreign,
    )


def _needs_backup(members: Survey[Member], request: RestoreRequest, member: str, phase: str) -> bool:
    if not request.backup_first or phase == "placed" or not any(has_data(one) for _, one in members.items()):
        return False
    if any(one.synced for _, one in members.items()):
        return True
    if phase:
        return False
    raise RefusedError(
        "No member is Synced, so a backup of the present data is not possible. Start the cluster with galera.recover, or use"
        f" backup_first=no. Then only the old data of {member} is kept.",
        run="galera.recover",
    )


def _require_members(survey: Survey[RestoreInputs], members: Survey[Member], request: RestoreRequest) -> None:
    declared = next((one.members for _, one in survey.items()), ())
    unknown = [host for host in declared if host not in members and host not in request.lost]
    problems = [
        f"No answer from {host}: {survey.missing.get(host, 'no data').removesuffix('.')}."
        + ("" if survey.connect_reasons.get(host) is ConnectReason.NO_KEY else f" Repair it, or exclude it with lost={host}.")
        for host in unknown
    ]
    problems += [
        f"{host} is running, but lost= excludes it." for host, one in members.items() if host in request.lost and one.running
    ]
    problems += transition_problems(members)
    problems += [unresponsive_message(host, one) for host, one in members.items() if one.unresponsive]
    problems += [f"{host}: the data disk is not mounted. Mount it." for host, one in members.items() if not one.mounted]
    if problems:
        raise RefusedError(f"No restore is possible: {' '.join(problems)}")


def backup_places(survey: Survey[RestoreInputs]) -> Survey[BackupStore]:
    """Return the backups by place: the hosts, then the bucket."""
    return add_bucket(Survey({host: one.inputs.store for host, one in survey.items() if one.inputs.store}))


def _backup_of_earlier_run(survey: Survey[RestoreInputs], request: RestoreRequest) -> str:
    """Return the backup that an earlier run of this request chose, if that run counts. Its own backups would mislead a new choice."""
    stores = backup_places(survey).values()
    labels = {backup.label for store in stores for backup in (*store.backups, *store.foreign)}
    for host, state in survey.items():
        for marker in filter(None, (state.placed, state.staged)):
            if request.until_text and marker.backup in labels and _resume_point(survey, host, marker.backup, request):
                return marker.backup
    return ""


def _choose_backup(survey: Survey[RestoreInputs], stores: Survey[BackupStore], request: RestoreRequest) -> tuple[str, Backup]:
    """Return the requested backup with its place. For a point in time, take the newest one whose binary logs reach that far."""
    rows = [(place, one) for place, store in stores.items() for one in store.backups]
    problems = [f"{problem.removesuffix('.')}." for store in stores.values() for problem in store.unreadable]
    if problems and not rows:
        raise RefusedError(" ".join(problems))
    existing = join_words([one.label for _, one in rows]) if rows else "none"
    if request.backup:
        rows = [row for row in rows if row[1].label == request.backup]
    elif request.latest:
        timeline = current_timeline(stores, [member.position.uuid for member in member_survey(survey).values()])
        rows = [row for row in rows if row[1].uuid == timeline]
    elif request.until is None:
        raise RefusedError(
            f"Set backup=LABEL, until={LATEST}, or until=TIME for the newest backup before that time. Backups: {existing}."
        )
    if request.until is not None:
        rows = [row for row in rows if row[1].finished <= request.until]
    if not rows:
        name = f" {request.backup}" if request.backup else ""
        before = f" before {request.until_text}" if request.until is not None else ""
        raise RefusedError(" ".join([f"There is no backup{name}{before}. Backups: {existing}.", *problems]))

    def rank(row: tuple[str, Backup]) -> tuple[int, str]:
        place, backup = row
        end = max(_find_binlogs(survey, request, stores[place], backup).end, backup.finished) if request.until_text else 0
        return min(end, request.until or NO_END), backup.label

    return max(rows, key=rank)


def _choose_member(
    survey: Survey[RestoreInputs], members: Survey[Member], request: RestoreRequest, storage_host: str, backup: Backup
) -> str:
    """Return the member that gets the backup: the requested one, that of an earlier run, or one that has the backup."""
    usable = [host for host in members if host not in request.lost]
    if not usable:
        raise RefusedError("No member answers.")
    begun = [
        host
        for host in usable
        if any(
            marker and marker.is_for(backup.label, request.until_text) for marker in (survey[host].placed, survey[host].staged)
        )
    ]
    preferred = [*begun, *(host for host in (storage_host, backup.member) if host in usable), *usable]
    if request.member and request.member not in usable:
        raise RefusedError(f"member: {request.member!r} is not a member that answers.")
    return first_replaceable(survey, [request.member] if request.member else preferred)


def first_replaceable(survey: Survey[RestoreInputs], hosts: Sequence[str]) -> str:
    """Return the first of these members whose data a restore can replace. Raise RefusedError if there is none."""
    blockers = {host: _replacement_blocker(survey, host) for host in hosts}
    for host, blocker in blockers.items():
        if not blocker:
            return host
    raise RefusedError(blockers[hosts[0]])


def _replacement_blocker(survey: Survey[RestoreInputs], host: str) -> str:
    member = get_member(survey, host)
    if survey[host].is_mount_point:
        return (
            f"{host}: a disk is mounted at the data directory, so a restore cannot keep its old data. Set galera.datadir to a folder on"
            " that disk."
        )
    if member and member.files.outside:
        return (
            f"{host}: a restore replaces only the data directory, but the server also uses {', '.join(member.files.outside)}. Remove"
            " these options from its configuration for the restore."
        )
    return ""


def _resume_point(survey: Survey[RestoreInputs], host: str, label: str, request: RestoreRequest) -> str:
    placed, staged, member = survey[host].placed, survey[host].staged, get_member(survey, host)
    if placed and placed.is_for(label, request.until_text) and member:
        if Position(placed.uuid, placed.seqno) == member.position and placed.uuid:
            return "done"
        has_new_uuid = not member.position.is_undefined and member.position.uuid not in placed.former_uuids
        if not placed.uuid and member.is_restoring and (has_new_uuid or member.state_unsafe):
            return "placed"
    if request.latest and all(one.synced for one in member_survey(survey).values()):
        return ""  # the cluster has gone on since the data was prepared
    return "staged" if staged and staged.is_for(label, request.until_text) else ""


def _require_confirmation(members: Survey[Member], request: RestoreRequest, cluster: str) -> None:
    replaced = [f"{host} ({one.position})" for host, one in members.items() if has_data(one)]
    if replaced and request.replace_cluster != cluster:
        raise RefusedError(
            f"A restore replaces the data of {join_words(replaced)}. To do this, add replace_cluster={quote(cluster)}."
        )


def _choose_binlogs(
    survey: Survey[RestoreInputs], request: RestoreRequest, store: BackupStore, backup: Backup
) -> tuple[BinlogSources, str]:
    """Return the binary logs for a point in time, and the member that sends its own logs."""
    if not request.until_text:
        return BinlogSources(), ""
    found = _find_binlogs(survey, request, store, backup)
    if not found.stored and not found.live:
        raise RefusedError(f"Point-in-time recovery is impossible from {backup.label}: its binary logs were deleted.")
    end = max(found.end, backup.finished)
    if not found.live and request.until is not None and end < request.until:
        raise RefusedError(
            f"The stored binary logs after {backup.label} reach at most {format_time(end)}, but the requested time is"
            f" {request.until_text}. No member has later logs that continue them. Use an earlier time, or until={LATEST}."
        )
    return found, (found.other_member or backup.member) if found.live else ""


def _find_binlogs(survey: Survey[RestoreInputs], request: RestoreRequest, store: BackupStore, backup: Backup) -> BinlogSources:
    members = member_survey(survey)
    live = {host: survey[host].binlogs for host, member in members.items() if member.position.uuid == backup.uuid}
    return choose_binlogs(backup, store, live, request.until or NO_END)


def _describe_end(request: RestoreRequest, found: BinlogSources) -> str:
    """Say which transactions after the backup are restored, or ''."""
    if not request.latest:
        return f", and all transactions before {request.until_text} UTC" if request.until is not None else ""
    if found.live or not found.stored:
        return ", and all later transactions"
    return f", and all transactions before {format_time(found.end)} UTC"


def _describe_origin(backup: Backup, store: BackupStore, found: BinlogSources) -> tuple[str, ...]:
    reasons = []
    if backup in store.foreign:
        reasons.append(f"The backup is from another cluster with this name, on {join_words(backup.members)}.")
    if found.other_member:
        reasons.append(f"The binary logs are those of {found.other_member}, because those of {backup.member} end earlier.")
    return tuple(reasons)


def _can_open(host: RestoreInputs, backup: Backup) -> bool:
    return backup.password_id in {"", host.inputs.password_id}


def require_password(survey: Survey[RestoreInputs], host: str, backups: Sequence[Backup]) -> None:
    """Raise RefusedError if the declared password does not open one of these backups."""
    if locked := [one.label for one in backups if not _can_open(survey[host], one)]:
        raise RefusedError(f"{locked[0]} is encrypted. Set galera.backup_password to the password of that time.")


def require_space(survey: Survey[RestoreInputs], host: str, backups: Sequence[Backup]) -> None:
    """Raise RefusedError if the disk of a member has no space for the backups next to its data."""
    member = get_member(survey, host)
    needed = _staging_bytes(survey[host], backups)
    if member and member.free_bytes is not None and member.free_bytes < needed:
        raise RefusedError(
            f"{host}: only {format_size(member.free_bytes)} are free next to the data, but {backups[-1].label} needs"
            f" {format_size(needed)}. Delete files or extend the disk."
        )


def _staging_bytes(host: RestoreInputs, backups: Sequence[Backup]) -> int:
    """Return the most space that the staging folder needs. Its archives shrink while they are unpacked, if the disk allows that."""
    received = sum(backup.size for backup in backups)
    unpacked = received + sum(backup.unpacked_size for backup in backups)
    if host.can_punch_holes:
        unpacked -= sum(backup.packed_size for backup in backups)
    decrypting = received + sum(backup.packed_size for backup in backups if backup.password_id)
    return int(max(unpacked, decrypting) * SPARE)


def least_space(survey: Survey[RestoreInputs], host: str, backups: Sequence[Backup]) -> tuple[str, int]:
    """Return the member with the least free disk space, and its bytes, while `host` has the backups next to its data."""
    free = {
        name: max(one.free_bytes - (_staging_bytes(survey[host], backups) if name == host else 0), 0)
        for name, one in member_survey(survey).items()
        if one.free_bytes is not None
    }
    return min(free.items(), key=lambda item: item[1], default=("", _UNKNOWN_SPACE))


def _plan_reasons(members: Survey[Member], source: str, member: str, phase: str, end: str) -> tuple[str, ...]:
    if phase == "done":
        return (f"{member} was restored from {source} already, and the data has not changed since.",)
    reasons = [f"Restore {source} to {member}{end}."]
    if phase:
        reasons.append(
            f"An earlier run {'prepared' if phase == 'staged' else 'installed'} the data already. This run continues it."
        )
    replaced = [f"{host} ({one.position})" for host, one in members.items() if has_data(one)]
    if replaced and phase != "placed":
        reasons.append(f"Later data of {join_words(replaced)} is lost. {member} keeps its old data in a separate folder.")
    return tuple(reasons)
