"""Plan a restore: the backup, the member that gets it, the binary logs, and what is lost. No host is contacted."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from shlex import quote

from nornir_stack import ConnectReason, RefusedError, Survey, format_size, join_words
from nornir_stack.tasks.galera.backups.backup_plan import SPARE, BackupInputs
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, add_bucket
from nornir_stack.tasks.galera.backups.choose_backup import (
    LogsByCluster,
    Recovery,
    choose_backup,
    describe_recovery,
    plan_recovery,
    require_chain,
)
from nornir_stack.tasks.galera.backups.choose_cluster import choose_cluster
from nornir_stack.tasks.galera.backups.find_binlogs import LiveLogs
from nornir_stack.tasks.galera.backups.point_in_time import LATEST, Target
from nornir_stack.tasks.galera.backups.restore_markers import RestoreMarker
from nornir_stack.tasks.galera.backups.same_release import require_release
from nornir_stack.tasks.galera.planning.components import unresponsive_message
from nornir_stack.tasks.galera.planning.health import transition_problems
from nornir_stack.tasks.galera.planning.member import Member, Position

_UNKNOWN_SPACE = 1 << 60  # no limit


@dataclass(frozen=True)
class RestoreInputs:
    """What a restore needs to know about a host.

    Attributes:
        members: All declared members.
        storage_host: The host that stores the backups, or '' if the members do.
        is_mount_point: Whether a disk is mounted at the data directory. Such a directory cannot be renamed.
        can_punch_holes: Whether the file system of the data can free a part of a file.
        staged: Marker of an earlier run that prepared the data next to the data directory.
        placed: Marker of an earlier run that replaced the data directory.
    """

    inputs: BackupInputs = field(default_factory=BackupInputs)
    cluster: str = ""
    members: tuple[str, ...] = ()
    storage_host: str = ""
    binlogs: LiveLogs = field(default_factory=LiveLogs)
    is_mount_point: bool = False
    can_punch_holes: bool = False
    staged: RestoreMarker | None = None
    placed: RestoreMarker | None = None


@dataclass(frozen=True)
class RestoreRequest:
    """The parameters of `galera.restore`."""

    backup: str = ""
    until: Target = field(default_factory=Target)
    replace_cluster: str = ""
    storage_host: str = ""
    member: str = ""
    lost: tuple[str, ...] = ()
    backup_first: bool = True


@dataclass(frozen=True)
class RestorePlan:
    """The steps of a restore.

    Attributes:
        member: The member that gets the backup and bootstraps the cluster.
        phase: How far an earlier run came: '', `staged`, `placed` or `done`.
        catches_up: Clients may still write what the restore must have. So it replays their last commits after the members stop.
        keepers: Other members that keep their old data too, because they may have commits that `member` lacks.
        log_ends: Where the binary logs of the members end now.
        is_foreign: The backup is from another cluster with the same name.
    """

    recovery: Recovery
    member: str
    phase: str
    backup_first: bool
    former_uuids: tuple[str, ...]
    reasons: tuple[str, ...] = ()
    catches_up: bool = False
    keepers: tuple[str, ...] = ()
    log_ends: tuple[str, ...] = ()
    is_foreign: bool = False

    @property
    def backup(self) -> Backup:
        """The backup that is restored."""
        return self.recovery.backup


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


def live_logs(survey: Survey[RestoreInputs]) -> LogsByCluster:
    """Return the binary logs of the members, by their cluster UUID."""
    logs: dict[str, dict[str, LiveLogs]] = {}
    for host, member in member_survey(survey).items():
        if not member.position.is_undefined:
            logs.setdefault(member.position.uuid, {})[host] = survey[host].binlogs
    return logs


def list_log_ends(survey: Survey[RestoreInputs]) -> tuple[str, ...]:
    """Say where the binary logs of each member with a cluster UUID end. Any commit, and any start of a server, changes that."""
    ends = []
    for members in live_logs(survey).values():
        for host, state in members.items():
            ends += [f"{host} {log.name} {log.size}" for log in state.logs[-1:]]
    return tuple(ends)


def decide_restore(survey: Survey[RestoreInputs], request: RestoreRequest) -> RestorePlan:
    """Plan the restore. Raise RefusedError if it is not possible or not confirmed."""
    members, live, target = member_survey(survey), live_logs(survey), request.until
    _require_members(survey, members, request)
    earlier = _backup_of_earlier_run(survey, request)
    stores = choose_cluster(backup_places(survey, request.lost), request.backup or earlier)
    if not request.backup and not target:
        labels = sorted({backup.label for store in stores.values() for backup in store.backups})
        raise RefusedError(
            f"Set backup=LABEL, until={LATEST}, until=TIME or until=POSITION. Backups: {join_words(labels) or 'none'}."
        )
    # An earlier run replayed the logs already, and the old data may be gone with them.
    place, backup = choose_backup(stores, live, request.backup or earlier, Target() if earlier else target)
    member = _choose_member(survey, members, request, place, backup)
    phase = _resume_point(survey, member, backup.label, request)
    if phase != "done":
        _require_confirmation(members, request, survey[member].cluster)
    if phase:
        recovery = Recovery(require_chain(backup, stores[place]), place, target)
    else:
        recovery = plan_recovery(stores, live, (place, backup), target, password_id=survey[member].inputs.password_id)
        require_release(backup, member, members[member])
        require_space(survey, member, recovery)
    is_served = any(members[host].running for host in live.get(backup.uuid, {}))
    plan = RestorePlan(
        recovery,
        member,
        phase,
        backup_first=_needs_backup(members, request, phase),
        former_uuids=tuple(dict.fromkeys([backup.uuid, *live])),
        catches_up=target.is_latest and is_served and not phase,
        keepers=_choose_keepers(members, member, restored_uuid=backup.uuid if target.is_latest else ""),
        log_ends=list_log_ends(survey),
        is_foreign=backup in stores[place].foreign,
    )
    return replace(plan, reasons=_describe_plan(plan, members))


def _choose_keepers(members: Survey[Member], member: str, restored_uuid: str) -> tuple[str, ...]:
    """List the other members that may have commits which are neither restored nor in the old data of `member`."""
    own = members[member]
    others = {host: one for host, one in members.items() if host != member and has_data(one)}
    others = {host: one for host, one in others.items() if one.position.uuid != restored_uuid}
    if own.synced or own.is_restoring:
        return ()
    if synced := [host for host, one in others.items() if one.synced]:
        return (synced[-1],)
    keepers, kept = [], [own.position]
    for host in sorted(others, key=lambda host: -others[host].position.seqno):
        position = others[host].position
        is_older = any(position.uuid == other.uuid and 0 <= position.seqno <= other.seqno for other in kept)
        if not is_older and not position.is_undefined:
            keepers.append(host)
            kept.append(position)
    return tuple(keepers)


def _needs_backup(members: Survey[Member], request: RestoreRequest, phase: str) -> bool:
    if not request.backup_first or phase == "placed" or not any(has_data(one) for _, one in members.items()):
        return False
    if any(one.synced for _, one in members.items()):
        return True
    if phase or any(one.has_unfinished_restore for one in members.values()):
        return False
    raise RefusedError(
        "No member is Synced, so a backup of the present data is not possible. Start the cluster with galera.recover, or use"
        " backup_first=no. Then only the folder with the old data is kept.",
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


def backup_places(survey: Survey[RestoreInputs], lost: Sequence[str] = ()) -> Survey[BackupStore]:
    """Return the backups by place: the hosts, then the bucket. If members store them, those without an answer are `missing`."""
    stores = {host: one.inputs.store for host, one in survey.items() if one.inputs.store}
    declared = next((one.members for one in survey.values()), survey.hosts)
    has_storage_host = any(one.storage_host for one in survey.values())
    silent = {host: why for host, why in survey.missing.items() if host in declared and host not in lost}
    return add_bucket(Survey(stores, {} if has_storage_host else silent))


def _backup_of_earlier_run(survey: Survey[RestoreInputs], request: RestoreRequest) -> str:
    """Return the backup that an earlier run of this request chose, if that run counts. Its own backups would mislead a new choice."""
    stores = backup_places(survey).values()
    labels = {backup.label for store in stores for backup in (*store.backups, *store.foreign)}
    for host, state in survey.items():
        for marker in filter(None, (state.placed, state.staged)):
            is_asked = request.until and marker.backup in labels and request.backup in {"", marker.backup}
            if is_asked and request.member in {"", host} and _resume_point(survey, host, marker.backup, request):
                return marker.backup
    return ""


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
            marker and marker.is_for(backup.label, str(request.until)) for marker in (survey[host].placed, survey[host].staged)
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
    if placed and placed.is_for(label, str(request.until)) and member:
        if Position(placed.uuid, placed.seqno) == member.position and placed.uuid:
            return "done"
        has_new_uuid = not member.position.is_undefined and member.position.uuid not in placed.former_uuids
        if not placed.uuid and member.is_restoring and (has_new_uuid or member.state_unsafe):
            return "placed"
    if not staged or not staged.is_for(label, str(request.until)):
        return ""
    has_gone_on = any(one.running for one in member_survey(survey).values()) or set(list_log_ends(survey)) - set(
        staged.log_ends
    )
    return "" if request.until.is_latest and has_gone_on else "staged"


def _require_confirmation(members: Survey[Member], request: RestoreRequest, cluster: str) -> None:
    replaced = [f"{host} ({one.position})" for host, one in members.items() if has_data(one)]
    if replaced and request.replace_cluster != cluster:
        raise RefusedError(
            f"A restore replaces the data of {join_words(replaced)}. To do this, add replace_cluster={quote(cluster)}."
        )


def require_space(survey: Survey[RestoreInputs], host: str, recovery: Recovery) -> None:
    """Raise RefusedError if the disk of a member has no space for the backups and binary logs next to its data."""
    member = get_member(survey, host)
    needed = _staging_bytes(survey[host], recovery)
    if member and member.free_bytes is not None and member.free_bytes < needed:
        raise RefusedError(
            f"{host}: only {format_size(member.free_bytes, precisely=True)} are free next to the data, but {recovery.backup.label} needs"
            f" {format_size(needed, precisely=True)}. Delete files or extend the disk."
        )


def _staging_bytes(host: RestoreInputs, recovery: Recovery) -> int:
    """Return the most space that the staging folder needs. Its archives shrink while they are unpacked, if the disk allows that."""
    backups = recovery.backups
    received = sum(backup.size for backup in backups) + sum(source.size for source in recovery.sources)
    unpacked = received + sum(backup.unpacked_size for backup in backups)
    if host.can_punch_holes:
        unpacked -= sum(backup.packed_size for backup in backups)
    decrypting = received + sum(backup.packed_size for backup in backups if backup.password_id)
    return int(max(unpacked, decrypting) * SPARE)


def least_space(survey: Survey[RestoreInputs], host: str, recovery: Recovery) -> tuple[str, int]:
    """Return the member with the least free disk space, and its bytes, while `host` has the backups next to its data."""
    free = {
        name: max(one.free_bytes - (_staging_bytes(survey[host], recovery) if name == host else 0), 0)
        for name, one in member_survey(survey).items()
        if one.free_bytes is not None
    }
    return min(free.items(), key=lambda item: item[1], default=("", _UNKNOWN_SPACE))


def _describe_plan(plan: RestorePlan, members: Survey[Member]) -> tuple[str, ...]:
    if plan.phase == "done":
        return (f"{plan.member} was restored from {plan.backup.label} already, and the data has not changed since.",)
    reasons = [f"Restore {describe_recovery(plan.recovery)}, to {plan.member}."]
    if plan.phase:
        step = "prepared" if plan.phase == "staged" else "installed"
        reasons.append(f"An earlier run {step} the data already. This run continues it.")
    if plan.catches_up:
        reasons.append("Clients can write until the members stop. Their last commits are replayed after that.")
    old = {host: one for host, one in members.items() if has_data(one) and plan.phase != "placed"}
    restored_uuid = plan.backup.uuid if plan.recovery.target.is_latest else ""
    given_up = [f"{host} ({one.position})" for host, one in old.items() if one.position.uuid != restored_uuid]
    if given_up and not plan.phase:
        reasons.append(f"Later data of {join_words(given_up)} is given up.")
    if keeping := [host for host in (plan.member, *plan.keepers) if host in old]:
        reasons.append(f"The old data stays in a separate folder on {join_words(keeping)}.")
    if plan.is_foreign:
        reasons.append(f"The backup is from another cluster with this name, on {join_words(plan.backup.members)}.")
    return tuple(reasons)
