"""Save and restore the files of hosts that get neither the password of the store nor a key for it.

Such a host packs its files with tar, and the manager of the store saves each archive as one file. An intruder can have written
anything into it. So no other host unpacks it, and neither does the same host once it has a role that is trusted.
"""

from collections.abc import Mapping, Sequence

from nornir.core.task import Task

from nornir_stack import Node, Run, Selector, bind, has_file, hosts, read_script, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.door import service_files
from nornir_stack.tasks.site.backups.catalog import FILES, PACKED, SYSTEM, Identity, locate
from nornir_stack.tasks.site.backups.files import HOST_KEYS, IN_PLACE, OLD_SYSTEM, SYSTEM_PATHS, WORK, remove_work_folder
from nornir_stack.tasks.site.backups.relay import copy_from
from nornir_stack.tasks.site.backups.store import KEYLESS_HOSTS, SSH_FOLDER, run_restic
from nornir_stack.tasks.storage.door import DAY_SECONDS

_ARCHIVES = {SYSTEM: "system.tar", FILES: "files.tar"}
_OUTGOING, _INCOMING = f"{WORK}/outgoing", f"{WORK}/incoming"
_ACCESS = (SSH_FOLDER, OLD_SYSTEM + SSH_FOLDER, "/var/cache/nornir-stack/restic")
_PACK = read_script("pack_files.sh")
_SAVE = 'restic backup --host "$1" --tag "$2" --stdin --stdin-filename archive.tar <"$3" && rm -- "$3"'
_MAKE_FOLDER = '[ -d "$1" ] || install -d -m 700 -- "$1" || exit\n'
_EXPORT = _MAKE_FOLDER + 'umask 077; restic --no-lock dump "$3" "$4" >"$1/$2"'
_UNPACK = (
    _MAKE_FOLDER
    + """umask 022; folder=$1; shift; tar -x -C "$folder" --no-overwrite-dir --xattrs --xattrs-include='user.*' "$@" """
)


def take_access(run: Run, among: Selector) -> None:
    """Take from the keyless ones of these hosts what an earlier run has given them."""
    run.stage("old access", [remove_access], among & KEYLESS_HOSTS)


def remove_access(task: Task) -> None:
    """Delete the key for the store, its copy in a restored /etc, and the cache of restic."""
    node = Node(task)
    for folder in [folder for folder in _ACCESS if has_file(node, folder)]:
        node.change("rm", "-rf", "--", folder, description=f"delete {folder}", idempotent=True)


def save_keyless_hosts(run: Run, among: Selector, identity: Identity, *, manager: str) -> None:
    """Save the files of the keyless ones of these hosts."""
    keyless = among & KEYLESS_HOSTS
    run.stage("pack files", [pack_files], keyless)
    for host in keyless.resolve(run.inventory):
        run.stage(f"files of {host}", [bind(save_archives, host=host, identity=identity)], hosts(manager))


def _saved_paths(node: Node, host: str) -> dict[str, Sequence[str]]:
    """Return the paths in each archive of a host. One without services has only its /etc."""
    files = service_files(node.inventory, node.inventory.hosts[host])
    return {SYSTEM: SYSTEM_PATHS, FILES: files.paths} if files.paths else {SYSTEM: SYSTEM_PATHS}


def pack_files(task: Task) -> None:
    """Write /etc and the files of this host's services to archives."""
    node = Node(task)
    for kind, paths in _saved_paths(node, node.name).items():
        left_out = service_files(node.inventory, task.host).left_out if kind == FILES else HOST_KEYS
        pack = sh(_PACK, f"{_OUTGOING}/{_ARCHIVES[kind]}", "\n".join(left_out), *paths)
        node.change(pack, description=f"pack {_ARCHIVES[kind]}", timeout=DAY_SECONDS, idempotent=True)


def save_archives(task: Task, *, host: str, identity: Identity) -> None:
    """Fetch the archives of another host, and send them to the store."""
    node = Node(task)
    for kind in _saved_paths(node, host):
        name = _ARCHIVES[kind]
        copy_from(node, host, f"{_OUTGOING}/{name}", f"{_INCOMING}/{name}")
        tags = identity.tags(PACKED + kind + host)
        run_restic(node, _SAVE, host, tags, f"{_INCOMING}/{name}", description=f"save {name} of {host}")


