"""Bring backups and binary logs into the staging folder, which is next to the data directory of a member."""

from collections.abc import Mapping, Sequence
from functools import partial

from nornir.core.task import Task

from nornir_stack import Node, Secret, Stage, bind, hosts, read_script, sh, show_transfer
from nornir_stack.tasks.galera.backups.bucket import download_files, install_rclone
from nornir_stack.tasks.galera.backups.catalog import BUCKETS, DATA, PLAIN_BUCKET, cluster_folder
from nornir_stack.tasks.galera.backups.choose_backup import Recovery
from nornir_stack.tasks.galera.backups.encryption import DECRYPT, with_password
from nornir_stack.tasks.galera.backups.find_binlogs import LogSource
from nornir_stack.tasks.galera.backups.take_backup import install_tools, transfer_address
from nornir_stack.tasks.galera.member.observe import find_datadir, read_member
from nornir_stack.tasks.storage.door import (
    DAY_SECONDS,
    RECEIVE_UNIT,
    new_tls_identity,
    run_transient_unit,
    show_unit_transfer,
    socat_send,
    start_receiver,
    wait_received,
)

UNIT = "nornir-stack-restore"
SEND_FILES = read_script("send_files.sh")
_CREATE_STAGING = read_script("create_staging.sh")
_REMOVE_STAGING = 'systemctl stop -- "$2" "$3" 2>/dev/null; rm -rf -- "$1"'
_FOLDER_BYTES = 'du -s -B1 -- "$1" | cut -f 1'


def staging_folder(node: Node) -> str:
    """Return the folder next to the data directory in which a restore prepares the data."""
    return f"{find_datadir(node)}.restoring"


def source_folder(number: int) -> str:
    """Return the folder for the binary logs of a source, relative to that of the received files."""
    return f"logs.{number}"


def fetch_stages(recovery: Recovery, member: str, *, folder: str) -> list[Stage]:
    """Build the stages that bring the backups and the binary logs to a new staging folder, and decrypt them."""
    senders = {member, recovery.place, *(source.member for source in recovery.sources if source.live)} - BUCKETS
    stages = [
        Stage("install tools", [bind(install_tools, receiver=member)], hosts(*sorted(senders))),
        Stage("create staging folder", [create_staging], hosts(member)),
    ]
    paths = list_paths(recovery)
    size = sum(backup.size for backup in recovery.backups)
    if recovery.place in BUCKETS:
        download = bind(download_backups, paths=paths, size=size, is_plain=recovery.place == PLAIN_BUCKET)
        stages.append(Stage("copy backup", [install_rclone, download], hosts(member)))
    else:
        stages += _transfer_stages(recovery.place, member, "backup", folder=folder, paths=paths, size=size)
    if recovery.is_encrypted:
        stages.append(Stage("decrypt backup", [install_rclone, decrypt_files], hosts(member)))
    first_logs = {source.member: source.live for source in recovery.sources if source.live}
    return stages + live_log_stages(recovery.sources, member, first_logs)


def list_paths(recovery: Recovery) -> tuple[str, ...]:
    """List the stored files and folders that a recovery needs, relative to the cluster's folder. They may have a `*`."""
    paths = []
    for backup in recovery.backups:
        paths += [f"{backup.label}/{name}" for name in (f"{DATA}*", "tables", "files.sha256")]
    for source in recovery.sources:
        for path in source.stored:
            paths += [f"{path}*", f"{path.partition('/')[0]}/files.sha256"]
        paths.append(source.stream)
    return tuple(dict.fromkeys(filter(None, paths)))


def live_log_stages(
    sources: Sequence[LogSource], member: str, first_logs: Mapping[str, str], what: str = "logs"
) -> list[Stage]:
    """Build the stages in which members send their own binary logs, each from its log in `first_logs` on."""
    stages = []
    for number, source in enumerate(sources):
        if source.live and source.member in first_logs:
            name = f"{what} of {source.member}"
            first = first_logs[source.member]
            stages += _transfer_stages(source.member, member, name, into=source_folder(number), first_binlog=first)
    return stages


