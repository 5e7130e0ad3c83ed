"""Copy the binary logs of a member to the store of its newest backup, while the server writes them.

The logs are in the folder of the backup that they continue, so both expire together. The next backup starts a new stream. Each
member copies its own logs, because one member may be lost, or may not have logged a commit. `history` explains how these fit.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Secret, Stage, bind, hosts, read_script, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.backups.bucket import RCLONE, bucket_access, require_password
from nornir_stack.tasks.galera.backups.catalog import MANIFEST, STREAM, BackupStore, cluster_folder, parse_manifest, read_store
from nornir_stack.tasks.galera.backups.encryption import READ_PASSWORD, get_password, stream_lines
from nornir_stack.tasks.galera.backups.find_binlogs import next_binlog
from nornir_stack.tasks.galera.backups.stream_marks import STREAM_FORMAT, Stream
from nornir_stack.tasks.galera.backups.take_backup import transfer_address
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import read_last_member
from nornir_stack.tasks.galera.settings import BINLOG_PORT
from nornir_stack.tasks.storage.door import new_tls_identity, tls_client, tls_server
from nornir_stack.text import url_host

UNIT, RECEIVER = "galera-binlogs", "galera-binlogs-receiver"
POSITION = f"/var/lib/nornir-stack/{UNIT}"
STORAGE_HOST = READ_PASSWORD + read_script("storage_host.sh")
TO_BUCKET = RCLONE + read_script("stream_to_bucket.sh")
_COPY_SECONDS = 10  # the pause between two copies
STREAM_BINLOGS = f"pause={_COPY_SECONDS}\n" + read_script("stream_binlogs.sh")
_IDENTITY_DAYS = 3650  # a stream ends with the next backup
_START_SECONDS = 180.0
_NOTE = "# Written by nornir_stack (galera.backup)."
# The copy has the normal priority. With a lower one, it falls behind on a busy member, and a restore loses more commits.
_SERVICE = """{note}
[Unit]
Description={description}
Wants=network-online.target
After=network-online.target

[Service]
ExecStart=/bin/sh {script}
StandardInput=file:{secrets}
Restart=always
RestartSec=10
# The binary logs no longer continue the backup.
RestartPreventExitStatus=3

