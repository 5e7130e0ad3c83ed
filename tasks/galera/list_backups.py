"""`galera.list_backups`: list the backups and check their age."""

from collections.abc import Collection
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Chain, Node, Result, Run, Survey, bind, chain, hosts, parses_arguments
from nornir_stack.tasks.galera.backups.binlog_stream import read_stream
from nornir_stack.tasks.galera.backups.bucket import get_bucket, list_bucket, provide_rclone
from nornir_stack.tasks.galera.backups.catalog import (
    Backup,
    BackupStore,
    add_bucket,
    newest_backup,
    read_store,
    restore_chain,
    unread_store_problems,
)
from nornir_stack.tasks.galera.backups.choose_backup import OTHER_PLACE, lost_stream_problems
from nornir_stack.tasks.galera.backups.choose_cluster import timeline_problems
from nornir_stack.tasks.galera.backups.encryption import get_password, password_id
from nornir_stack.tasks.galera.backups.integrity import check_bucket, check_store
from nornir_stack.tasks.galera.backups.locked_copies import describe_locked
from nornir_stack.tasks.galera.backups.observe import choose_place, has_site_backup, product_blockers
from nornir_stack.tasks.galera.backups.restorable_times import describe_windows, find_windows
from nornir_stack.tasks.galera.backups.same_release import can_restore, release_of
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.storage.door import parse_age
from nornir_stack.text import format_duration, format_size, format_utc, join_words

_STREAM_SECONDS = 3600  # a state transfer or a long transaction may delay the binary logs


