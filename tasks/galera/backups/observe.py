"""Read what a backup needs to know about a host."""

from dataclasses import replace

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, Result, Selector, hosts, read_script, role, sh
from nornir_stack.tasks.galera.backups.backup_plan import BackupInputs
from nornir_stack.tasks.galera.backups.bucket import list_bucket
from nornir_stack.tasks.galera.backups.catalog import declared_addresses, read_store
from nornir_stack.tasks.galera.backups.encryption import get_password, password_id
from nornir_stack.tasks.galera.backups.origin import read_origin
from nornir_stack.tasks.galera.member.declared import DB, experimental_blockers
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER
from nornir_stack.text import parse_lists

SIZE_SECONDS = 50.0
OBSERVE_SECONDS = 180.0  # includes all other observations of the host
READ_SIZES = read_script("read_sizes.sh")
_SERVER_START = read_script("server_start.sh")


def backup_hosts(storage_host: str) -> Selector:
    """Select the hosts that a backup or a restore reads: members, load balancers, and the storage host if there is one."""
    if storage_host:
        return DB | LOADBALANCER | hosts(storage_host)
    return DB | LOADBALANCER


def choose_place(inventory: Inventory, folder: str, storage_host: str) -> tuple[str, str]:
    """Return the folder and the storage host for a command. What the operator has not named is as in the schedule."""
    schedule = inventory.defaults.data.get("schedule") or {}
    return folder or schedule.get("backup_folder") or BACKUP_FOLDER, storage_host or schedule.get("backup_host") or ""


def declared_retention(inventory: Inventory, folder: str, storage_host: str) -> int:
    """Return how many full backups the inventory keeps in this place, or 0 if it does not say.

    Another place than the declared one may be an archive, and the operator has not chosen the default of the schedule.
    """
    own_folder, own_host = choose_place(inventory, "", "")
    if folder.rstrip("/") != own_folder.rstrip("/") or storage_host != own_host:
        return 0
    schedule = inventory.defaults.data.get("schedule") or {}
    return int(schedule.get("keep_backups") or 0)


def has_site_backup(inventory: Inventory) -> bool:
    """Tell whether `site.backup` saves this cluster. It has its own setting for the place, and its own warning."""
    clouds = role("cloud").resolve(inventory)
    has_default_store = bool(clouds and role("ceph").resolve(inventory))
    return has_default_store or any(inventory.hosts[name].get("site_backup") for name in clouds)


def product_blockers(inventory: Inventory, remedy: str = "Use its own tool, xtrabackup.") -> list[str]:
    """Refuse a product whose backups the library can neither take nor restore."""
    return experimental_blockers(inventory, "backups", remedy)


def observe_host(task: Task, *, folder: str, storage_host: str = "") -> Result[BackupInputs]:
    """Read the state of a member, a load balancer, or the host that stores the backups.

    Args:
        storage_host: Host that stores the backups. Without it, each member stores its own.
    """
    node = Node(task)
    inventory = node.task.nornir.inventory
    is_member = node.name in DB.resolve(inventory)
    target = observe_target(task).value if is_member or node.name in LOADBALANCER.resolve(inventory) else RollingTarget()
    store = None
    if node.name == storage_host or (is_member and not storage_host):
        store = replace(read_store(node, folder), bucket=list_bucket(node))
    password = password_id(get_password(inventory))
    if target.maintenance is None or not target.maintenance.member.in_service:
        return node.result(BackupInputs(target, store, root_can_log_in=False, password_id=password))
    galera, _ = get_member_settings(node)
    files = target.maintenance.member.files
    names = (galera.datadir, files.tablespace, files.binlog_prefix.rpartition("/")[2])
    output = node.read(sh(READ_SIZES, *names, label=f"size of {galera.datadir}"), timeout=SIZE_SECONDS).stdout
    data_bytes, root_can_log_in, binlogs = parse_sizes(output)
    return node.result(
        BackupInputs(
            target,
            store,
            data_bytes=data_bytes,
            server_start=server_start_id(node),
            binlogs=binlogs,
            root_can_log_in=root_can_log_in,
            events=tuple(parse_lists(output)["event"]),
            password_id=password,
            addresses=declared_addresses(inventory),
            origin=read_origin(MySqlClient(node)) or target.maintenance.member.position.uuid,
        )
    )


def parse_sizes(text: str) -> tuple[int, bool, tuple[tuple[str, int], ...]]:
    """Return the bytes of the data, whether root can log in by the socket, and the binary logs with their bytes."""
    rows = [line.split(" ", 2) for line in text.splitlines()]
    data_bytes = sum(int(row[1]) for row in rows if row[0] == "data") * 1024
    return data_bytes, any(row[0] == "login" for row in rows), tuple((row[2], int(row[1])) for row in rows if row[0] == "log")


def server_start_id(node: Node) -> str:
    """Return a text that identifies this run of the server, or '' if the server is stopped."""
    _, product = get_member_settings(node)
    return node.read(sh(_SERVER_START, product.unit, label="read the start time of the server")).text
