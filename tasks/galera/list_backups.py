"""`galera.list_backups`: list the backups and check their age."""

from __future__ import annotations

from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Chain, Node, Result, Run, Survey, UsageError, bind, chain, hosts
from nornir_stack.tasks.galera.backups.binlog_stream import read_stream
from nornir_stack.tasks.galera.backups.binlogs import format_time
from nornir_stack.tasks.galera.backups.bucket import get_bucket, list_bucket, provide_rclone
from nornir_stack.tasks.galera.backups.catalog import (
    Backup,
    BackupStore,
    add_bucket,
    format_size,
    newest_backup,
    read_store,
    restore_chain,
)
from nornir_stack.tasks.galera.backups.encryption import get_password, password_id
from nornir_stack.tasks.galera.backups.lineage import timeline_problems
from nornir_stack.tasks.galera.backups.observe import choose_place, has_site_backup, product_blockers
from nornir_stack.tasks.galera.backups.windows import describe_windows, find_windows
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.text import join_words

_UNITS = {"m": 60, "h": 3600, "d": 86400}
_STREAM_SECONDS = 3600  # a state transfer or a long transaction may delay the binary logs


def list_backups(*, folder: str = "", storage_host: str = "", max_age: str = "") -> Chain:
    """List the backups with their host, kind, age and size, and the times that can be restored.

    With `max_age` this is a check for cron: it fails with exit code 1 if the newest usable backup is older, if the stored binary
    logs after it end more than an hour ago, or if no backup is from the present cluster.
    `nornir-stack check galera.list_backups` needs no lock.

    Args:
        folder: Folder of the backups. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backups. The default is `schedule.backup_host`, or else all members.
        max_age: Maximum age of the newest backup, such as 26h or 2d.
    """
    max_seconds = parse_age(max_age) if max_age else None

    @chain("galera.list_backups", hosts=hosts(storage_host) if storage_host else DB)
    def steps(run: Run, folder: str, storage_host: str) -> None:
        folder, storage_host = choose_place(run.inventory, folder, storage_host)
        run.refuse(product_blockers(run.inventory))
        members: Survey[Member] = run.read(member_status, DB, name="members") if max_age else Survey()
        stores = read_stores(run, folder=folder, storage_host=storage_host)
        password = password_id(get_password(run.inventory))
        usable = replace(stores, answers={place: _with_password(store, password) for place, store in stores.items()})
        lines = describe_windows(find_windows(usable)) + describe_backups(stores, password)
        uuids = [member.position.uuid for member in members.values() if member.in_service]
        if max_seconds is not None and (problems := age_problems(usable, max_seconds) or timeline_problems(usable, uuids)):
            run.refuse([*problems, *lines])
        run.explain(lines or [f"{', '.join(stores.hosts)}: no backups."])

    return steps(folder, storage_host)


def read_stores(run: Run, *, folder: str, storage_host: str) -> Survey[BackupStore]:
    """Read the backups on the storage host or on the members, and in the bucket."""
    places = hosts(storage_host) if storage_host else DB
    stores = run.read(bind(list_store, folder=folder), places, name="backups")
    if provide_rclone(run, stores):
        stores = run.read(bind(list_store, folder=folder), places, name="backups")
    return add_bucket(stores)


def _with_password(store: BackupStore, password: str) -> BackupStore:
    return replace(store, backups=tuple(backup for backup in store.backups if backup.password_id in {"", password}))


def list_store(task: Task, *, folder: str) -> Result[BackupStore]:
    """List the backups in a folder of this host, and the copies in the bucket."""
    node = Node(task)
    return node.result(replace(read_store(node, folder), bucket=list_bucket(node)))


def parse_age(text: str) -> int:
    """Parse an age such as `90m`, `26h` or `2d` into seconds."""
    if not text[:-1].isdigit() or text[-1:] not in _UNITS:
        raise UsageError(f"{text!r} is not an age. Use a number with m, h or d, such as 26h.")
    return int(text[:-1]) * _UNITS[text[-1]]


