"""Give the hosts of the cloud access to the store.

A storage host gets a user whose key can only start rclone's server for restic, which adds to the folder of this cloud and deletes nothing.
"""

import shlex

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    Node,
    RefusedError,
    Result,
    Run,
    Secret,
    Selector,
    bind,
    has_file,
    hosts,
    read_script,
    sh,
    succeeds,
    write_own_file,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import database_product_blockers
from nornir_stack.tasks.keys.door import derive_public_key, write_private_key
from nornir_stack.tasks.openstack.door import CLOUD, CLOUD_CEPH, OPENSTACK_HOSTS, address_of, cloud_password
from nornir_stack.tasks.site.backups.catalog import StoreContents
from nornir_stack.tasks.site.backups.keyless import take_access
from nornir_stack.tasks.site.backups.store import (
    KEYLESS_HOSTS,
    READ_CONTENTS,
    SERVE,
    SSH_CONFIG,
    SSH_FOLDER,
    USER,
    get_store,
    read_from,
)
from nornir_stack.tasks.storage.door import DAY_SECONDS

_HOME = "/var/lib/cloud-backup"
_KEYS, _SERVER = f"{_HOME}/.ssh/authorized_keys", f"{_HOME}/serve"
_PROTECT = read_script("protect_store.sh")
_HOST_KEYS = 'for file in /etc/ssh/ssh_host_*_key.pub; do [ ! -f "$file" ] || cut -d " " -f 1,2 "$file"; done'
_SSH_OPTIONS = """\
Host store
    HostName {address}
    Port {port}
    User {user}
    IdentityFile {folder}/key
    IdentitiesOnly yes
    HostKeyAlias store
    UserKnownHostsFile {folder}/known_hosts
    StrictHostKeyChecking yes
    BatchMode yes
    ConnectTimeout 30
    ServerAliveInterval 30
"""


def open_store(run: Run, among: Selector) -> StoreContents | None:
    """Let the trusted ones of these hosts reach the store, and return its backups. None: the store does not exist yet."""
    store = get_store(run.inventory)
    run.refuse(database_product_blockers(run.inventory))
    host_keys: tuple[str, ...] = ()
    if store.host:
        host_keys = read_from(run, store.host, read_host_keys, name="host keys")
        run.stage("storage host", [serve_store], hosts(store.host))
    take_access(run, among)
    clients = among - KEYLESS_HOSTS
    run.stage("restic", [bind(install_client, host_keys=host_keys)], clients)
    contents = run.read(READ_CONTENTS, clients, name="store").require_all()
    return next(iter(contents.values()))


def renew_store_access(run: Run) -> None:
    """Let a storage host that has backups accept only the key of the present secret, and only for adding. Keyless hosts lose theirs."""
    if not (CLOUD.resolve(run.inventory) and CLOUD_CEPH.resolve(run.inventory)):
        return
    take_access(run, KEYLESS_HOSTS)
    store = get_store(run.inventory)
    if not store.host:
        return
    has_logins = run.read(has_store_logins, hosts(store.host), name="store", allow_missing=True)
    if store.host not in has_logins:
        run.warn([f"{store.host} did not answer, so it may still accept an old key for the backups. Run site.backup."])
    elif has_logins[store.host]:
        run.stage("storage host", [serve_store], hosts(store.host))


def has_store_logins(task: Task) -> Result[bool]:
    """Show whether a cloud can log in to this host for its backups."""
    node = Node(task)
    return node.result(has_file(node, _KEYS))


def read_host_keys(task: Task) -> Result[tuple[str, ...]]:
    """Show the public keys of this host's SSH server.

    Raises:
        RefusedError: It has none.
    """
    node = Node(task)
    keys = node.read(sh(_HOST_KEYS, label="read the host keys")).lines
    if not keys:
        raise RefusedError(f"{node.name}: the hosts of the cloud send their backups by SSH. Install openssh-server here.")
    return node.result(tuple(keys))


