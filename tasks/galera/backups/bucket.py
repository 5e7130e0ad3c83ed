"""Copies of backups in S3-compatible storage, by rclone on the host.

The bucket has the same folders as a backup store. The manifest of a copy is uploaded last and deleted first, so a copy with a manifest
is complete. Each password has its own folder, because rclone reads no file of another password.
"""

import hashlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Command, Node, Output, RefusedError, Run, Secret, hosts, read_script, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.backups.catalog import (
    BUCKET,
    BUCKETS,
    PLAIN_BUCKET,
    PRINT_BACKUPS,
    BackupStore,
    cluster_folder,
    declared_addresses,
    parse_store,
    separate_foreign,
)
from nornir_stack.tasks.galera.backups.encryption import (
    READ_PASSWORD,
    get_password,
    mark_key,
    password_id,
    password_lines,
    stream_lines,
)
from nornir_stack.tasks.galera.backups.locked_copies import parse_locked
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.storage.door import DAY_SECONDS, BackupBucket, keep_versions
from nornir_stack.text import parse_lists

_LIST_SECONDS = 120.0
_NO_COMMAND = 127  # the shell's exit code if a program is not installed
RCLONE = READ_PASSWORD + read_script("bucket.sh")
LIST_BUCKET = PRINT_BACKUPS + read_script("list_bucket.sh")
LIST_LOCKED = read_script("list_locked.sh")
WRITE_NOTES = r"""name=$1; shift; printf '%s\n' "$@" | rclone rcat -- "store:$place/$name" """
UPLOAD = read_script("upload.sh")
UNENCRYPTED_PROBLEM = (
    "Nothing is copied to the bucket, because it would leave the site unencrypted. Declare galera.backup_password, for example"
    " `!secret file:PATH` of a file with a long random line, and keep a copy of it away from the cluster."
)
_DOWNLOAD = read_script("download_backups.sh")
# The feature Purge of rclone would delete the old versions too.
_DELETE = r"""
for label; do rclone deletefile -- "$store/$label/manifest.json" && rclone purge --disable Purge -- "$store/$label" || exit; done
"""


def get_bucket(inventory: Inventory) -> BackupBucket | None:
    """Return the declared bucket for copies of backups."""
    members = DB.resolve(inventory)
    return settings_of(inventory.hosts[members[0]], Galera).backup_bucket if members else None


def install_rclone(task: Task) -> None:
    """Install rclone, if the inventory declares a bucket or a password for backups."""
    if get_bucket(task.nornir.inventory) or get_password(task.nornir.inventory):
        system.packages(task, present=("rclone",))


def provide_rclone(run: Run, stores: Mapping[str, BackupStore]) -> bool:
    """Install rclone if no host can list the bucket without it, as after the loss of all hosts. Return whether to read again."""
    lacking = [host for host, store in stores.items() if store.bucket and store.bucket.needs_rclone]
    if not lacking or len(lacking) < len(stores):
        return False
    run.stage(
        "install rclone", [system.hosts_file, install_rclone], hosts(*lacking)
    )  # the file may have the name of the mirror
    return True


def list_bucket(node: Node) -> BackupStore | None:
    """List the copies in the declared bucket. Return None if there is no declared bucket.

    If the bucket cannot be read, the reason is in `unreadable`.
    """
    if get_bucket(node.task.nornir.inventory) is None:
        return None
    return _list_folder(node, is_plain=False)


def _list_folder(node: Node, *, is_plain: bool) -> BackupStore:
    listing = rclone_command(node, LIST_BUCKET, label="list the backups in the bucket", is_plain=is_plain)
    done = node.read(listing, timeout=_LIST_SECONDS, exit_codes=None)
    if done.exit_code == _NO_COMMAND:
        return BackupStore(unreadable=(f"rclone is not installed on {node.name}",), needs_rclone=True)
    if not done.ok:
        return BackupStore(unreadable=(_describe_failure(node, done),))
    cluster = cluster_folder(node, "/").lstrip("/")
    bucket = separate_foreign(parse_store(done.stdout, is_bucket=True), declared_addresses(node.task.nornir.inventory))
    if is_plain:
        return bucket
    folders = parse_lists(done.stdout)["folder"]
    if f"{cluster}/" in folders:
        bucket = replace(bucket, plain_copies=_list_folder(node, is_plain=True))
    others = other_password_folders(folders, cluster)
    if others:
        bucket = _add_locked(node, bucket, others)
    if bucket.locked and not (bucket.backups or bucket.foreign):
        problem = f"The bucket has backups of '{cluster}', but with another password. Check galera.backup_password"
        return replace(bucket, unreadable=(problem,))
    return bucket


def _add_locked(node: Node, bucket: BackupStore, folders: Sequence[str]) -> BackupStore:
    listing = rclone_command(node, LIST_LOCKED, *folders, label="list the copies with other passwords")
    done = node.read(listing, timeout=_LIST_SECONDS, exit_codes=None)
    if not done.ok:
        return replace(bucket, unreadable=(_describe_failure(node, done),))
    return replace(bucket, locked=parse_locked(done.stdout))


def _describe_failure(node: Node, done: Output) -> str:
    reason = (done.stderr.strip() or "no answer").splitlines()[-1]
    return f"{node.name} cannot read the bucket: {reason}"


