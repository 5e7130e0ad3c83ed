"""What a backup and a restore must know about a host."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, read_script, settings_of, sh, write_own_file
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.galera.door import Galera
from nornir_stack.tasks.keys.door import SECRET_RECORD
from nornir_stack.tasks.openstack.door import CLOUD_DB, COMPUTE_ID, RESTORE_MARKER
from nornir_stack.tasks.storage.door import LAST_BACKUP, parse_backup_record
from nornir_stack.tasks.vm.door import ASK_LIBVIRT
from nornir_stack.text import parse_lists

BEGUN, HAS_FILES, HAS_DATABASES = "begun", "files", "databases"
_MARKER_FORMAT = StoredFormat("the marker of a restore")
_READ = ASK_LIBVIRT + read_script("read_host.sh")


@dataclass(frozen=True, kw_only=True)
class HostState:
    """A host of the cloud.

    Attributes:
        is_deployed: It has a controller, a database, a compute node or Swift's rings.
        restore_label: The backup of a restore that has begun here and has not ended, or ''.
        restore_phase: How far that restore is: BEGUN, HAS_FILES or HAS_DATABASES.
        last_store: Where the last backup of this host went, or ''.
        last_label: The label of that backup, or ''.
        compute_id: The UUID under which Nova knows this compute node, or ''.
        running: The UUIDs of the running VMs and instances.
    """

    is_deployed: bool = False
    restore_label: str = ""
    restore_phase: str = ""
    last_store: str = ""
    last_label: str = ""
    compute_id: str = ""
    mounts: tuple[str, ...] = ()
    running: tuple[str, ...] = ()

    @property
    def has_survived(self) -> bool:
        """Whether the host has data that no restore has put there."""
        return self.is_deployed and not self.restore_label


def host_state(task: Task) -> Result[HostState]:
    """Read what a host has of a cloud."""
    node = Node(task)
    signs = [SECRET_RECORD, "/etc/swift/object.ring.gz"]
    if CLOUD_DB.matches(task.host):
        signs.append(f"{settings_of(task.host, Galera).datadir}/grastate.dat")
    output = node.read(sh(_READ, RESTORE_MARKER, LAST_BACKUP, COMPUTE_ID, *signs, label="read the state of the host"))
    values = parse_lists(output.stdout)
    label, phase = parse_restore_marker("\n".join(values["restore"]))
    last_backup = parse_backup_record("\n".join(values["backup"]))
    state = HostState(
        is_deployed=bool(values["deployed"]),
        restore_label=label,
        restore_phase=phase,
        last_store=last_backup.store,
        last_label=last_backup.label,
        compute_id="".join(values["compute"]),
        mounts=tuple(values["mount"]),
        running=tuple(values["running"]),
    )
    return node.result(state)


def parse_restore_marker(text: str) -> tuple[str, str]:
    """Return the label and the phase of a restore. Both are empty without a marker.

    Raises:
        RefusedError: The marker is damaged.
    """
    label, _, phase = _MARKER_FORMAT.parse_text(text, where=RESTORE_MARKER).strip().partition(" ")
    if text and phase not in {BEGUN, HAS_FILES, HAS_DATABASES}:
        raise RefusedError(f"{RESTORE_MARKER} is damaged, so the state of the restore is unknown. Install this host again.")
    return label, phase


def mark_restore(task: Task, *, label: str, phase: str) -> None:
    """Note how far a restore is on this host, so that the next run continues it."""
    node = Node(task)
    node.make_directory(RESTORE_MARKER.rpartition("/")[0])
    write_own_file(node, RESTORE_MARKER, _MARKER_FORMAT.format_text(f"{label} {phase}\n"))


def unmark_restore(task: Task) -> None:
    """Note that the restore has ended. From now on, no restore overwrites this host."""
    Node(task).remove_file(RESTORE_MARKER)
