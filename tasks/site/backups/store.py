"""The store of the backups, on a host or in a bucket. The trusted hosts of the cloud send their own data there.

Each secret of the cloud has its own repository of restic, because a new password alone would not change the key of the data.
"""

import json
import re
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    BoundTask,
    Command,
    Node,
    Output,
    RefusedError,
    Result,
    Run,
    Secret,
    Selector,
    TimedOutError,
    UsageError,
    bind,
    hosts,
    read_script,
    role,
    sh,
)
from nornir_stack.tasks.keys.door import derive_all
from nornir_stack.tasks.openstack.door import (
    CLOUD,
    CLOUD_CEPH,
    CLOUD_DB,
    CONTROLLER,
    OPENSTACK_HOSTS,
    cloud_secret,
    cloud_settings,
)
from nornir_stack.tasks.site.backups.catalog import (
    MANIFEST,
    Backup,
    Manifest,
    StoreContents,
    locate,
    parse_backups,
    parse_manifest,
)
from nornir_stack.tasks.site.settings import BackupSettings
from nornir_stack.tasks.storage.door import DAY_SECONDS, BackupBucket, list_bucket_names
from nornir_stack.tasks.vm.door import VMS

SAVED_HOSTS = OPENSTACK_HOSTS | CLOUD_CEPH | CLOUD_DB
# Compute and network nodes without another role. The backups would make their root an administrator of the cloud.
KEYLESS_HOSTS = SAVED_HOSTS - CONTROLLER - role("storage") - CLOUD_CEPH - CLOUD_DB
USER = "cloud-backup"  # of a storage host
SSH_FOLDER = "/etc/nornir-stack/backup"
SSH_CONFIG = f"{SSH_FOLDER}/ssh_config"
MEASURE_SPACE = read_script("measure_space.sh")
SERVE = MEASURE_SPACE + read_script("serve_store.sh")
_AS_KEEPER = read_script("as_keeper.sh")
_RESTIC = read_script("restic.sh")
_READ = "restic --no-lock --no-cache"  # it writes nothing, so a dry run may use it
_NO_REPOSITORY, _WRONG_PASSWORD = 10, 12  # restic's manual, "Exit codes"
_UNREADABLE = re.compile(r'^Ignoring "([0-9a-f]{64})"', re.MULTILINE)  # `restic snapshots` prints this, and ends with 0
_LATER_FOLDER = re.compile(r"/secret-([1-9][0-9]{0,3})/")
_NO_COMMAND = 127  # of the shell, in a dry run
_READ_SECONDS = 120.0  # restic itself would try again for 15 minutes
_ANSWER_SECONDS = 300.0  # for all reads of a task. A large cloud has many disks to list


@dataclass(frozen=True, kw_only=True)
class Store:
    """Where the backups of a cloud are.

    Attributes:
        name: The name of the cloud.
        host: The host that has `folder`. Empty if the backups are in `bucket`.
        manager: The host that lists, verifies and deletes backups, and saves the disks. It has Ceph.
    """

    name: str
    host: str
    folder: str
    bucket: BackupBucket | None
    manager: str

    def path(self, repository: int) -> str:
        """Return the place of a repository: a URL, or a folder of the host."""
        top = f"{self.bucket.url}/{self.bucket.name}/{self.name}" if self.bucket else self.folder
        return top + _subfolder(repository)

    def describe(self, repository: int) -> str:
        """Name the place of a repository for the operator."""
        return self.path(repository) if self.bucket else f"{self.host}:{self.path(repository)}"

    def __str__(self) -> str:
        return self.describe(1)


def _subfolder(repository: int) -> str:
    return f"/secret-{repository}" if repository > 1 else ""


def get_store(inventory: Inventory, down: Collection[str] = ()) -> Store:
    """Return the declared store. Its manager is the first host with Ceph that is not `down`.

    This also serves the inventory of a cloud without virtual IPs, whose backups can still be listed and verified.

    Raises:
        UsageError: The cloud does not have its data in Ceph.
    """
    settings = cloud_settings(inventory, BackupSettings)
    if not CLOUD_CEPH.resolve(inventory):
        raise UsageError(
            "This cloud does not have its data in Ceph, as that of `init --cloud` has. Save its configuration with"
            " maintenance.backup, and its databases with galera.backup."
        )
    (name,) = CLOUD.resolve(inventory)
    machines = (CLOUD_CEPH - VMS).resolve(inventory) or CLOUD_CEPH.resolve(inventory)
    manager = next((machine for machine in machines if machine not in down), machines[0])
    host = "" if settings.bucket else settings.host or machines[0]
    folder = f"{settings.folder.rstrip('/')}/{name}"
    return Store(name=name, host=host, folder=folder, bucket=settings.bucket, manager=manager)