def other_password_folders(folders: Sequence[str], cluster: str) -> list[str]:
    """Return those of the bucket's other folders that are for encrypted copies of this cluster."""
    return [folder.removesuffix("/") for folder in folders if re.fullmatch(rf"{re.escape(cluster)}\.[0-9a-f]{{12}}/", folder)]


def is_copy_bucket(inventory: Inventory, bucket: BackupBucket) -> bool:
    """Tell whether a bucket also gets the copies of the cluster's backups."""
    own = get_bucket(inventory)
    return own is not None and (own.url, own.name) == (bucket.url, bucket.name)


def protect_copies(run: Run, host: str) -> None:
    """Let the bucket keep deleted copies for some time, because each member has its key."""
    inventory = run.inventory
    galera = settings_of(inventory.hosts[DB.resolve(inventory)[0]], Galera)
    if bucket := galera.backup_bucket:
        folder = copies_folder(galera.cluster_name, bucket.name, get_password(inventory))
        keep_versions(run, host, bucket, prefix=folder, has_rclone=True)


def upload_backups(task: Task, *, folder: str, labels: Sequence[str], previous: str = "") -> None:
    """Copy backups of this host to the bucket, in this order. Skip those that are there.

    Args:
        previous: The newest copy so far. It gets a note of its successor.
    """
    node = Node(task)
    require_password(task.nornir.inventory)
    bucket = list_bucket(node)
    existing = {one.label for one in bucket.backups} if bucket else set()
    if new := [label for label in labels if label not in existing]:
        values = (cluster_folder(node, folder), previous, *new)
        upload = rclone_command(node, UPLOAD, *values, label=f"copy {', '.join(new)} to the bucket")
        node.change(upload, timeout=DAY_SECONDS, diff="".join(f"+{label}\n" for label in new), idempotent=True)


def note_copies(task: Task, *, notes: Sequence[str]) -> None:
    """Write the lines of `format_notes` to the bucket. Clusters that share its folder have other addresses, and so another file."""
    node = Node(task)
    addresses = " ".join(declared_addresses(node.inventory))
    name = f"owner.{hashlib.sha256(addresses.encode()).hexdigest()[:4]}"
    node.change(rclone_command(node, WRITE_NOTES, name, *notes, label="note the copies of this cluster"), idempotent=True)


def require_password(inventory: Inventory) -> None:
    """Raise RefusedError if what is written to the bucket would not be encrypted."""
    if not get_password(inventory):
        raise RefusedError(UNENCRYPTED_PROBLEM)


def delete_copies(task: Task, *, labels: Sequence[str], place: str = BUCKET) -> None:
    """Delete backups in the bucket, in this order. `place` is one of `BUCKETS`, or the folder of another password.

    Names are not encrypted, so any password deletes there.
    """
    node = Node(task)
    access, secrets = bucket_access(node, is_plain=place == PLAIN_BUCKET, folder="" if place in BUCKETS else place)
    delete = sh(RCLONE + _DELETE, *access, *labels, stdin=secrets, label=f"delete {', '.join(labels)} in the bucket")
    node.change(delete, timeout=DAY_SECONDS, diff="".join(f"-{label}\n" for label in labels))


def download_files(node: Node, folder: str, paths: Sequence[str], *, is_plain: bool) -> None:
    """Copy files and folders of backups from the bucket.

    Args:
        folder: The new place on this host.
        paths: Relative to the cluster's folder. They may have a `*`.
        is_plain: They are among the copies without a password.
    """
    labels = ", ".join(dict.fromkeys(path.partition("/")[0] for path in paths))
    download = rclone_command(node, _DOWNLOAD, folder, *paths, label=f"copy {labels} from the bucket", is_plain=is_plain)
    node.change(download, timeout=DAY_SECONDS, idempotent=True)


def copies_folder(folder: str, bucket: str, password: str) -> str:
    """Return the folder of the copies with this password: the cluster's folder, with a hash of the password if there is one."""
    return f"{folder}.{password_id(password, bucket)}" if password else folder


def bucket_access(node: Node, *, is_plain: bool = False, stream: str = "", folder: str = "") -> tuple[tuple[str, ...], Secret]:
    """Return the first arguments and the standard input of a script that begins with `RCLONE`.

    Args:
        stream: The label of a backup. The script gets only the keys for the stream after it.
        folder: Use this folder of the bucket, not that of the password.
    """
    bucket = get_bucket(node.task.nornir.inventory)
    if bucket is None:
        raise RefusedError(f"{node.name}: galera.backup_bucket is not declared.")
    password = "" if is_plain else get_password(node.task.nornir.inventory)
    place = f"{bucket.name}{copies_folder(cluster_folder(node, '/'), bucket.name, password)}"
    if folder:
        place = f"{bucket.name}/{folder}"
    if stream:
        secrets = Secret(literal=f"{stream_lines(password, stream)}{bucket.secret_key.reveal()}\n{mark_key(password)}\n")
    else:
        secrets = Secret(literal=f"{password_lines(password)}{bucket.secret_key.reveal()}\n")
    return (bucket.url, bucket.region, bucket.access_key, place), secrets


def rclone_command(node: Node, script: str, *values: str, label: str, is_plain: bool = False) -> Command:
    """Build the command for a script that uses the bucket as `$store`. `is_plain` selects the copies without a password."""
    access, secrets = bucket_access(node, is_plain=is_plain)
    return sh(RCLONE + script, *access, *values, stdin=secrets, label=label)