def serve_store(task: Task) -> None:
    """Create the folder of the backups, and the login by which the cloud reaches it.

    Raises:
        RefusedError: That user cannot write to the folder.
    """
    node, inventory = Node(task), task.nornir.inventory
    folder = get_store(inventory).folder
    system.packages(task, present=("rclone",))
    if not succeeds(node, "id", USER):
        # Without PAM, sshd refuses a user with the default password, which means "locked".
        node.change("useradd", "--system", "--user-group", f"--home-dir={_HOME}", "--shell=/bin/sh", "--password=*", USER)
    node.make_directory(f"{_HOME}/.ssh", mode="0755")
    write_own_file(node, _SERVER, SERVE, mode="0644")
    key = derive_public_key(_client_secret(inventory))
    node.edit_lines(_KEYS, lambda lines: with_login(lines, folder, key), mode="0644", ignore_pending=True)
    state = node.file_state(folder, ignore_pending=True)
    if state is None:
        node.change(sh('umask 022; mkdir -p -- "$1" && chmod 700 -- "$1"', folder, label=f"create {folder}"), idempotent=True)
    if not succeeds(node, "runuser", "-u", USER, "--", "test", "-w", folder):
        node.change("chown", "-R", "--", f"{USER}:", folder, idempotent=True)  # it may be a copy from another host
        if not node.dry_run and not node.read("runuser", "-u", USER, "--", "test", "-w", folder, exit_codes=None).ok:
            raise RefusedError(f"{node.name}: the user {USER} cannot enter {folder}. Choose another 'site_backup: folder'.")


def with_login(lines: list[str], folder: str, key: str) -> list[str]:
    """Return the lines of authorized_keys in which this key, and no other one, adds to the folder and does nothing else."""
    options = _forced(f"sh {_SERVER} {shlex.quote(folder)}")
    deleting = _forced(f"rclone --config= serve restic --stdio {shlex.quote(folder)}")  # as release 0.1.0 wrote it
    login = options + key
    others = [line for line in lines if line == login or not (line.startswith((options, deleting)) or line.endswith(key))]
    return others if login in others else [*others, login]


def _forced(command: str) -> str:
    escaped = command.replace('"', '\\"')
    return f'restrict,command="{escaped}" '


def protect_store(task: Task) -> None:
    """Give all stored files to root, so that the user of the cloud cannot change them."""
    node = Node(task)
    folder = get_store(task.nornir.inventory).folder
    node.change(sh(_PROTECT, folder, USER, label="protect the stored files"), timeout=DAY_SECONDS, idempotent=True)


def install_client(task: Task, *, host_keys: tuple[str, ...]) -> None:
    """Install restic, and what it needs to log in to a storage host with these keys."""
    node, inventory = Node(task), task.nornir.inventory
    store = get_store(inventory)
    transport = ("ca-certificates", "curl") if store.bucket else ("openssh-client",)
    system.packages(task, present=("restic", *transport))
    if store.bucket:
        return
    server = inventory.hosts[store.host]
    # Hosts of the cloud know each other by their private addresses. The operator's way to them may be another one.
    is_inside = OPENSTACK_HOSTS.matches(server)
    address = address_of(server) if is_inside else server.hostname or server.name
    port = server.get_connection_parameters("ssh").port or 22
    node.make_directory(SSH_FOLDER, mode="0700", owner="root:root")
    write_private_key(node, f"{SSH_FOLDER}/key", _client_secret(inventory), owner="root:root")
    write_own_file(node, f"{SSH_FOLDER}/known_hosts", "".join(f"store {key}\n" for key in host_keys))
    options = _SSH_OPTIONS.format(address=address, port=port, user=USER, folder=SSH_FOLDER)
    write_own_file(node, SSH_CONFIG, options)


def _client_secret(inventory: Inventory) -> Secret:
    """Return the source of the key. It changes with the secret of the cloud, so a leaked one loses its access."""
    return cloud_password(inventory, "backup client key")
