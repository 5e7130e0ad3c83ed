"""Directories that a host exports by NFS."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, settings_of, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.storage.settings import Export, Storage
from nornir_stack.tasks.system.door import get_family

_FILE = "/etc/exports.d/nornir-stack.exports"
_EXPORTED = "/var/lib/nfs/etab"  # written by exportfs


def nfs_exports(task: Task) -> Result[tuple[str, ...]]:
    """Export the declared directories (`storage: nfs_exports`) by NFS. Return their paths.

    Exports in /etc/exports stay.

    Raises:
        RefusedError: A directory does not exist, or the host cannot resolve the name of a client. exportfs(8) would leave out
            the client and report success.
    """
    node = Node(task)
    declared = settings_of(task.host, Storage).nfs_exports
    if not declared and node.file_state(_FILE) is None:
        return node.result(())
    for path in declared:
        found = node.file_state(path)
        if found is None or found.kind != "directory":
            raise RefusedError(f"{node.name}: {path} is not a directory. Mount or create it before the export.")
    for client in sorted({client for export in declared.values() for client in export.clients if _is_host_name(client)}):
        if not node.read("getent", "ahosts", client, exit_codes=(0, 2)).ok:
            raise RefusedError(
                f"{node.name} cannot resolve {client}, a client in storage.nfs_exports. Add the name to system.extra_hosts or to the "
                "DNS, or use its address."
            )
    family = get_family(node)
    system.packages(task, present=family.packages_of("nfs-server"))
    node.make_directory(_FILE.rpartition("/")[0])
    changed = write_own_file(node, _FILE, render_exports(declared))
    node.run_task(system.service, unit=family.unit("nfs-server"), state="started", enabled=True)
    if changed or node.read("test", _FILE, "-nt", _EXPORTED, exit_codes=(0, 1)).ok:  # an earlier run ended before exportfs
        node.change("exportfs", "-ra", idempotent=True)
    return node.result(tuple(declared))


def _is_host_name(client: str) -> bool:
    """Tell a host name from an address, a network, a netgroup and a pattern."""
    return not set(client) & set("@*?:/") and bool(client.strip("0123456789."))


def render_exports(declared: Mapping[str, Export]) -> str:
    """Render a file of exports(5)."""
    lines = ["# Written by nornir_stack."]
    for path, export in declared.items():
        lines.append(" ".join([path, *(f"{client}({export.options})" for client in export.clients)]))
    return "\n".join(lines) + "\n"
