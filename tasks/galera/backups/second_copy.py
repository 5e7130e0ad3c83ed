"""Copy a backup to a second member, so that it survives the loss of any one host without a storage host or a bucket."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Chain, Node, Secret, Stage, Survey, bind, hosts, read_script, sh
from nornir_stack.tasks.galera.backups.backup_plan import BackupInputs, BackupPlan, rolling_targets
from nornir_stack.tasks.galera.backups.bucket import install_rclone
from nornir_stack.tasks.galera.backups.catalog import UNFINISHED, Backup, cluster_folder, restore_chain
from nornir_stack.tasks.galera.backups.take_backup import UNIT, install_tools, transfer_address
from nornir_stack.tasks.galera.backups.verify_and_delete import remove_failed, remove_unfinished
from nornir_stack.tasks.galera.planning.restart_order import current_writers, member_survey
from nornir_stack.tasks.storage.door import (
    DAY_SECONDS,
    TRANSFER_PORT,
    new_tls_identity,
    run_transient_unit,
    socat_send,
    start_receiver,
    wait_received,
)

SEND_COPIES = read_script("send_copies.sh")
ACCEPT_COPIES = read_script("accept_copies.sh")


@dataclass(frozen=True)
class SecondCopy:
    """The member that gets the copy, and the backups that it lacks for a restore, oldest first. The last is the new one."""

    member: str
    labels: tuple[str, ...]


def plan_second_copy(survey: Survey[BackupInputs], plan: BackupPlan, bases: Sequence[Backup]) -> SecondCopy | None:
    """Choose another Synced member with enough space: one that has the `bases` of an increment, else one without writes."""
    targets = rolling_targets(survey)
    writers = current_writers(targets)
    copies = []
    for host, member in reversed(list(member_survey(targets).items())):
        store = survey[host].store
        if host == plan.storage_host or not member.synced or store is None:
            continue
        stored = {backup.label for backup in store.backups}
        usable = {backup.label for backup in store.backups if restore_chain(backup, store.backups)}
        missing = [base for base in bases if base.label not in usable]
        is_in_the_way = any(base.label in stored or base.label in store.damaged for base in missing)
        if not is_in_the_way and store.free_bytes >= plan.needed_bytes + sum(base.size for base in missing):
            copies.append(SecondCopy(host, (*(base.label for base in missing), plan.label)))
    return min(copies, key=lambda copy: (len(copy.labels), copy.member in writers), default=None)


def second_copy_chain(copy: SecondCopy, plan: BackupPlan, *, folder: str) -> Chain:
    """Build the stages that send the backups. They get their names there only after their checksums were compared."""
    receiver = hosts(copy.member)
    identity = new_tls_identity()
    prepare = [bind(install_tools, receiver=copy.member), bind(remove_unfinished, folder=folder)]
    # A separate chain, so that the clean-up does not count as a repair, which would hide `unfinished`.
    transfer = Chain(
        "transfer",
        Stage("receive", [bind(receive_copies, folder=folder, label=plan.label, identity=identity)], receiver),
        Stage("send", [bind(send_copies, copy=copy, folder=folder, identity=identity)], hosts(plan.storage_host)),
        Stage("verify copy", [bind(accept_copies, folder=folder, labels=copy.labels)], receiver),
        Stage("clean up", [bind(remove_failed, folder=folder, label=plan.label)], receiver, always=True),
    )
    return Chain(
        f"copy to {copy.member}",
        Stage("prepare", prepare, receiver),
        *([Stage("install rclone", [install_rclone], receiver)] if plan.password_id else []),
        transfer,
        unfinished=(
            f"The backup {plan.label} is verified, but only {plan.storage_host} has it. Check that it can reach port {TRANSFER_PORT}"
            f" of {copy.member}, and run galera.backup again."
        ),
    )


def _received_folder(node: Node, folder: str, label: str) -> str:
    return f"{cluster_folder(node, folder)}/{UNFINISHED}{label}"


def receive_copies(task: Task, *, folder: str, label: str, identity: Secret) -> None:
    """Start to receive backups into an unfinished folder. Return when the port is open."""
    node = Node(task)
    address = transfer_address(node.inventory, node.name)
    start_receiver(node, _received_folder(node, folder, label), "tar", address=address, identity=identity)


def send_copies(task: Task, *, copy: SecondCopy, folder: str, identity: Secret) -> None:
    """Send the backups as they are stored, so an encrypted one stays encrypted."""
    node = Node(task)
    output = socat_send(transfer_address(node.inventory, copy.member))
    values = (cluster_folder(node, folder), " ".join(copy.labels), *output)
    description = f"send {', '.join(copy.labels)} to {copy.member}"
    run_transient_unit(node, UNIT, SEND_COPIES, *values, tls_identity=identity, description=description)


def accept_copies(task: Task, *, folder: str, labels: Sequence[str]) -> None:
    """Compare the received backups with their checksums, and give them their names."""
    node = Node(task)
    received = _received_folder(node, folder, labels[-1])
    wait_received(node, received)
    accept = sh(ACCEPT_COPIES, received, *labels, label=f"verify the copy of {', '.join(labels)}")
    node.change(accept, timeout=DAY_SECONDS, diff="".join(f"+{label}\n" for label in labels))