def _transfer_stages(
    sender: str,
    receiver: str,
    what: str,
    *,
    folder: str = "",
    paths: tuple[str, ...] = (),
    first_binlog: str = "",
    into: str = "",
    size: int = 0,
) -> list[Stage]:
    """Send files to the member, or copy them if they are on the same host. The arguments are those of `send_files`."""
    send = partial(
        bind, send_files, receiver=receiver, folder=folder, paths=paths, first_binlog=first_binlog, into=into, size=size
    )
    if sender == receiver:
        return [Stage(f"copy {what}", [send(identity=None)], hosts(receiver))]
    identity = new_tls_identity()
    return [
        Stage(f"open port for {what}", [bind(receive_files, into=into, identity=identity)], hosts(receiver)),
        Stage(f"send {what}", [send(identity=identity)], hosts(sender)),
        Stage(f"receive {what}", [bind(finish_transfer, into=into)], hosts(receiver)),
    ]


def _received_folder(node: Node, into: str = "") -> str:
    return f"{staging_folder(node)}/from/{into}".removesuffix("/")


def create_staging(task: Task) -> None:
    """Create an empty staging folder."""
    node = Node(task)
    folder = staging_folder(node)
    node.change(sh(_CREATE_STAGING, folder, UNIT, RECEIVE_UNIT, label=f"create {folder}"), idempotent=True)


def remove_staging(task: Task) -> None:
    """Stop the private server, and delete the staging folder."""
    node = Node(task)
    stage = staging_folder(node)
    if node.file_state(stage) is not None:
        node.change(sh(_REMOVE_STAGING, stage, UNIT, RECEIVE_UNIT, label=f"delete {stage}"), idempotent=True)


def receive_files(task: Task, *, into: str, identity: Secret) -> None:
    """Start to receive files into the staging folder. Return when the port is open."""
    node = Node(task)
    address = transfer_address(task.nornir.inventory, node.name)
    start_receiver(node, _received_folder(node, into), "tar", address=address, identity=identity)


def finish_transfer(task: Task, *, into: str) -> None:
    """Wait until all files are complete. Raise CommandError if the transfer was interrupted."""
    node = Node(task)
    wait_received(node, _received_folder(node, into))


def send_files(
    task: Task,
    *,
    receiver: str,
    folder: str,
    paths: tuple[str, ...],
    first_binlog: str,
    into: str,
    size: int,
    identity: Secret | None,
) -> None:
    """Send backups, or this member's own binary logs, to the member that gets the restore.

    Args:
        paths: Files of the backups, relative to the cluster's folder. They may have a `*`.
        first_binlog: If set, send the member's own logs from this one on instead.
        into: Their folder among the received files, or ''.
        size: The expected bytes, or 0.
        identity: TLS key and certificate, or None if this host is the receiver.
    """
    node = Node(task)
    if first_binlog:
        files = read_member(node).files
        home, names, what = files.binlog_folder, files.binlog_index, f"the binary logs from {first_binlog} on"
    else:
        home, names = cluster_folder(node, folder), " ".join(paths)
        what = ", ".join(dict.fromkeys(path.partition("/")[0] for path in paths))
    if identity is None:
        if into:
            node.change("mkdir", "-p", "--", _received_folder(node, into), idempotent=True)
        output: tuple[str, ...] = ("tar", "-C", _received_folder(node, into), "-xf", "-")
    else:
        output = socat_send(transfer_address(task.nornir.inventory, receiver))
    with show_unit_transfer(node, UNIT, output[0], size):
        values = (home, names, first_binlog, *output)
        run_transient_unit(node, UNIT, SEND_FILES, *values, tls_identity=identity, description=f"send {what} to {receiver}")


def download_backups(task: Task, *, paths: tuple[str, ...], size: int, is_plain: bool) -> None:
    """Copy files of backups from the bucket into the staging folder. `paths` are relative to the cluster's folder."""
    node = Node(task)
    target = _received_folder(node)
    with show_transfer(node, sh(_FOLDER_BYTES, target), size):
        download_files(node, target, paths, is_plain=is_plain)


def decrypt_files(task: Task) -> None:
    """Decrypt the files in the staging folder."""
    node = Node(task)
    decrypt = with_password(task.nornir.inventory, DECRYPT, _received_folder(node), label="decrypt the backup")
    node.change(decrypt, timeout=DAY_SECONDS)
