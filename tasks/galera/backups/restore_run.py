"""Run a restore on the members: collect and prepare the data next to the data directory, then replace that."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Secret, Stage, bind, hosts, read_script, sh, show_transfer
from nornir_stack.tasks.galera.backups.binlogs import (
    NO_END,
    READ_BINLOGS,
    Binlog,
    binlog_gap,
    covered_until,
    format_time,
    parse_binlogs,
    parse_time,
    sequence_gap,
)
from nornir_stack.tasks.galera.backups.bucket import download_files, install_rclone
from nornir_stack.tasks.galera.backups.catalog import BUCKET, Backup, cluster_folder
from nornir_stack.tasks.galera.backups.encryption import DECRYPT, with_password
from nornir_stack.tasks.galera.backups.restore_observe import PLACED, STAGED
from nornir_stack.tasks.galera.backups.restore_plan import LATEST, RestoreMarker, RestorePlan, parse_marker
from nornir_stack.tasks.galera.backups.run import transfer_address
from nornir_stack.tasks.galera.backups.verify import SAME_RELEASE
from nornir_stack.tasks.galera.member.datadir import SAVED_STATES
from nornir_stack.tasks.galera.member.observe import find_datadir, read_member
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.system.transfer import RECEIVE_UNIT, socat_send, start_receiver, wait_received
from nornir_stack.tasks.system.transient_unit import DAY_SECONDS, TLS_FILE, run_transient_unit, show_unit_transfer

UNIT = "nornir-stack-restore"
READ_SECONDS = 3600.0  # reading all binary logs takes long
SEND_FILES = read_script("send_files.sh")
_PREPARE = SAME_RELEASE + read_script("unpack_and_free.sh", "prepare_data.sh")
PRIVATE_SERVER = read_script("private_server.sh")
_REPLAY = PRIVATE_SERVER + read_script("replay_binlogs.sh")
JOIN_PARTS = read_script("join_parts.sh")
_FIND_SPLICE = read_script("find_splice.sh")
_SWAP = read_script("swap_datadir.sh")
_CREATE_STAGING = read_script("create_staging.sh")
_FOLDER_BYTES = 'du -s -B1 -- "$1" | cut -f 1'
# An undefined UUID. If the operator does not continue the restore, this member takes an SST and is never bootstrapped.
_IN_PROGRESS = "restore_in_progress"  # in the data directory, so that it goes if an SST replaces the restored data
_GRASTATE = """# GALERA saved state
version: 2.1
uuid:    00000000-0000-0000-0000-000000000000
seqno:   -1
safe_to_bootstrap: 0
"""


def staging_folder(node: Node) -> str:
    """Return the folder next to the data directory in which a restore prepares the data."""
    return f"{find_datadir(node)}.restoring"


def create_staging(task: Task) -> Result[None]:
    """Create an empty staging folder."""
    node = Node(task)
    folder = staging_folder(node)
    node.change(sh(_CREATE_STAGING, folder, UNIT, RECEIVE_UNIT, label=f"create {folder}"), idempotent=True)
    return node.result()


def receive_files(task: Task, *, identity: Secret) -> Result[None]:
    """Start to receive files into the staging folder. Return when the port is open."""
    node = Node(task)
    address = transfer_address(task.nornir.inventory, node.name)
    start_receiver(node, f"{staging_folder(node)}/from", "tar", address=address, identity=identity)
    return node.result()


def finish_transfer(task: Task) -> Result[None]:
    """Wait until all files are complete. Raise CommandError if the transfer was interrupted."""
    node = Node(task)
    wait_received(node, f"{staging_folder(node)}/from")
    return node.result()


def send_files(
    task: Task, *, receiver: str, folder: str, paths: tuple[str, ...], first_binlog: str, size: int, identity: Secret | None
) -> Result[None]:
    """Send backups, or this member's own binary logs, to the member that gets the restore.

    Args:
        paths: Files of the backups, relative to the cluster's folder. They may have a `*`.
        first_binlog: If set, send the member's own logs from this one on instead.
        size: The expected bytes, or 0.
        identity: TLS key and certificate, or None if this host is the receiver.
    """
    node = Node(task)
    home, names = cluster_folder(node, folder), " ".join(paths)
    if first_binlog:
        files = read_member(node).files
        home, names = files.binlog_folder, files.binlog_index
    if identity is None:
        output: tuple[str, ...] = ("tar", "-C", f"{staging_folder(node)}/from", "-xf", "-")
    else:
        output = socat_send(transfer_address(task.nornir.inventory, receiver), TLS_FILE)
    labels = ", ".join(dict.fromkeys(path.partition("/")[0] for path in paths))
    with show_unit_transfer(node, UNIT, output[0], size):
        run_transient_unit(
            node,
            UNIT,
            SEND_FILES,
            home,
            names,
            first_binlog,
            *output,
            tls_identity=identity,
            description=f"send {f'the binary logs from {first_binlog} on' if first_binlog else labels} to {receiver}",
        )
    return node.result()


def download_backups(task: Task, *, paths: tuple[str, ...], size: int) -> Result[None]:
    """Copy files of backups from the bucket into the staging folder. `paths` are relative to the cluster's folder."""
    node = Node(task)
    target = f"{staging_folder(node)}/from"
    with show_transfer(node, sh(_FOLDER_BYTES, target), size):
        download_files(node, target, paths)
    return node.result()


