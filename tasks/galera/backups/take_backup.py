"""Run the backup tool on a member, and send the backup to the host that stores it."""

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Secret, format_size, read_script, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.backups.backup_plan import BackupPlan
from nornir_stack.tasks.galera.backups.catalog import DATA, UNFINISHED, cluster_folder
from nornir_stack.tasks.galera.backups.observe import server_start_id
from nornir_stack.tasks.galera.backups.origin import record_origin
from nornir_stack.tasks.galera.backups.same_release import install_release
from nornir_stack.tasks.galera.client_view.heartbeat import create_heartbeat_table
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member
from nornir_stack.tasks.galera.member.vendors import product_on
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.repository import install_without_server_upgrade
from nornir_stack.tasks.storage.door import TRANSFER_PORT, run_transient_unit, show_unit_transfer, socat_send, start_receiver

UNIT = "nornir-stack-backup"
_STREAM = "mbstream"
TAKE_BACKUP = read_script("record_tables.sh", "take_backup.sh")
# Runs after the backup, even if the unit was killed.
END_BACKUP = r"""
rm -rf -- "$1/tmp" "$1/links"
desync=$(mariadb --user=root -N -B -e 'SELECT @@wsrep_desync')
[ "$desync" = 0 ] || mariadb --user=root -e 'SET GLOBAL wsrep_desync = OFF'
"""


def transfer_address(inventory: Inventory, name: str) -> str:
    """Return the address at which other hosts reach a host: a member's own address, else the hostname."""
    host = inventory.hosts[name]
    if name in DB.resolve(inventory):
        return str(settings_of(host, Galera).address)
    return host.hostname or name


def install_tools(task: Task, *, receiver: str = "", remedy: str = "", release: str = "") -> None:
    """Install mariadb-backup, zstd, and socat for transfers between hosts.

    Args:
        receiver: The host that receives the transfer. Its firewall opens the port for all members.
        remedy: A sentence for the error message: what to do if the tools cannot be installed.
        release: That of the backup which a storage host will verify.
    """
    node = Node(task)
    inventory = task.nornir.inventory
    try:
        if node.name in DB.resolve(inventory):
            install_without_server_upgrade(task, *get_member_settings(node)[1].backup, "socat", "zstd")
        else:
            tool = product_on(node.name, "mariadb", system.facts(task).value.family).backup
            system.packages(task, present=(*tool, "socat", "zstd"), no_start=True)
            if release:
                install_release(node, tool, release)
    except RefusedError as error:
        raise RefusedError(". ".join(filter(None, (str(error), remedy)))) from None
    if node.name == receiver:
        sources = [transfer_address(inventory, name) for name in DB.resolve(inventory)]
        system.firewall(task, purpose="backup", ports=[f"{TRANSFER_PORT}/tcp"], sources=sources)


def receive_backup(task: Task, *, folder: str, label: str, identity: Secret) -> None:
    """Start to receive a backup into an unfinished folder. Return when the port is open."""
    node = Node(task)
    target = f"{cluster_folder(node, folder)}/{UNFINISHED}{label}/{DATA}"
    start_receiver(node, target, _STREAM, address=transfer_address(task.nornir.inventory, node.name), identity=identity)


def take_backup(task: Task, *, plan: BackupPlan, folder: str, server_start: str, identity: Secret | None) -> None:
    """Run the backup tool on this member, and store or send its output.

    If another member is Synced, this member leaves flow control during the backup (wsrep_desync). The unit reverts this in any
    case.

    Args:
        server_start: The run of the server that the plan is for.
        identity: TLS key and certificate for a transfer to the storage host. None stores the backup on this host.

    Raises:
        RefusedError: The member is not Synced any longer, or its server restarted.
    """
    node = Node(task)
    if not read_member(node).synced or server_start_id(node) != server_start:
        raise RefusedError(
            f"{node.name}: the member is not Synced, or its server restarted since the preflight. Run this again."
        )
    sql = MySqlClient(node)
    create_heartbeat_table(sql)
    record_origin(sql, plan.origin)
    if identity is None:
        unfinished = f"{cluster_folder(node, folder)}/{UNFINISHED}{plan.label}"
        node.change(sh('umask 077; mkdir -p -- "$1/data"', unfinished, label=f"create {unfinished}"), idempotent=True)
        output: tuple[str, ...] = (_STREAM, "-x", "-C", f"{unfinished}/{DATA}")
    else:
        output = socat_send(transfer_address(task.nornir.inventory, plan.storage_host))
    with show_unit_transfer(node, UNIT, output[0], plan.stream_bytes):
        run_transient_unit(
            node,
            UNIT,
            TAKE_BACKUP,
            str(plan.base.to_lsn) if plan.base else "",
            plan.first_binlog,
            "yes" if plan.desync else "",
            *output,
            cleanup=END_BACKUP,
            tls_identity=identity,
            description=f"mariadb-backup on {node.name}: {f'increment after {plan.base.label}' if plan.base else 'full backup'}",
            diff=f"+{plan.label} on {plan.storage_host}, up to {format_size(plan.needed_bytes, precisely=True)}",
        )