def seal_keys(inventory: Inventory) -> list[bytes]:
    """Return the key for the seals of each repository, from the first to the present one. No host gets them."""
    return derive_all(cloud_secret(inventory), "site backup seal")


def present_repository(inventory: Inventory) -> int:
    """Return the number of the repository that gets new backups."""
    return len(seal_keys(inventory))


def restic(node: Node, script: str, *values: str, label: str, repository: int = 0, is_local: bool = False) -> Command:
    """Build the command for a script that may call restic.

    Args:
        repository: By default, the present one.
        is_local: This is the storage host, and restic opens its folder directly, with the right to delete.

    Raises:
        RefusedError: This host must not get the password.
    """
    if KEYLESS_HOSTS.matches(node.host) and not is_local:
        raise RefusedError(f"{node.name} must not get the password of the backups. Use a host with the role ceph.")
    inventory = node.task.nornir.inventory
    store = get_store(inventory)
    repository = repository or present_repository(inventory)
    password = derive_all(cloud_secret(inventory), "site backup")[repository - 1].hex()
    place = store.path(repository) if is_local else f"rclone:{repository}"
    access_key, region, secret_key = "", "", ""
    if store.bucket:
        place = f"s3:{store.path(repository)}"
        access_key, region, secret_key = store.bucket.access_key, store.bucket.region, store.bucket.secret_key.reveal()
    secrets = Secret(literal=f"{password}\n{secret_key}\n")
    command = sh(_RESTIC + script, place, SSH_CONFIG, access_key, region, *values, stdin=secrets, label=label)
    return _as_keeper(store, command) if is_local else command


def _as_keeper(store: Store, command: Command) -> Command:
    """Wrap a command that opens the folder of a storage host directly."""
    return replace(command, argv=sh(_AS_KEEPER, store.folder, USER, *command.argv).argv)


def run_restic(node: Node, script: str, *values: str, description: str, repository: int = 0, is_local: bool = False) -> None:
    """Run a script that calls restic as a change. It may take a day."""
    command = restic(node, script, *values, label=description, repository=repository, is_local=is_local)
    node.change(command, description=description, timeout=DAY_SECONDS, idempotent=True)


def read_backups(node: Node, *, is_local: bool = False) -> StoreContents | None:
    """List the backups of all secrets, also the incomplete ones. None: the store does not exist.

    Raises:
        RefusedError: The host cannot read the store.
    """
    inventory = node.task.nornir.inventory
    store, keys = get_store(inventory), seal_keys(inventory)
    present = len(keys)
    listings = {present: _list_snapshots(node, store, present, is_local=is_local)}
    if listings[present].exit_code not in {0, _NO_REPOSITORY}:
        raise RefusedError(f"{node.name}: {_describe_failure(store, present, listings[present])}")
    is_begun = listings[present].ok
    used = _used_repositories(node, store, is_local=is_local)
    if not is_begun and not used:
        return None

    backups: list[Backup] = []
    unreadable = []
    for repository in sorted(used | {present} if is_begun else used):
        where = store.describe(repository)
        if repository > present:
            unreadable.append(f"{where} has the backups of a later secret. Use the newest openstack.secret, or move it away.")
            continue
        output = listings.get(repository) or _list_snapshots(node, store, repository, is_local=is_local)
        if not output.ok:
            unreadable.append(f"{node.name}: {_describe_failure(store, repository, output)}")
            continue
        backups += parse_backups(output.stdout, repository=repository, key=keys[repository - 1])
        for name in _UNREADABLE.findall(output.stderr):
            remedy = "Put back a copy of it, or delete it and lose its backup."
            unreadable.append(f"{where}: the file snapshots/{name} is damaged. {remedy}")
    backups.sort(key=lambda backup: backup.label)
    return StoreContents(tuple(backups), tuple(unreadable), is_begun=is_begun)


def _list_snapshots(node: Node, store: Store, repository: int, *, is_local: bool) -> Output:
    label = f"list the backups in {store.describe(repository)}"
    listing = restic(node, f"{_READ} snapshots --json", label=label, repository=repository, is_local=is_local)
    try:
        return node.read(listing, exit_codes=None, timeout=_READ_SECONDS)
    except TimedOutError:
        raise RefusedError(f"{node.name}: {store} does not answer. Check it, and 'site_backup' in the inventory.") from None