def decrypt_files(task: Task) -> Result[None]:
    """Decrypt the files in the staging folder. Raise CommandError if one is damaged."""
    node = Node(task)
    decrypt = with_password(task.nornir.inventory, DECRYPT, f"{staging_folder(node)}/from", label="decrypt the backup")
    node.change(decrypt, timeout=DAY_SECONDS)
    return node.result()


def decrypt_stages(member: str, backups: Sequence[Backup]) -> list[Stage]:
    """Decrypt the received files, if one of these backups is encrypted."""
    is_encrypted = any(one.password_id for one in backups)
    return [Stage("decrypt backup", [install_rclone, decrypt_files], hosts(member))] if is_encrypted else []


def prepare_backups(node: Node, backups: Sequence[Backup]) -> None:
    """Verify the files of a full backup and its increments in the staging folder, and make one data directory of them."""
    stage = staging_folder(node)
    labels = [one.label for one in backups]
    checksums = "".join(f"{one.checksum} " for one in backups)
    what = f"prepare {', '.join(labels)} in {stage}"
    with show_unit_transfer(node, UNIT, "zstd", backups[0].unpacked_size):
        run_transient_unit(node, UNIT, _PREPARE, stage, checksums, *labels, description=what, diff=f"+{stage}/data")


def prepare_data(task: Task, *, plan: RestorePlan) -> Result[str]:
    """Verify the backups, apply the increments, and replay the binary logs, all in the staging folder.

    Returns:
        The time of the last restored transaction, if all binary logs are replayed.

    Raises:
        RefusedError: The binary logs do not continue the backup, or end before the requested time.
    """
    node = Node(task)
    stage = staging_folder(node)
    prepare_backups(node, plan.backups)
    if plan.binlogs.stream:
        join = sh(JOIN_PARTS, f"{stage}/from", plan.binlogs.parts, label="join the parts of the binary logs")
        node.change(join, timeout=READ_SECONDS)
    replays, end = _plan_replays(node, plan) if plan.until else ([(str(plan.backup.offset), "")], "")
    what = f"replay the binary logs until {end or plan.until}" if plan.until else "test the data with a private server"
    for arguments in replays:
        run_transient_unit(node, UNIT, _REPLAY, stage, *arguments, description=what)
    node.write_file(f"{stage}/data/grastate.dat", _GRASTATE, mode="0660", owner="mysql:mysql")
    node.write_file(f"{stage}/data/{_IN_PROGRESS}", "", mode="0660", owner="mysql:mysql")
    now = node.read("date", "-u", "+%Y%m%dT%H%M%SZ", ignore_pending=True).text
    marker = RestoreMarker(plan.backup.label, plan.until, plan.former_uuids, f"{find_datadir(node)}.before-{now}")
    node.write_file(f"{stage}/{STAGED}", marker.as_json(), mode="0600")
    return node.result(end and f"The last transaction is from {end} UTC.")


