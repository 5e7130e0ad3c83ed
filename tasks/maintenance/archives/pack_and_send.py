"""The steps of `maintenance.backup`: pack an archive, send it to its storage host, verify, confirm and delete."""

from collections.abc import Sequence

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, Secret, read_script, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.maintenance.archives.encryption import encrypt
from nornir_stack.tasks.maintenance.archives.list_and_expire import CONTENT, storage_host_of, tar_paths
from nornir_stack.tasks.maintenance.role_hooks import upkeep_of
from nornir_stack.tasks.maintenance.settings import ARCHIVE_SECONDS, Archive
from nornir_stack.tasks.storage.door import (
    RECEIVE_UNIT,
    TRANSFER_PORT,
    run_transient_unit,
    socat_send,
    start_receiver,
    wait_received,
)

STATE = "/var/lib/nornir-stack/archive"
SEND_UNIT = "nornir-stack-archive"
INCOMING = ".coming"
_PACK = CONTENT + read_script("pack.sh")
STORE = read_script("store.sh")
_SEND = read_script("send_archive.sh")
_PLAIN = "plain.tar.gz"  # an archive that leaves the host gets its name only after it is encrypted


def pack_archive(task: Task, *, archive: str, settings: Archive) -> None:
    """Pack the archive of this host. Only root can read it. It is encrypted if another host stores it."""
    node = Node(task)
    is_leaving = storage_host_of(node.name, settings) != node.name
    packed = node.change(
        sh(_PACK, STATE, _PLAIN if is_leaving else archive, *tar_paths(settings), label=f"pack {archive}"),
        timeout=ARCHIVE_SECONDS,
        description=f"pack {', '.join(settings.paths)}",
        idempotent=True,
    )
    if is_leaving:
        digest = "" if node.dry_run else packed.text.partition(" ")[0]
        encrypt(node, STATE, plain=_PLAIN, digest=digest, archive=archive)


def install_socat(task: Task) -> None:
    """Install socat, which sends archives between hosts."""
    system.packages(task, present=("socat",))


def install_openssl(task: Task) -> None:
    """Install OpenSSL, which encrypts archives."""
    system.packages(task, present=("openssl",))


def open_port(task: Task, *, senders: Sequence[str]) -> None:
    """Open the port of a storage host for the `senders`, hosts of the inventory."""
    sources = [transfer_address(task.nornir.inventory, name) for name in senders]
    system.firewall(task, purpose="archives", ports=[f"{TRANSFER_PORT}/tcp"], sources=sources)


def prepare_receiver(task: Task, *, folder: str, tls_identity: Secret) -> None:
    """Start the receiver for one archive on the storage host."""
    node = Node(task)
    node.change(
        sh(
            'rm -rf -- "$1" "$1.received"; umask 077; mkdir -p -- "$1"',
            incoming_folder(folder),
            label="create the folder for an archive",
        )
    )
    address = transfer_address(task.nornir.inventory, node.name)
    start_receiver(node, incoming_folder(folder), "tar", address=address, identity=tls_identity)


def send_archive(task: Task, *, archive: str, storage_host: str, tls_identity: Secret) -> None:
    """Send the packed archive to its storage host, and delete it here."""
    node = Node(task)
    way = socat_send(transfer_address(task.nornir.inventory, storage_host))
    run_transient_unit(
        node,
        SEND_UNIT,
        _SEND,
        STATE,
        archive,
        *way,
        cleanup=f"rm -rf -- {STATE}",
        tls_identity=tls_identity,
        description=f"send {archive} to {storage_host}",
    )


def store_archive(task: Task, *, archive: str, folder: str, host: str, transferred: bool) -> Result[None]:
    """Verify an archive on its storage host, and only then give it its name.

    Args:
        transferred: The archive came from another host.

    Raises:
        RefusedError: The archive is missing after it was stored.
        CommandError: The archive is damaged.
    """
    node = Node(task)
    place = incoming_folder(folder) if transferred else STATE
    if transferred and not node.dry_run:
        try:
            wait_received(node, place)
        except CommandError:
            return node.skipped(f"{archive} did not arrive completely")
    node.change(
        sh(STORE, place, archive, f"{folder}/{host}", label=f"verify {archive}"),
        timeout=ARCHIVE_SECONDS,
        description=f"store {archive}",
        diff=f"+{folder}/{host}/{archive}\n",
    )
    if not node.dry_run and node.file_state(f"{folder}/{host}/{archive}") is None:
        raise RefusedError(f"{archive} is missing after it was stored.")
    return node.result()


def clean_up_receiver(task: Task, *, folder: str) -> None:
    """Stop the receiver on the storage host, and delete an unfinished archive."""
    node = Node(task)
    look = 'if systemctl is-active --quiet "$2.service" || [ -e "$1" ] || [ -e "$1.received" ]; then echo left; fi'
    words = (incoming_folder(folder), RECEIVE_UNIT)
    if node.gate.pending or node.read(sh(look, *words, label="find unfinished archives")).text:
        node.change(
            sh(
                'systemctl stop "$2.service" 2>/dev/null; rm -rf -- "$1" "$1.received"',
                *words,
                label="delete unfinished archives",
            ),
            idempotent=True,
        )


def confirm_archives(task: Task, *, paths: Sequence[str]) -> None:
    """Record that hosts still have the content of these archives, by the time of the files."""
    node = Node(task)
    shown = "".join(f"+{path.rpartition('/')[2]} is still current\n" for path in paths)
    node.change("touch", "--no-create", "--", *paths, description=f"confirm {len(paths)} archives", diff=shown, idempotent=True)


def delete_archives(task: Task, *, paths: Sequence[str], fresh: Sequence[str] = ()) -> None:
    """Delete archives that are too many.

    Args:
        fresh: The new archives of this run. If one did not arrive, all old archives of its host stay.
    """
    node = Node(task)
    if fresh and not node.dry_run:
        lost = node.read(sh('for f; do [ -e "$f" ] || echo "$f"; done', *fresh, label="find the new archives")).lines
        paths = [path for path in paths if path.rpartition("/")[0] not in {each.rpartition("/")[0] for each in lost}]
    if paths:
        shown = "".join(f"-{path}\n" for path in paths)
        node.change("rm", "-f", "--", *paths, description=f"delete {len(paths)} archives", diff=shown, idempotent=True)


def incoming_folder(folder: str) -> str:
    """Return the folder of an archive before its verification."""
    return f"{folder}/{INCOMING}"


def transfer_address(inventory: Inventory, name: str) -> str:
    """Return the address at which other hosts reach a host: that of a role, else the hostname."""
    host = inventory.hosts[name]
    addresses = [upkeep.address(inventory, name) for upkeep in upkeep_of(host).values() if upkeep.address]
    return next(iter(addresses), host.hostname or name)