[Install]
WantedBy=multi-user.target
"""
RECEIVE_BINLOGS = read_script("receive_binlogs.sh")
_START = 'systemctl daemon-reload && systemctl enable --quiet "$1" && systemctl restart "$1"'
_WAIT = read_script("wait_for_stream.sh")
_STOP = 'systemctl disable --quiet --now "$1"; shift; rm -f -- "$@" && systemctl daemon-reload'
_READ = 'date +%s; [ ! -f "$1" ] || cat -- "$1"'


@dataclass(frozen=True)
class BinlogStream:
    """A stream of binary logs that continues a backup.

    Attributes:
        member: The member of the backup.
        storage_host: The host with the backup.
        label: The backup.
        folder: Folder of the backups.
        others: The other members. Their old streams end.
        to_bucket: Stream to the bucket, not to the storage host.
        other_logs: For the others that copy their logs too, the binary log that each wrote when the backup began.
    """

    member: str
    storage_host: str
    label: str
    folder: str
    others: tuple[str, ...]
    to_bucket: bool
    other_logs: Mapping[str, str] = field(default_factory=dict)


def can_stream(run: Run, stream: BinlogStream) -> bool:
    """Tell whether the receiver of the binary logs is free. If it is not, say so in the report."""
    host = stream.storage_host
    if stream.to_bucket:
        return True
    others = run.read(bind(read_other_cluster, folder=stream.folder), hosts(host), name="receiver").require_all()
    if others[host]:
        text = f"{host} already receives the binary logs of another cluster ({others[host]})"
        run.explain([f"{text}, so these stay on the members. Use galera.backup_bucket."])
    return not others[host]


def read_other_cluster(task: Task, *, folder: str) -> Result[str]:
    """Return the name of another cluster whose binary logs this host receives, or ''."""
    node = Node(task)
    return node.result(_other_cluster(node, folder))


def start_stream(run: Run, stream: BinlogStream) -> None:
    """Let the members stream their binary logs after a backup, if the backup has any."""
    host = stream.storage_host
    read = bind(read_logs, folder=stream.folder, label=stream.label)
    logs = run.read(read, hosts(host), name="binary logs").require_all()[host]
    if not logs:
        return
    for stage in stream_stages(stream, logs[-1]):
        run.include(stage)


def read_logs(task: Task, *, folder: str, label: str) -> Result[tuple[str, ...]]:
    """List the binary logs in a backup."""
    node = Node(task)
    home = cluster_folder(node, folder)
    text = node.read_file(f"{home}/{label}/{MANIFEST}")
    logs = parse_manifest(text, label).logs if text else ()
    return node.result(logs)


def _other_cluster(node: Node, folder: str) -> str:
    """Return the name of another cluster whose binary logs this host receives, or ''. A living cluster may have our name."""
    target = receiver_target(node.read_file(_script(RECEIVER)) or "")
    if target is None:
        return ""
    label, home = target.parent.name, target.parents[1]
    if home.name != PurePosixPath(cluster_folder(node, folder)).name:
        return home.name
    store = read_store(node, str(home.parent))
    is_foreign = any(backup.label == label for backup in store.foreign)
    return home.name if is_foreign and store.is_streaming(label) else ""


def receiver_target(script: str) -> PurePosixPath | None:
    """Return the folder in the script of the receiver. It is the first argument: FOLDER/CLUSTER/LABEL/stream."""
    words = next((shlex.split(line) for line in script.splitlines() if line.startswith("set -- ")), [])
    return PurePosixPath(words[2]) if words else None


def stream_stages(stream: BinlogStream, last_log: str) -> list[Stage]:
    """Build the stages that start a stream after the last log of the backup. The old streams end last, so that there is no gap."""
    host, label = stream.storage_host, stream.label
    logs = {stream.member: next_binlog(last_log), **stream.other_logs}
    stages = []
    if stream.to_bucket:
        start = bind(stream_to_bucket, label=label, member=stream.member, logs=logs)
    else:
        identity = new_tls_identity(days=_IDENTITY_DAYS)
        receive = bind(receive_binlogs, folder=stream.folder, label=label, others=tuple(stream.other_logs), identity=identity)
        stages.append(Stage("receive binary logs", [receive], hosts(host)))
        start = bind(stream_to_host, storage_host=host, label=label, member=stream.member, logs=logs, identity=identity)
    stages.append(Stage("stream binary logs", [start], hosts(stream.member)))
    if stream.other_logs:
        stages.append(Stage("streams of other members", [start], hosts(*stream.other_logs)))
    if stopped := [name for name in stream.others if name not in stream.other_logs]:
        stages.append(Stage("stop other streams", [stop_stream], hosts(*stopped)))
    return stages


def stream_to_bucket(task: Task, *, label: str, member: str, logs: Mapping[str, str]) -> None:
    """Copy the binary logs of this member to the bucket from now on.

    Args:
        label: The backup that they continue.
        member: The member of this backup. Its task returns when all present logs are in the bucket.
        logs: The first log to copy, by member.
    """
    node = Node(task)
    require_password(task.nornir.inventory)
    access, secrets = bucket_access(node, stream=label)
    _start_stream(node, (label, logs[node.name]), TO_BUCKET, access=access, secrets=secrets, is_other=node.name != member)


def stream_to_host(
    task: Task, *, storage_host: str, label: str, member: str, logs: Mapping[str, str], identity: Secret
) -> None:
    """Copy the binary logs of this member to the storage host, as `stream_to_bucket` does.

    Args:
        storage_host: The host with the backup. It runs `receive_binlogs`.
        identity: TLS key and certificate of both hosts.
    """
    node = Node(task)
    receiver = tls_client(transfer_address(task.nornir.inventory, storage_host), BINLOG_PORT, _secrets(UNIT))
    # socat finds the key in the same file: text before a PEM block is permitted (RFC 7468, section 2).
    secrets = Secret(literal=stream_lines(get_password(task.nornir.inventory), label) + identity.reveal())
    what = (label, logs[node.name])
    _start_stream(node, what, STORAGE_HOST, access=(receiver,), secrets=secrets, is_other=node.name != member)


def receive_binlogs(task: Task, *, folder: str, label: str, others: Sequence[str], identity: Secret) -> None:
    """Let the member of a backup and the `others` add binary logs to its folder on this host. They can do nothing else here."""
    node = Node(task)
    inventory = task.nornir.inventory
    system.firewall(
        task,
        purpose="binlogs",
        ports=[f"{BINLOG_PORT}/tcp"],
        sources=[transfer_address(inventory, name) for name in DB.resolve(inventory)],
    )
    target = f"{cluster_folder(node, folder)}/{label}/{STREAM}"
    values = (target, listen_address(transfer_address(inventory, node.name), BINLOG_PORT, _secrets(RECEIVER)), *others)
    system.packages(task, present=("socat",))
    _start_service(
        node, RECEIVER, RECEIVE_BINLOGS, values, description="Receives the binary logs of a Galera member", secrets=identity
    )


def listen_address(address: str, port: int, tls_file: str) -> str:
    """Return the address with which socat serves the members."""
    return f"{tls_server(address, port, tls_file)},bind={url_host(address)},fork"


def stop_receiver(task: Task, *, folder: str) -> None:
    """Stop to receive binary logs, so that the folder of an old backup can be deleted. The next stream starts it again.

    The receiver of another cluster keeps running, because this run would not start it again.
    """
    node = Node(task)
    if node.file_state(_unit_file(RECEIVER)) is not None and not _other_cluster(node, folder):
        node.change("systemctl", "stop", RECEIVER, idempotent=True)


def stop_stream(task: Task) -> None:
    """Stop to copy the binary logs of this member, and delete the secrets for it."""
    node = Node(task)
    if node.file_state(_unit_file(UNIT)) is not None:
        files = (_unit_file(UNIT), _script(UNIT), _secrets(UNIT), POSITION)
        node.change(sh(_STOP, UNIT, *files, label="stop the stream of binary logs"), idempotent=True)


def read_stream(node: Node) -> BackupStore:
    """Read how far the binary logs of this member are in the store. `streams` is empty if the member does not send any."""
    now, *words = node.read(sh(_READ, POSITION, label="read how far the binary logs are copied")).text.split()
    match words:
        case [label, _, _, _, time]:  # format 1
            pass
        case [label, _, _, _, time, *_, version]:
            STREAM_FORMAT.check_version(int(version), where=POSITION)
        case _:
            label, time = "", "0"
    return BackupStore(now=int(now), streams=(Stream(label, time=int(time)),) if int(time) else ())


def _start_stream(
    node: Node, what: tuple[str, str], store: str, *, access: Sequence[str], secrets: Secret, is_other: bool
) -> None:
    """Start to copy binary logs. On the member of the backup, wait until all present ones are in the store.

    Args:
        node: The member.
        what: The backup, and the first log to copy.
        store: A script that defines how the files get into the store.
        access: Its arguments.
        secrets: Its standard input.
        is_other: This member did not make the backup.
    """
    files = read_last_member(node).files
    system.packages(node.task, present=("rclone", "socat"))
    values = (*access, *what, files.binlog_folder, files.binlog_index, POSITION, node.name if is_other else "")
    description = "Copies the binary logs of this Galera member to the store of its backups"
    node.make_directory(POSITION.rpartition("/")[0])
    # With the new key, the stream of the backup before could write into the new folder.
    if node.file_state(_unit_file(UNIT)) is not None:
        node.change("systemctl", "stop", UNIT, idempotent=True)
    _start_service(node, UNIT, store + STREAM_BINLOGS, values, description=description, secrets=secrets)
    if not is_other:
        wait = sh(_WAIT, UNIT, POSITION, what[0], label="wait until the binary logs are in the store")
        node.change(wait, timeout=_START_SECONDS, idempotent=True)


def _start_service(node: Node, unit: str, script: str, values: Sequence[str], *, description: str, secrets: Secret) -> None:
    """Run a script as a service, even after a reboot. `values` are its arguments, and `secrets` its standard input."""
    node.make_directory(_secrets(unit).rpartition("/")[0])
    node.write_file(_secrets(unit), secrets, mode="0600")
    node.write_file(_script(unit), f"#!/bin/sh\n{_NOTE}\nset -- {' '.join(map(shlex.quote, values))}\n{script}", mode="0700")
    text = _SERVICE.format(note=_NOTE, description=description, script=_script(unit), secrets=_secrets(unit))
    node.write_file(_unit_file(unit), text)
    node.change(sh(_START, unit, label=f"start {unit}"), idempotent=True)


def _script(unit: str) -> str:
    return f"/usr/local/sbin/{unit}"


def _secrets(unit: str) -> str:
    return f"/etc/nornir-stack/{unit}"


def _unit_file(unit: str) -> str:
    return f"/etc/systemd/system/{unit}.service"
