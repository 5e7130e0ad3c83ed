"""Copies of backups in S3-compatible storage, by rclone on the host.

The bucket has the same folders as a backup store. The manifest of a copy is uploaded last and deleted first, so a copy with a manifest
is complete. Each password has its own folder, because rclone reads no file of another password.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Command, Node, RefusedError, Result, Run, Secret, hosts, read_script, settings_of, sh
from nornir_stack.tasks.galera.backups.catalog import (
    BackupStore,
    cluster_folder,
    declared_addresses,
    parse_manifest,
    parse_standby_streams,
    separate_foreign,
)
from nornir_stack.tasks.galera.backups.encryption import READ_PASSWORD, get_password, password_id
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.settings import BackupBucket, Galera
from nornir_stack.tasks.system.hostnames import hosts_file
from nornir_stack.tasks.system.packages import packages
from nornir_stack.tasks.system.transient_unit import DAY_SECONDS
from nornir_stack.text import parse_lists

_LIST_SECONDS = 90.0
_NO_COMMAND = 127  # the shell's exit code if a program is not installed
_NO_FOLDER = 3  # rclone's exit code before the first upload
_WORD_LINES = re.compile(r"^(?:streamed|standby|folder) .*\n", re.MULTILINE)
RCLONE = READ_PASSWORD + read_script("bucket.sh")
_LIST = read_script("list_bucket.sh")
UPLOAD = read_script("upload.sh")
_DOWNLOAD = read_script("download_backups.sh")
_DELETE = r"""
for label; do rclone deletefile -- "$store/$label/manifest.json" && rclone purge -- "$store/$label" || exit; done
"""


def get_bucket(inventory: Inventory) -> BackupBucket | None:
    """Return the declared bucket for copies of backups."""
    members = DB.resolve(inventory)
    return settings_of(inventory.hosts[members[0]], Galera).backup_bucket if members else None


def install_rclone(task: Task) -> Result[None]:
    """Install rclone, if the inventory declares a bucket or a password for backups."""
    node = Node(task)
    if get_bucket(task.nornir.inventory) or get_password(task.nornir.inventory):
        packages(task, present=("rclone",))
    return node.result()


def provide_rclone(run: Run, stores: Mapping[str, BackupStore]) -> bool:
    """Install rclone if no host can list the bucket without it, as after the loss of all hosts. Return whether to read again."""
    lacking = [host for host, store in stores.items() if store.bucket and store.bucket.needs_rclone]
    if not lacking or len(lacking) < len(stores):
        return False
    run.stage("install rclone", [hosts_file, install_rclone], hosts(*lacking))  # the file may have the name of the mirror
    return True


def list_bucket(node: Node) -> BackupStore | None:
    """List the copies in the declared bucket. Return None if there is no declared bucket.

    If the bucket cannot be read, the reason is in `unreadable`.
    """
    if get_bucket(node.task.nornir.inventory) is None:
        return None
    done = node.read(_rclone(node, _LIST, label="list the backups in the bucket"), timeout=_LIST_SECONDS, exit_codes=None)
    if done.exit_code == _NO_COMMAND:
        return BackupStore(unreadable=(f"rclone is not installed on {node.name}",), needs_rclone=True)
    if done.exit_code not in {0, _NO_FOLDER}:
        reason = (done.stderr.strip() or "no answer").splitlines()[-1]
        return BackupStore(unreadable=(f"{node.name} cannot read the bucket: {reason}",))
    name = cluster_folder(node, "/").lstrip("/")
    return separate_foreign(parse_bucket(done.stdout, name), declared_addresses(node.task.nornir.inventory))


def parse_bucket(text: str, cluster: str) -> BackupStore:
    """Parse the output of list_bucket.sh: the time in seconds since 1970, manifests, and lines that begin with a word."""
    now, _, files = text.partition("\n")
    values = parse_lists("".join(_WORD_LINES.findall(files)))
    manifests = _WORD_LINES.sub("", files)
    found, unreadable = [], []
    if any(re.fullmatch(rf"{re.escape(cluster)}(\.[0-9a-f]{{12}})?/", folder) for folder in values["folder"]):
        unreadable.append(f"The bucket has backups of '{cluster}', but with another password. Check galera.backup_password")
    for one in re.split(r"(?<=^\})\n", manifests, flags=re.MULTILINE):
        if one.strip():
            try:
                found.append(parse_manifest(json.loads(one)))
            except ValueError as error:
                unreadable.append(str(error))
    backups = tuple(sorted(found, key=lambda one: one.label))
    return BackupStore(
        backups,
        unreadable=tuple(unreadable),
        now=int(now),
        streamed={label: int(time) for label, time in map(str.split, values["streamed"])},
        standby_streams=parse_standby_streams(values["standby"]),
    )


def upload_backups(task: Task, *, folder: str, labels: Sequence[str]) -> Result[None]:
    """Copy backups of this host to the bucket, in this order. Skip those that are there."""
    node = Node(task)
    bucket = list_bucket(node)
    existing = {one.label for one in bucket.backups} if bucket else set()
    if new := [label for label in labels if label not in existing]:
        upload = _rclone(node, UPLOAD, cluster_folder(node, folder), *new, label=f"copy {', '.join(new)} to the bucket")
        node.change(upload, timeout=DAY_SECONDS, diff="".join(f"+{label}\n" for label in new), idempotent=True)
    return node.result()


def delete_copies(task: Task, *, labels: Sequence[str]) -> Result[None]:
    """Delete backups in the bucket, in this order."""
    node = Node(task)
    delete = _rclone(node, _DELETE, *labels, label=f"delete {', '.join(labels)} in the bucket")
    node.change(delete, timeout=DAY_SECONDS, diff="".join(f"-{label}\n" for label in labels))
    return node.result()


def download_files(node: Node, folder: str, paths: Sequence[str]) -> None:
    """Copy files and folders of backups from the bucket.

    Args:
        folder: The new place on this host.
        paths: Relative to the cluster's folder. They may have a `*`.
    """
    labels = ", ".join(dict.fromkeys(path.partition("/")[0] for path in paths))
    node.change(
        _rclone(node, _DOWNLOAD, folder, *paths, label=f"copy {labels} from the bucket"), timeout=DAY_SECONDS, idempotent=True
    )


def copies_folder(folder: str, bucket: str, password: str) -> str:
    """Return the folder of the copies with this password: the cluster's folder, with a hash of the password if there is one."""
    return f"{folder}.{password_id(password, bucket)}" if password else folder


def bucket_access(node: Node) -> tuple[tuple[str, ...], Secret]:
    """Return the first arguments and the standard input of a script that begins with `RCLONE`."""
    bucket = get_bucket(node.task.nornir.inventory)
    if bucket is None:
        raise RefusedError(f"{node.name}: galera.backup_bucket is not declared.")
    password = get_password(node.task.nornir.inventory)
    place = f"{bucket.name}{copies_folder(cluster_folder(node, '/'), bucket.name, password)}"
    secrets = Secret(literal=f"{password}\n{bucket.secret_key.reveal()}\n")
    return (bucket.url, bucket.region, bucket.access_key, place), secrets


def _rclone(node: Node, script: str, *values: str, label: str) -> Command:
    access, secrets = bucket_access(node)
    return sh(RCLONE + script, *access, *values, stdin=secrets, label=label)