def local_backups(task: Task) -> Result[BackupStore]:
    """Read how far this member has copied its binary logs. List its backups too, unless the inventory declares another place."""
    node = Node(task)
    inventory = task.nornir.inventory
    folder, storage_host = choose_place(inventory, "", "")
    stream = read_stream(node)
    if get_bucket(inventory) or storage_host or has_site_backup(inventory):
        return node.result(stream)
    store = read_store(node, folder)
    return node.result(replace(store, streamed={**store.streamed, **stream.streamed}))


def place_problems(survey: Survey[BackupStore]) -> list[str]:
    """Warn if the newest backup is on the member that it protects, or if the binary logs after it are no longer copied.

    Binary logs follow only a backup that has left its member.
    """
    found = newest_backup(survey)
    if found is None or any(label >= found[1].label for store in survey.values() for label in store.streamed):
        return stream_problems(survey)
    host, backup = found
    text = (
        f"The newest backup is only on {host}, the member that it protects. Set schedule.backup_host or galera.backup_bucket."
    )
    return [text] if host == backup.member else []


def describe_backups(survey: Survey[BackupStore], password: str = "") -> list[str]:
    """Return a line for each backup, newest first, then those of other clusters, and unfinished or unreadable ones.

    Args:
        password: Identifies the declared password.
    """
    rows = sorted(((one, host) for host, store in survey.items() for one in store.backups), key=lambda row: row[0].label)
    lines = [
        f"{host} {one.label}: {one.kind} backup of {one.cluster} from {one.member}, {format_age(survey[host].now - one.finished)}"
        f" old, {format_size(one.size)}, {one.uuid}:{one.seqno}, {_restorability(one, survey[host], password)}."
        for one, host in reversed(rows)
    ]
    for host, store in survey.items():
        lines += [
            f"{host} {one.label}: from another cluster with this name, on {join_words(one.members)}." for one in store.foreign
        ]
    lines += [f"{host}: {name} is unfinished and not usable." for host, store in survey.items() for name in store.unfinished]
    lines += [f"{host}: {problem}." for host, store in survey.items() for problem in store.unreadable]
    return lines + survey.missing_problems()


def _restorability(one: Backup, store: BackupStore, password: str) -> str:
    if one.password_id not in {"", password}:
        return "not restorable with the declared galera.backup_password"
    if restore_chain(one, store.backups) is None:
        return f"not restorable, because {one.base} or a backup before it is missing"
    return "verified, taken before a restore" if one.precedes_restore else "verified"


def age_problems(survey: Survey[BackupStore], max_seconds: int) -> list[str]:
    """Return a problem if the newest backup is too old, or if there is none."""
    found = newest_backup(survey)
    if found is None:
        return ["There is no restorable backup."]
    host, one = found
    age = survey[host].now - one.finished
    if age <= max_seconds:
        return stream_problems(survey, one.label)
    return [f"The newest backup ({one.label} on {host}) is {format_age(age)} old. The limit is {format_age(max_seconds)}."]


def stream_problems(survey: Survey[BackupStore], newest: str = "") -> list[str]:
    """Return a problem if the stream of binary logs after the newest backup has stopped."""
    found = [
        (label, store.streamed_until(label), store.now - store.streamed_until(label))
        for store in survey.values()
        for label in store.streamed
        if newest in {"", label}
    ]
    label, time, age = max(found, default=("", 0, 0))
    if age <= _STREAM_SECONDS:
        return []
    problem = f"The binary logs after {label} are stored only up to {format_time(time)} UTC, {format_age(age)} ago."
    return [f"{problem} Make a new backup in the same place."]


def format_age(seconds: int) -> str:
    """Format seconds in a suitable unit.

    >>> format_age(93600)
    '26.0 h'
    """
    for unit, size in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= 2 * size:
            return f"{seconds / size:.1f} {unit}"
    return f"{seconds} s"
