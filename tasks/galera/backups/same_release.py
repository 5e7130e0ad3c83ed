"""Only the release of MariaDB that made a backup can verify and restore it (MariaDB manual, "mariadb-backup and older versions")."""

import re
from collections.abc import Iterable, Sequence

from nornir_stack import Node, RefusedError, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.repository import repository_label
from nornir_stack.tasks.system.door import upgrade_packages

_RELEASE = re.compile(r"\d+\.\d+")
_READ_RELEASE = sh("mariadb-backup --version 2>&1 | sed -n 's/.* server //p'", label="read the release of mariadb-backup")
_SERVERS = ("mariadb-server", "MariaDB-server")


def release_of(version: str | None) -> str:
    """Return the release of a version, or ''.

    >>> release_of("10.11.19-MariaDB-log")
    '10.11'
    """
    match = _RELEASE.match(version or "")
    return match[0] if match else ""


def can_restore(backup: Backup, members: Iterable[Member]) -> bool:
    """Tell whether one of these members has the release of a backup. An empty host may get any release."""
    releases = {release_of(member.version) for member in members} - {""}
    return not releases or release_of(backup.server) in {"", *releases}


def require_release(backup: Backup, host: str, member: Member) -> None:
    """Raise RefusedError if a member has another release than a backup."""
    if not can_restore(backup, [member]):
        raise RefusedError(
            f"{backup.label} is from MariaDB {release_of(backup.server)}, but {host} has {release_of(member.version)}. Restore it to"
            " hosts with its release. For a backup of the present release, run galera.backup."
        )


def install_release(node: Node, tool: Sequence[str], release: str) -> None:
    """Let the backup tool of a storage host follow an upgrade of the members. It gets their repository, if they declare one.

    Raises:
        RefusedError: The host cannot get this release, or runs a server that would be upgraded too.
    """
    installed = release_of(node.read(_READ_RELEASE).text)
    if installed in {"", release}:
        return
    inventory = node.task.nornir.inventory
    galera = settings_of(inventory.hosts[DB.resolve(inventory)[0]], Galera)
    if galera.release and galera.release.version == release and galera.release.repository:
        source = galera.release.repository
        system.repository(
            node.task,
            label=repository_label(galera),
            uri=source.uri,
            key=source.key,
            suite=source.suite,
            components=source.components,
            preferred=True,
        )
    remedy = f"Install mariadb-backup {release} on {node.name}, or use another storage host"
    server = system.service_status(node.task, unit="mariadb.service").value
    in_use = _SERVERS if server.running or server.enabled else ()
    upgrade_packages(node, tool, protected=dict.fromkeys(in_use, f"{remedy}."))
    if not node.dry_run and release_of(node.read(_READ_RELEASE).text) != release:
        raise RefusedError(f"{node.name}: mariadb-backup {installed} cannot verify a backup of MariaDB {release}. {remedy}")