@parses_arguments
def list_backups(*, folder: str = "", storage_host: str = "", max_age: str = "") -> Chain:
    """List the backups with their host, kind, age and size, and the times that can be restored.

    The stored files are compared with their checksums. The command fails if a place cannot be asked, or if something is damaged. With
    `max_age` it is a check for cron: it also fails if the newest usable backup is older, if the stored binary logs after it end more
    than an hour ago, or if no backup is from the present cluster.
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
        members = run.read(member_status, DB, name="members", allow_missing=True)
        stores = read_stores(run, folder=folder, storage_host=storage_host, checks_files=True)
        password = password_id(get_password(run.inventory))
        states = list(members.values())
        usable = replace(stores, answers={place: _keep_usable(store, password, states) for place, store in stores.items()})
        lines = describe_windows(find_windows(usable)) + describe_backups(stores, password, states)
        unread = unread_store_problems(stores)
        problems = unread + damage_problems(stores)
        if max_seconds is not None and not unread:
            uuids = [member.position.uuid for member in states if member.in_service]
            problems += age_problems(usable, max_seconds) or timeline_problems(usable, uuids)
            for uuid in set(uuids):
                problems += lost_stream_problems(usable, uuid)
        if problems:
            run.refuse([*problems, *lines])
        run.explain(lines or [f"{', '.join(stores.hosts)}: no backups in {folder}. {OTHER_PLACE}"])

    return steps(folder, storage_host)


def read_stores(run: Run, *, folder: str, storage_host: str, checks_files: bool = False) -> Survey[BackupStore]:
    """Read the backups on the storage host or on the members, and in the bucket. `checks_files` leaves out what is damaged."""
    places = hosts(storage_host) if storage_host else DB
    read = bind(list_store, folder=folder, checks_files=checks_files)
    stores = run.read(read, places, name="backups", allow_missing=True)
    if provide_rclone(run, stores):
        stores = run.read(read, places, name="backups", allow_missing=True)
    readers = [host for host, store in stores.items() if store.bucket and not store.bucket.unreadable]
    if checks_files and readers:  # one download is enough
        buckets = run.read(
            bind(check_copies, bucket=stores[readers[0]].bucket), hosts(readers[0]), name="backups", allow_missing=True
        )
        bucket = buckets.get(readers[0]) or BackupStore(unreadable=tuple(buckets.missing_problems()))
        stores = replace(stores, answers={host: replace(store, bucket=bucket) for host, store in stores.items()})
    return add_bucket(stores)


def _keep_usable(store: BackupStore, password: str, members: Collection[Member]) -> BackupStore:
    backups = [backup for backup in store.backups if backup.password_id in {"", password} and can_restore(backup, members)]
    return replace(store, backups=tuple(backups))


def list_store(task: Task, *, folder: str, checks_files: bool = False) -> Result[BackupStore]:
    """List the backups in a folder of this host, and the copies in the bucket."""
    node = Node(task)
    store = read_store(node, folder)
    if checks_files:
        store = check_store(node, store, folder)
    return node.result(replace(store, bucket=list_bucket(node)))


def check_copies(task: Task, *, bucket: BackupStore) -> Result[BackupStore]:
    """Compare the files in the bucket with their checksums."""
    node = Node(task)
    plain = bucket.plain_copies and check_bucket(node, bucket.plain_copies, is_plain=True)
    return node.result(replace(check_bucket(node, bucket), plain_copies=plain))


def damage_problems(stores: Survey[BackupStore]) -> list[str]:
    """Return a sentence for each damaged backup or stream, and what to do about them."""
    problems = []
    for place, store in stores.items():
        problems += [f"{place}: {problem}." for problem in store.damaged.values()]
        foreign = {backup.label for backup in store.foreign}
        problems += [
            f"{place}: {stream.problem}." for stream in store.streams if stream.problem and stream.label not in foreign
        ]
    if problems:
        problems.append("Run galera.backup. Delete the folder of a damaged backup when you no longer need its time.")
    return problems


def local_backups(task: Task) -> Result[BackupStore]:
    """Read how far this member has copied its binary logs. List its backups too, unless the inventory declares another place."""
    node = Node(task)
    inventory = task.nornir.inventory
    folder, storage_host = choose_place(inventory, "", "")
    stream = read_stream(node)
    if get_bucket(inventory) or storage_host or has_site_backup(inventory):
        return node.result(stream)
    store = read_store(node, folder)
    return node.result(replace(store, streams=(*store.streams, *stream.streams)))


def place_problems(survey: Survey[BackupStore]) -> list[str]:
    """Warn if the newest backup is only on the member that it protects, or if the binary logs after it are no longer copied.

    Binary logs follow only a backup on a storage host or in a bucket.
    """
    found = newest_backup(survey)
    if found is None or any(stream.label >= found[1].label for store in survey.values() for stream in store.streams):
        return stream_problems(survey)
    host, backup = found
    text = (
        f"The newest backup is only on {host}, the member that it protects. Set schedule.backup_host or galera.backup_bucket."
    )
    places = [place for place, store in survey.items() if backup in store.backups]
    return [text] if places == [backup.member] else []


def describe_backups(survey: Survey[BackupStore], password: str = "", members: Collection[Member] = ()) -> list[str]:
    """Return a line for each backup, newest first, then those of other clusters, and unfinished ones.

    Args:
        password: Identifies the declared password.
        members: Only their release of MariaDB counts as restorable.
    """
    rows = sorted(((one, host) for host, store in survey.items() for one in store.backups), key=lambda row: row[0].label)
    lines = [
        f"{host} {one.label}: {one.kind} backup of {one.cluster} from {one.member}, {format_duration(survey[host].now - one.finished)}"
        f" old, {format_size(one.size, precisely=True)}, {one.uuid}:{one.seqno}, {_restorability(one, survey[host], password, members)}."
        for one, host in reversed(rows)
    ]
    for host, store in survey.items():
        lines += [describe_locked(copy) for copy in reversed(store.locked)]
        lines += [
            f"{host} {one.label}: from another cluster with this name, on {join_words(one.members)}." for one in store.foreign
        ]
    lines += [f"{host}: {name} is unfinished and not usable." for host, store in survey.items() for name in store.unfinished]
    return lines


def _restorability(one: Backup, store: BackupStore, password: str, members: Collection[Member]) -> str:
    if not can_restore(one, members):
        return f"not restorable by the members, because it needs MariaDB {release_of(one.server)}"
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
    return [
        f"The newest backup ({one.label} on {host}) is {format_duration(age)} old. The limit is {format_duration(max_seconds)}."
    ]


def stream_problems(survey: Survey[BackupStore], newest: str = "") -> list[str]:
    """Return a problem if the stream of binary logs after the newest backup has stopped."""
    found = [
        (stream.label, stream.time, store.now - stream.time)
        for store in survey.values()
        for stream in store.streams
        if newest in {"", stream.label} and stream.time
    ]
    label, time, age = max(found, default=("", 0, 0))
    if age <= _STREAM_SECONDS:
        return []
    problem = f"The binary logs after {label} are stored only up to {format_utc(time)} UTC, {format_duration(age)} ago."
    return [f"{problem} Make a new backup in the same place."]
