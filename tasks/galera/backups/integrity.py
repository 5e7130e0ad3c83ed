"""Compare the files in a store with their checksums, so that a list of the backups promises only what is there."""

from dataclasses import replace

from nornir_stack import Node, read_script
from nornir_stack.tasks.galera.backups.bucket import rclone_command
from nornir_stack.tasks.galera.backups.catalog import BackupStore, cluster_folder
from nornir_stack.tasks.galera.backups.encryption import get_password, password_id, with_password
from nornir_stack.tasks.galera.backups.stream_marks import Stream
from nornir_stack.text import parse_lists

CHECK_ON_HOST = read_script("files_on_host.sh", "check_backups.sh")
CHECK_IN_BUCKET = read_script("files_in_bucket.sh", "check_backups.sh")
_HOST_BYTES = 8 << 30  # about a minute of reading
_BUCKET_BYTES = 256 << 20  # providers charge for downloads
_CHECK_SECONDS = 1800.0


def check_store(node: Node, store: BackupStore, folder: str) -> BackupStore:
    """Return the store of this host without what is damaged."""
    labels = _list_labels(node, store)
    if not labels:
        return store
    values = (cluster_folder(node, folder), str(_HOST_BYTES), *labels)
    check = with_password(node.task.nornir.inventory, CHECK_ON_HOST, *values, label="check the stored files")
    return remove_damaged(store, node.read(check, timeout=_CHECK_SECONDS).stdout)


def check_bucket(node: Node, bucket: BackupStore, *, is_plain: bool = False) -> BackupStore:
    """Return the bucket without what is damaged. `is_plain` selects the folder of the copies without a password."""
    labels = _list_labels(node, bucket)
    if not labels:
        return bucket
    check = rclone_command(
        node, CHECK_IN_BUCKET, str(_BUCKET_BYTES), *labels, label="check the files in the bucket", is_plain=is_plain
    )
    return remove_damaged(bucket, node.read(check, timeout=_CHECK_SECONDS).stdout)


def _list_labels(node: Node, store: BackupStore) -> list[str]:
    """List the backups that the declared password opens, newest first."""
    password = password_id(get_password(node.task.nornir.inventory))
    return [backup.label for backup in reversed(store.backups) if backup.password_id in {"", password}]


def remove_damaged(store: BackupStore, text: str) -> BackupStore:
    """Apply the output of check_backups.sh: move backups with a bad file to `damaged`, and end streams before their first bad part."""
    values = parse_lists(text)
    lists = dict(line.split() for line in values["list"])
    damaged = dict(store.damaged)
    for line in sorted(values["bad"], reverse=True):
        label, _, name = line.partition(" ")
        damaged[label] = f"{label}/{name} is missing or damaged"
    for backup in store.backups:
        if lists.get(backup.label, backup.checksum) != backup.checksum:
            damaged[backup.label] = f"{backup.label}/files.sha256 is missing or damaged"
    intact = {}
    for label, folder, *numbers in map(str.split, values["intact"]):
        intact[f"{label}/stream/{folder}"] = [int(number) for number in numbers]
    streams = []
    for stream in store.streams:
        count, time, position = intact.get(stream.folder, (0, 0, -1))
        if stream.label in lists and count < stream.parts:
            problem = f"part {count + 1} in {stream.folder} is missing or damaged"
            streams.append(Stream(stream.label, stream.member, time, position, problem=problem))
        else:
            streams.append(stream)
    backups = tuple(backup for backup in store.backups if backup.label not in damaged)
    return replace(store, backups=backups, damaged=damaged, streams=tuple(streams))
