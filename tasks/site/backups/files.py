"""Save and restore the files of a host.

Each host has two parts in a backup. The files of its services go back to their places. Its whole /etc goes to a separate folder,
because a new machine has other disks, NICs and users.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from nornir.core.task import Task

from nornir_stack import Node, has_file, read_script, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import GALERA_BACKUP_FOLDER, database_manifest_problem
from nornir_stack.tasks.openstack.door import require_saved_driver, service_files
from nornir_stack.tasks.site.backups.catalog import DATABASES, FILES, SYSTEM, Identity, locate
from nornir_stack.tasks.site.backups.store import read_stored_file, run_restic

WORK = "/var/lib/nornir-stack/site-backup"
DATABASE_FOLDER = f"{WORK}/databases"
OLD_SYSTEM = "/var/backups/before-restore"
_COPIES = f"{WORK}/copies"
SYSTEM_PATHS = ("/etc", "/var/lib/ovn")  # a restore builds OVN's databases from those of Neutron
# A new machine has its own keys. With these, the reader of a backup could pose as the host, even after a new secret.
HOST_KEYS = ("/etc/ssh/ssh_host_*_key",)
# Options of tar for the files of services. With the time of today, a service that runs already counts as older than its files, and
# is restarted. The copies of Swift's databases go to the places of their originals.
IN_PLACE = ("--touch", rf"--transform=s,^{_COPIES.lstrip('/')}/\(.\),\1,")
_SAVE = read_script("save_files.sh")
_COPY_DATABASES = read_script("copy_databases.sh")
_UNPACK = read_script("unpack.sh")


def save_files(task: Task, *, identity: Identity) -> None:
    """Send /etc and the files of this host's services to the store. On a storage node these include Swift's objects."""
    node, inventory = Node(task), task.nornir.inventory
    _save(node, identity.tags(SYSTEM + node.name), SYSTEM_PATHS, left_out=HOST_KEYS, description="save /etc")
    files = service_files(inventory, task.host)
    if files.has_objects:
        node.change(sh(_COPY_DATABASES, _COPIES), description="copy Swift's databases", timeout=3600.0, idempotent=True)
    if files.paths:
        description = "save the files of the services"
        _save(node, identity.tags(FILES + node.name), [*files.paths, _COPIES], left_out=files.left_out, description=description)


def save_databases(task: Task, *, identity: Identity) -> None:
    """Send the backup that this member of Galera has taken to the store."""
    _save(Node(task), identity.tags(DATABASES), [DATABASE_FOLDER], description="save the databases")


def _save(node: Node, tags: str, paths: Sequence[str], *, left_out: Sequence[str] = (), description: str) -> None:
    run_restic(node, _SAVE, node.name, tags, "\n".join(left_out), f"{WORK}/left-out", *paths, description=description)


def remove_work_folder(task: Task) -> None:
    """Delete the local copies that a backup has made."""
    node = Node(task)
    if has_file(node, WORK):
        node.change("rm", "-rf", "--", WORK, description="clean up the local copies", idempotent=True)


def restore_files(task: Task, *, parts: Mapping[str, str]) -> None:
    """Install the packages of this host's services, which create their users, and put their files back.

    Args:
        parts: Those of the backup.
    """
    node = Node(task)
    if old_system := parts.get(SYSTEM + node.name):
        _unpack(node, old_system, OLD_SYSTEM, description=f"unpack the old /etc to {OLD_SYSTEM}")
    if files := parts.get(FILES + node.name):
        system.packages(task, present=service_files(task.nornir.inventory, task.host).packages, no_start=True)
        _unpack(node, files, "/", *IN_PLACE, description="restore the files of the services")
        node.run_task(remove_work_folder)


def check_saved_driver(task: Task, *, snapshot: str) -> None:
    """Check that the files of a controller in this snapshot have the declared network driver."""
    node = Node(task)
    require_saved_driver(node, partial(read_stored_file, node, snapshot, label="read the network driver of the backup"))


def database_backup_problem(node: Node, snapshot: str, label: str) -> str:
    """Say why the restore of Galera would refuse the manifest of its backup in a snapshot, or return ''."""
    read = partial(read_stored_file, node, snapshot, label="read the description of the databases")
    return database_manifest_problem(node, DATABASE_FOLDER, label, read)


def fetch_databases(task: Task, *, snapshot: str) -> None:
    """Bring the backup of Galera to the folder in which `galera.restore` looks for it."""
    node = Node(task)
    _unpack(node, snapshot, GALERA_BACKUP_FOLDER, below=DATABASE_FOLDER, description="fetch the backup of the databases")


def _unpack(node: Node, snapshot: str, folder: str, *options: str, below: str = "", description: str) -> None:
    """Unpack a snapshot, or only what it has `below` a path. `options` are for tar."""
    repository, name = locate(snapshot)
    source = f"{name}:{below}" if below else name
    run_restic(node, _UNPACK, source, folder, *options, repository=repository, description=description)