def restore_keyless_hosts(run: Run, among: Selector, parts: Mapping[str, str], *, manager: str) -> None:
    """Put back the files of the keyless ones of these hosts. `parts` are those of the backup."""
    keyless = among & KEYLESS_HOSTS
    for host in keyless.resolve(run.inventory):
        export = bind(export_archives, host=host, parts=parts)
        try:
            run.stage(f"files for {host}", [export], hosts(manager))
            run.stage(f"send to {host}", [bind(fetch_archives, manager=manager, parts=parts)], hosts(host))
        finally:
            run.stage(f"clean up after {host}", [remove_exports], hosts(manager), always=True)
    run.stage("unpack files", [bind(unpack_archives, parts=parts), remove_work_folder, remove_access], keyless)


def _find_archives(parts: Mapping[str, str], host: str) -> dict[str, tuple[str, str]]:
    """Return the snapshot of each archive of a host, and the path for which restic prints that archive."""
    found = {}
    for kind in _ARCHIVES:
        if packed := parts.get(PACKED + kind + host):
            found[kind] = (packed, "/archive.tar")
        elif tree := parts.get(kind + host):  # the host had the password then
            found[kind] = (tree, "/")
    return found


def export_archives(task: Task, *, host: str, parts: Mapping[str, str]) -> None:
    """Write the archives of another host to files."""
    node = Node(task)
    for kind, (snapshot, path) in _find_archives(parts, host).items():
        _export(node, snapshot, path, _OUTGOING, _ARCHIVES[kind])


def _export(node: Node, snapshot: str, path: str, folder: str, file: str) -> None:
    repository, name = locate(snapshot)
    run_restic(node, _EXPORT, folder, file, name, path, repository=repository, description=f"write {folder}/{file}")


def remove_exports(task: Task) -> None:
    """Delete the archives of another host."""
    Node(task).change("rm", "-rf", "--", _OUTGOING, description="delete the archives", idempotent=True)


def fetch_archives(task: Task, *, manager: str, parts: Mapping[str, str]) -> None:
    """Copy the archives of this host from the manager of the store."""
    node = Node(task)
    for kind in _find_archives(parts, node.name):
        copy_from(node, manager, f"{_OUTGOING}/{_ARCHIVES[kind]}", f"{_INCOMING}/{_ARCHIVES[kind]}")


def unpack_archives(task: Task, *, parts: Mapping[str, str]) -> None:
    """Do what `restore_files` does on other hosts."""
    node = Node(task)
    found = _find_archives(parts, node.name)
    if SYSTEM in found:
        _unpack(node, SYSTEM, OLD_SYSTEM, description=f"unpack the old /etc to {OLD_SYSTEM}")
    if FILES in found:
        system.packages(task, present=service_files(node.inventory, task.host).packages, no_start=True)
        _unpack(node, FILES, "/", *IN_PLACE, description="restore the files of the services")


def _unpack(node: Node, kind: str, folder: str, *options: str, description: str) -> None:
    unpack = sh(_UNPACK, folder, "-f", f"{_INCOMING}/{_ARCHIVES[kind]}", *options)
    node.change(unpack, description=description, timeout=DAY_SECONDS, idempotent=True)


def set_archives_aside(run: Run, among: Selector, parts: Mapping[str, str]) -> None:
    """Give the hosts that were keyless in the backup, and are trusted now, their archives without unpacking them."""
    for host in (among - KEYLESS_HOSTS).resolve(run.inventory):
        if PACKED + SYSTEM + host in parts:
            run.stage(f"archives of {host}", [bind(keep_archives, parts=parts)], hosts(host))
            fact = f"{host} had fewer roles in the backup, so its files are not trusted, and it is built from the inventory."
            remedy = f"If you had changed any by hand, or instances had local disks there, take them from {OLD_SYSTEM}/*.tar."
            run.warn([f"{fact} {remedy}"])


def keep_archives(task: Task, *, parts: Mapping[str, str]) -> None:
    """Write the archives of this host to the folder for its old system."""
    node = Node(task)
    for kind, (snapshot, path) in _find_archives(parts, node.name).items():
        _export(node, snapshot, path, OLD_SYSTEM, _ARCHIVES[kind])
