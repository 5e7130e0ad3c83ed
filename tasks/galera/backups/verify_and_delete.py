"""Verify backups on the host that stores them, and delete them."""

import re
from collections.abc import Sequence
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.galera.backups.backup_plan import BackupPlan
from nornir_stack.tasks.galera.backups.catalog import (
    DATA,
    FULL,
    INCREMENTAL,
    MANIFEST,
    UNFINISHED,
    Backup,
    cluster_folder,
    declared_addresses,
    read_store,
)
from nornir_stack.tasks.galera.backups.encryption import ENCRYPT, with_password
from nornir_stack.tasks.storage.door import DAY_SECONDS, RECEIVE_UNIT, wait_received

SAME_RELEASE = read_script("same_release.sh")
UNPACK_DATA = read_script("unpack_data.sh")
VERIFY_BACKUP = SAME_RELEASE + UNPACK_DATA + read_script("verify_backup.sh")
DESCRIBE_BACKUP = read_script("describe_backup.sh")
# The note in the previous backup shows if the newest one disappears.
_COMMIT = 'sync -f "$1" && mv -T -- "$1" "$2" && { [ ! -d "$3" ] || : >"$3/followed-by.${2##*/}"; } && sync -f "$2"'
_REMOVE_UNFINISHED = read_script("remove_unfinished.sh")
_REMOVE_FAILED = 'systemctl stop -- "$2" 2>/dev/null; rm -rf -- "$1"'
_DELETE = read_script("delete_backups.sh")


def remove_unfinished(task: Task, *, folder: str) -> None:
    """Remove unfinished backups of earlier runs. This run has the lock, so no other run uses them."""
    node = Node(task)
    unfinished = read_store(node, folder).unfinished
    if unfinished:
        remove = sh(_REMOVE_UNFINISHED, cluster_folder(node, folder), label="remove unfinished backups")
        node.change(remove, diff="".join(f"-{name}\n" for name in unfinished))


def verify_backup(
    task: Task, *, plan: BackupPlan, folder: str, bases: Sequence[str], server_start: str, is_remote: bool
) -> Result[Backup]:
    """Prepare, compress and encrypt the backup, write its checksums and its manifest, and rename it to its label.

    Args:
        bases: Labels of the backups that this increment continues, oldest first.
        is_remote: Whether the backup is from another host.
    """
    node = Node(task)
    home = cluster_folder(node, folder)
    unfinished = f"{home}/{UNFINISHED}{plan.label}"
    if is_remote:
        wait_received(node, f"{unfinished}/{DATA}")
    folders = (unfinished, *(f"{home}/{base}" for base in bases))
    inventory = task.nornir.inventory
    what = f"mariadb-backup --prepare of {plan.label}, and its checksums"
    verify = with_password(inventory, VERIFY_BACKUP, *folders, label=what)
    node.change(verify, timeout=DAY_SECONDS, diff=f"+{home}/{plan.label}")
    description = node.read(sh(DESCRIBE_BACKUP, unfinished, label=f"read the position of {plan.label}")).stdout
    manifest = build_manifest(description, plan, cluster=home.rpartition("/")[2], server_start=server_start)
    manifest = replace(manifest, members=declared_addresses(inventory))
    if plan.password_id:
        node.change(with_password(inventory, ENCRYPT, unfinished, label=f"encrypt {plan.label}"), timeout=DAY_SECONDS)
    node.write_file(f"{unfinished}/{MANIFEST}", manifest.as_json(), mode="0600")
    previous = f"{home}/{plan.previous}" if plan.previous else ""
    node.change(sh(_COMMIT, unfinished, f"{home}/{plan.label}", previous, label=f"mark {plan.label} as complete"))
    return node.result(manifest)


def build_manifest(text: str, plan: BackupPlan, *, cluster: str, server_start: str) -> Backup:
    """Create the manifest from the output of describe_backup.sh. Raise ValueError if the tool wrote no position."""
    parts = dict(re.findall(r"^== (\w+)\n(.*?)(?=^== |\Z)", text, re.MULTILINE | re.DOTALL))
    checkpoints = dict(re.findall(r"^(\w+) = (.*)$", parts.get("checkpoints", ""), re.MULTILINE))
    info = dict(re.findall(r"^(\w+) = (.*)$", parts.get("info", ""), re.MULTILINE))
    position = re.match(r"([0-9a-f-]{36}):(-?\d+)", parts.get("galera_info", ""))
    binlog, offset, gtid = [*parts.get("binlog_info", "").split(), "", "", ""][:3]
    checksum, size, unpacked, packed, finished, *logs = re.findall(r"^(\S+)", parts["here"], re.MULTILINE)
    if position is None or not {"from_lsn", "to_lsn"} <= set(checkpoints):
        raise ValueError(f"{plan.label}: mariadb-backup wrote no Galera position or no LSN")
    return Backup(
        label=plan.label,
        cluster=cluster,
        kind=INCREMENTAL if plan.base else FULL,
        base=plan.base.label if plan.base else "",
        member=plan.member,
        server=info.get("server_version", ""),
        uuid=position[1],
        seqno=int(position[2]),
        gtid=gtid,
        binlog=binlog,
        offset=int(offset or 0),
        from_lsn=int(checkpoints["from_lsn"]),
        to_lsn=int(checkpoints["to_lsn"]),
        server_start=server_start,
        started=plan.started,
        finished=int(finished),
        size=int(size) * 1024,
        unpacked_size=int(unpacked) * 1024,
        packed_size=int(packed) * 1024,
        logs=tuple(logs),
        checksum=checksum,
        password_id=plan.password_id,
        origin=plan.origin,
        precedes_restore=plan.precedes_restore,
        is_streamed=plan.is_streamed and bool(logs),
        events=plan.events,
    )


def remove_failed(task: Task, *, folder: str, label: str) -> None:
    """Remove the backup of this run if it is not complete."""
    node = Node(task)
    name = f"{UNFINISHED}{label}"
    if name in read_store(node, folder).unfinished:
        remove = sh(_REMOVE_FAILED, f"{cluster_folder(node, folder)}/{name}", RECEIVE_UNIT, label=f"remove {name}")
        node.change(remove, diff=f"-{name}", idempotent=True)


def delete_backups(task: Task, *, folder: str, labels: Sequence[str]) -> None:
    """Delete backups in this order. Each is renamed first, so that no half deleted backup is listed."""
    node = Node(task)
    existing = {one.label for one in read_store(node, folder).backups}
    expired = [label for label in labels if label in existing]
    if expired:
        delete = sh(_DELETE, cluster_folder(node, folder), *expired, label=f"delete {', '.join(expired)}")
        node.change(delete, timeout=DAY_SECONDS, diff="".join(f"-{label}\n" for label in expired))