def _plan_replays(node: Node, plan: RestorePlan) -> tuple[list[tuple[str, ...]], str]:
    """Check that the binary logs continue the backup up to the requested time.

    Returns:
        For each replay its offset, the option with its end, and its logs. If all logs are requested, also the time of their end.
    """
    folder = f"{staging_folder(node)}/from"
    list_logs = sh('cd -- "$1" && ls | grep -E "\\.[0-9]{6,}$"', folder, label="list the received binary logs")
    own, later = list(plan.binlogs.stored), node.read(list_logs, exit_codes=(0, 1)).lines
    other_member, offset = plan.binlogs.other_member, str(plan.backup.offset)
    stop = "" if plan.until == LATEST else f"--stop-datetime={plan.until}"
    logs = _read_binlogs(node, own if other_member else [*own, *later], offset)
    gap = binlog_gap(plan.backup, logs)
    replays = [(offset, stop, *own, *later)]
    if other_member and not gap:
        splice = sh(_FIND_SPLICE, folder, offset, " ".join(own), *later, label="find the backup's end in the binary logs")
        match node.read(splice, timeout=READ_SECONDS).text.split():
            case [last_own, own_end, first_later, later_start]:
                own, later = own[: own.index(last_own) + 1], later[later.index(first_later) :]
                replays = [(offset, f"--stop-position={own_end}", *own), (later_start, stop, *later)]
                logs = _read_binlogs(node, later, later_start)
                gap = sequence_gap(logs)
            case _:
                gap = f"the binary logs of {other_member} lack the last commit of {plan.backup.label}. Use an earlier time."
    if gap:
        raise RefusedError(f"Point-in-time recovery to {plan.until} is impossible: {gap}")
    if plan.until == LATEST:
        return replays, format_time(covered_until(logs))
    # The logs of an idle cluster end early. Their source knows that nothing followed.
    known_end = 0 if plan.binlogs.end == NO_END else plan.binlogs.end
    if max(covered_until(logs), known_end) < parse_time(plan.until):
        raise RefusedError(
            f"The binary logs of {other_member or plan.backup.member} end at {format_time(covered_until(logs))}, before {plan.until}."
            " Use an earlier time."
        )
    return replays, ""


def _read_binlogs(node: Node, paths: Sequence[str], offset: str) -> list[Binlog]:
    read = sh(READ_BINLOGS, f"{staging_folder(node)}/from", offset, *paths, label="read the binary logs")
    logs = parse_binlogs(node.read(read, timeout=READ_SECONDS).stdout)
    return [replace(log, name=log.name.rpartition("/")[2]) for log in logs]


def swap_datadir(task: Task) -> Result[str]:
    """Replace the data directory by the prepared data.

    Returns:
        The folder with the old data.

    Raises:
        RefusedError: The server is running, or no data is prepared.
    """
    node = Node(task)
    datadir = find_datadir(node)
    now = read_member(node)
    if now.running and not node.dry_run:
        raise RefusedError(f"{describe_state(node.name, now)}. Stop it before its data is replaced.")
    stage = staging_folder(node)
    marker = parse_marker(node.read_file(f"{stage}/{STAGED}") or "")
    if marker is None and not node.dry_run:
        raise RefusedError(f"{node.name}: no data is prepared in {stage}. Run galera.restore again.")
    old_data = marker.old_data if marker else f"{datadir}.before-<now>"
    node.change(
        sh(_SWAP, stage, datadir, old_data, label=f"replace {datadir} by {stage}/data"),
        diff=f"--- {datadir}\n+++ {old_data}\n--- {stage}/data\n+++ {datadir}\n",
        idempotent=True,
    )
    node.write_file(f"{datadir}/grastate.dat", _GRASTATE, mode="0660", owner="mysql:mysql", ignore_pending=True)
    if marker:
        node.make_directory(SAVED_STATES.rpartition("/")[0])
        node.write_file(PLACED, marker.as_json(), mode="0600")
    node.change("rm", "-rf", "--", stage, idempotent=True)
    return node.result(old_data)


def mark_complete(task: Task) -> Result[Member]:
    """Save the position of the restored cluster. While it is still there, a second run changes nothing."""
    node = Node(task)
    now = read_member(node)
    marker = parse_marker(node.read_file(PLACED) or "")
    if marker and now.primary:
        node.write_file(PLACED, replace(marker, uuid=now.position.uuid, seqno=now.position.seqno).as_json(), mode="0600")
        node.remove_file(f"{find_datadir(node)}/{_IN_PROGRESS}")
    return node.result(now)


def transfer_stages(
    source: str,
    receiver: str,
    what: str,
    identity: Secret,
    *,
    folder: str,
    paths: tuple[str, ...] = (),
    first_binlog: str = "",
    size: int = 0,
) -> list[Stage]:
    """Send files to the member, or copy them if they are on the same host or in the bucket. `size` is the expected bytes, or 0."""
    if source == BUCKET:
        return [Stage(f"copy {what}", [install_rclone, bind(download_backups, paths=paths, size=size)], hosts(receiver))]
    send = partial(bind, send_files, receiver=receiver, folder=folder, paths=paths, first_binlog=first_binlog, size=size)
    if source == receiver:
        return [Stage(f"copy {what}", [send(identity=None)], hosts(receiver))]
    return [
        Stage(f"open port for {what}", [bind(receive_files, identity=identity)], hosts(receiver)),
        Stage(f"send {what}", [send(identity=identity)], hosts(source)),
        Stage(f"receive {what}", [finish_transfer], hosts(receiver)),
    ]
