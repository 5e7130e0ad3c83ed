"""Choose the backup and the binary logs that lead to a target. All commands that restore use this. No host is contacted."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.backups.backup_plan import timestamp
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, restore_chain, unread_store_problems
from nornir_stack.tasks.galera.backups.choose_cluster import current_timeline
from nornir_stack.tasks.galera.backups.find_binlogs import NO_END, LiveLogs, LogSource, find_end, list_sources
from nornir_stack.tasks.galera.backups.point_in_time import LATEST, Target
from nornir_stack.text import format_utc, join_words

OTHER_PLACE = "For another place, add storage_host= or folder=."
LogsByCluster = Mapping[str, Mapping[str, LiveLogs]]
"""The binary logs on the members, by cluster UUID and member."""


@dataclass(frozen=True)
class Recovery:
    """What a restore reads, and where it must end.

    Attributes:
        backups: A full backup, then its increments.
        place: The host that has them, or the bucket.
        sources: The binary logs after them. Those that the last backup includes are first.
        goal: The last position that a member or a store knows, or -1.
        is_encrypted: Some of the files are.
    """

    backups: tuple[Backup, ...]
    place: str
    target: Target
    sources: tuple[LogSource, ...] = ()
    goal: int = -1
    is_encrypted: bool = False

    @property
    def backup(self) -> Backup:
        """The last of the backups."""
        return self.backups[-1]


def choose_backup(stores: Survey[BackupStore], live: LogsByCluster, label: str, target: Target) -> tuple[str, Backup]:
    """Return the backup with this label, or else the newest one whose binary logs reach the target, with its place.

    Raises:
        RefusedError: There is none. Or a better one may exist, but is damaged or in a place that could not be asked.
    """
    all_rows = [(place, backup) for place, store in stores.items() for backup in store.backups]
    rows = [row for row in all_rows if label in {"", row[1].label} and _is_before(row[1], target)]
    if not label and rows and (target.is_latest or target.seqno is not None):
        timeline = target.uuid or _find_timeline(stores, live)
        rows = [row for row in rows if row[1].uuid == timeline]
        # The streams after a backup replace all older ones.
        streamed = max((backup.label for place, backup in rows if stores[place].streamed_until(backup.label)), default="")
        rows = [row for row in rows if row[1].label >= streamed]
    if not rows:
        raise RefusedError(_describe_absence(stores, label, target, [backup.label for _, backup in all_rows]))

    def rank(row: tuple[str, Backup]) -> tuple[int, str, bool, bool]:
        place, backup = row
        end = min(_reach(backup, stores[place], live), target.time or NO_END) if target else 0
        return end, backup.label, restore_chain(backup, stores[place].backups) is not None, place == backup.member

    place, backup = max(rows, key=rank)
    problems = _hidden_history_problems(stores, live, backup, label, target)
    if problems:
        raise RefusedError(" ".join([*problems, _describe_reachable(backup, stores[place], live, target)]))
    return place, backup


def _find_timeline(stores: Survey[BackupStore], live: LogsByCluster) -> str:
    """Return the present cluster UUID. A refusal names the backups that cannot be read, because they may be its cause."""
    try:
        return current_timeline(stores, live)
    except RefusedError as error:
        raise RefusedError(" ".join([*unread_store_problems(stores), *_damage_by_label(stores).values(), str(error)])) from None


def _is_before(backup: Backup, target: Target) -> bool:
    if target.seqno is not None:
        return backup.seqno <= target.seqno and target.uuid in {"", backup.uuid}
    return target.time is None or backup.finished <= target.time


def _reach(backup: Backup, store: BackupStore, live: LogsByCluster) -> int:
    return find_end(backup, list_sources(backup, store, live.get(backup.uuid, {})))


def _damage_by_label(stores: Survey[BackupStore]) -> dict[str, str]:
    """Return a sentence for each backup that no place can read."""
    readable = {backup.label for store in stores.values() for backup in (*store.backups, *store.foreign)}
    damage: dict[str, str] = {}
    for place, store in stores.items():
        damage |= {label: f"{place}: {problem}." for label, problem in store.damaged.items() if label not in readable}
    return damage


def _describe_absence(stores: Survey[BackupStore], label: str, target: Target, labels: Collection[str]) -> str:
    wanted = f"backup {label}".strip()
    if target and not target.is_latest:
        wanted += f" before {target}"
    problems = [*unread_store_problems(stores), *_damage_by_label(stores).values()]
    existing = join_words(sorted(set(labels))) if labels else "none"
    if problems:
        return " ".join([*problems, f"What could be read has no {wanted}. Readable backups: {existing}."])
    return f"There is no {wanted}. Backups on {join_words(stores.hosts)}: {existing}. {OTHER_PLACE}"


def _hidden_history_problems(
    stores: Survey[BackupStore], live: LogsByCluster, backup: Backup, label: str, target: Target
) -> list[str]:
    """Say what may hide a later part of the history than this backup and its logs have."""
    is_serving = any(logs.end == NO_END for logs in live.get(backup.uuid, {}).values())
    if label and (is_serving or not target.is_latest):
        return []
    problems = unread_store_problems(stores)
    before = "~" if target.time is None else timestamp(target.time)  # after all labels
    problems += [problem for other, problem in sorted(_damage_by_label(stores).items()) if backup.label < other < before]
    if target.is_latest and not live.get(backup.uuid):
        problems += lost_stream_problems(stores, backup.uuid)
    return problems


def lost_stream_problems(stores: Survey[BackupStore], uuid: str) -> list[str]:
    """Return a problem if streams should follow the newest backup of a cluster UUID, but no place has any."""
    rows = [(backup, store) for store in stores.values() for backup in store.backups if backup.uuid == uuid]
    newest = max((backup.label for backup, _ in rows if backup.is_streamed), default="")
    if not newest or any(store.list_streams(newest) for backup, store in rows if backup.label == newest):
        return []
    return [f"The binary logs after {newest} are missing, or were never stored."]


def _describe_reachable(backup: Backup, store: BackupStore, live: LogsByCluster, target: Target) -> str:
    sources = [source for source in list_sources(backup, store, live.get(backup.uuid, {})) if not source.problem]
    end = find_end(backup, sources)
    position = max((source.position for source in sources if source.begin <= end), default=-1)
    if target and not target.is_latest:
        return f"To restore from an older backup, add backup={backup.label}."
    if not target or end <= backup.finished:
        until = ""
    elif end == NO_END:
        until = f" until={LATEST}"
    elif position >= 0:
        until = f" until={backup.uuid}:{position}"
    else:
        until = f" until='{format_utc(end)}'"
    replaced = " It has the data that a restore was about to replace." if backup.precedes_restore else ""
    return f"The latest point that can be restored is backup={backup.label}{until}.{replaced}"


def plan_recovery(
    stores: Survey[BackupStore], live: LogsByCluster, choice: tuple[str, Backup], target: Target, *, password_id: str
) -> Recovery:
    """Collect what leads from the chosen backup to the target.

    Args:
        password_id: Identifies the declared password. Later backups with another one are left out.

    Raises:
        RefusedError: A base is missing, the password does not fit, or the logs end before the target.
    """
    place, backup = choice
    store = stores[place]
    backups = require_chain(backup, store)
    if locked := [one.label for one in backups if one.password_id not in {"", password_id}]:
        raise RefusedError(f"{locked[0]} is encrypted. Set galera.backup_password to the password of that time.")
    recovery = Recovery(backups, place, target, is_encrypted=any(one.password_id for one in backups))
    if not target:
        return recovery

    store = replace(store, backups=tuple(one for one in store.backups if one.password_id in {"", password_id}))
    members = live.get(backup.uuid, {})
    sources = list_sources(backup, store, members, target.time or NO_END)
    if not sources:
        raise RefusedError(f"{backup.label} has no binary logs, so only the backup itself can be restored. Leave out until=.")
    end = find_end(backup, sources)
    if target.time is not None and end < target.time:
        raise RefusedError(
            f"The binary logs after {backup.label} reach at most {format_utc(end)}, but the requested time is {target}."
            f" Use an earlier time, or until={LATEST}."
        )
    labels = {label for source in sources for label in source.labels}
    is_encrypted = any(one.password_id for one in store.backups if one.label in labels)
    goal = max([_last_stored_position(stores, backup.uuid), *(logs.position for logs in members.values())])
    return replace(recovery, sources=tuple(sources), goal=goal, is_encrypted=recovery.is_encrypted or is_encrypted)


def require_chain(backup: Backup, store: BackupStore) -> tuple[Backup, ...]:
    """Return a backup with those that it continues. Raise RefusedError if one is missing."""
    backups = restore_chain(backup, store.backups)
    if backups is None:
        problem = f"{backup.label} is not restorable, because {backup.base} or a backup before it is missing."
        damage = [f"{text}." for text in store.damaged.values()]
        raise RefusedError(" ".join([problem, *damage, "Choose another backup from galera.list_backups."]))
    return backups


def _last_stored_position(stores: Survey[BackupStore], uuid: str) -> int:
    positions = [-1]
    for store in stores.values():
        for backup in store.backups:
            if backup.uuid == uuid:
                positions += [backup.seqno, *(stream.position for stream in store.list_streams(backup.label))]
    return max(positions)


def describe_recovery(recovery: Recovery) -> str:
    """Say what is restored, such as `LABEL on store (UUID:9), and all transactions up to position 40`."""
    backup, target = recovery.backup, recovery.target
    text = f"{backup.label} on {recovery.place} ({backup.uuid}:{backup.seqno})"
    if target.time is not None:
        return f"{text}, and all transactions before {target} UTC"
    if target.seqno is not None:
        return f"{text}, and all transactions up to position {target.seqno}"
    if not target:
        return text
    if any(source.live for source in recovery.sources) or not recovery.sources:
        return f"{text}, and all later transactions"
    time = format_utc(find_end(backup, [source for source in recovery.sources if not source.problem]))
    return f"{text}, and all stored transactions: at least up to position {recovery.goal}, and all before {time} UTC"