def _used_repositories(node: Node, store: Store, *, is_local: bool) -> set[int]:
    """Return the numbers of the repositories that have a snapshot. This needs no password."""
    if store.bucket:
        folders = list_bucket_names(node, store.bucket, f"{store.name}/secret-")
        candidates = {1, *(_number_of(folder) for folder in folders)}
        prefixes = {number: f"{store.name}{_subfolder(number)}/snapshots/" for number in candidates}
        return {number for number, prefix in prefixes.items() if list_bucket_names(node, store.bucket, prefix)}
    label = "list the repositories"
    if is_local:
        listing = _as_keeper(store, sh(f"SSH_ORIGINAL_COMMAND=list\n{SERVE}", store.folder, label=label))
    else:
        listing = sh('ssh -n -F "$1" store list', SSH_CONFIG, label=label)
    return {_number_of(path) for path in node.read(listing, timeout=_READ_SECONDS).lines}


def _number_of(path: str) -> int:
    later = _LATER_FOLDER.search(path)
    return int(later[1]) if later else 1


def _describe_failure(store: Store, repository: int, output: Output) -> str:
    where = store.describe(repository)
    if output.exit_code == _NO_REPOSITORY:
        return f"{where} has lost its file 'config'. Put back a copy of it, or move its backups away."
    if output.exit_code == _NO_COMMAND:
        return "restic is not installed yet."
    if output.exit_code == _WRONG_PASSWORD:
        return (
            f"the backups in {where} are from a cloud with another secret, or the file in its folder keys is damaged. To restore"
            " them, set openstack.secret to the newest secret of their cloud."
            " For the backups of a new cloud, name another place under 'site_backup'."
        )
    reason = (output.stderr.strip() or "no answer").splitlines()[0]
    if reason.startswith("{"):  # otherwise it is from ssh
        reason = json.loads(reason)["message"].splitlines()[0]
    remedy = "Check 'site_backup: bucket'" if store.bucket else f"The SSH server of {store.host} must accept this host"
    if "is damaged" in reason:
        remedy = "Put back a copy of its file 'config' and its folder 'keys'"
    return f"cannot read {where}: {reason.removesuffix('.')}. {remedy}."


def require_whole_cloud(run: Run, needed: Selector) -> None:
    """Refuse a run that skips some of these hosts. It would save or restore only a part, and call that complete."""
    run.refuse([f"The run leaves out {host}. Remove its 'skip', or do not use --limit." for host in run.left_out(needed)])


def read_from[T](run: Run, host: str, task: Callable[..., Result[T]] | BoundTask[T], *, name: str) -> T:
    """Run a read-only task on one host, and return its value. End the chain if it fails."""
    bound = task if isinstance(task, BoundTask) else bind(task)
    return run.read(bound.with_timeout(_ANSWER_SECONDS), hosts(host), name=name).require_all()[host]


def store_contents(task: Task) -> Result[StoreContents | None]:
    """List the backups, as this host sees them. None: the store does not exist."""
    node = Node(task)
    return node.result(read_backups(node))


def backup_manifest(task: Task, *, backup: Backup) -> Result[Manifest]:
    """Show the manifest of a backup."""
    node = Node(task)
    return node.result(read_manifest(node, backup))


def read_manifest(node: Node, backup: Backup) -> Manifest:
    """Read the manifest of a backup."""
    text = read_stored_file(node, backup.parts[MANIFEST], "/manifest.json", label="read the manifest")
    return parse_manifest(text, where=backup.label)


def read_stored_file(node: Node, snapshot: str, path: str, *, label: str) -> str:
    """Return the text of a small file in a snapshot. Raise CommandError if it cannot be read."""
    repository, name = locate(snapshot)
    dump = restic(node, f'{_READ} dump "$1" "$2"', name, path, label=label, repository=repository)
    return node.read(dump, timeout=_READ_SECONDS).stdout


def read_part(node: Node, backup: Backup, part: str) -> None:
    """Read and decrypt all data of a part. restic compares each piece with its checksum. Raise CommandError if that fails."""
    repository, name = locate(backup.parts[part])
    dump = restic(node, f'{_READ} dump "$1" / >/dev/null', name, label=f"read the part {part}", repository=repository)
    node.read(dump, timeout=DAY_SECONDS)


READ_CONTENTS = bind(store_contents).with_timeout(_ANSWER_SECONDS)
