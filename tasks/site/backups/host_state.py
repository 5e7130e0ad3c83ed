"""What a backup and a restore must know about a host."""

from __future__ import annotations

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, settings_of, sh
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.maintenance.health.checks.cloud_backup import LAST_BACKUP
from nornir_stack.tasks.openstack.cloud import CLOUD_DB
from nornir_stack.tasks.openstack.secret_record import RECORD
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from nornir_stack.text import parse_lists

RESTORE_MARKER = "/var/lib/nornir-stack/site-restore"
BEGUN, HAS_FILES, HAS_DATABASES = "begun", "files", "databases"
_READ = read_script("read_host.sh")


@dataclass(frozen=True, kw_only=True)
class HostState:
    """A host of the cloud.

    Attributes:
        is_deployed: It has a controller, a database, a compute node or Swift's rings.
        restore_label: The backup of a restore that has begun here and has not ended, or ''.
        restore_phase: How far that restore is: BEGUN, HAS_FILES or HAS_DATABASES.
        last_store: Where the last backup of this controller went, or ''.
        compute_id: The UUID under which Nova knows this compute node, or ''.
        running: The UUIDs of the running VMs and instances.
    """

    is_deployed: bool = False
    restore_label: str = ""
    restore_phase: str = ""
    last_store: str = ""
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
    signs = [RECORD, "/etc/swift/object.ring.gz"]
    if CLOUD_DB.matches(task.host):
        signs.append(f"{settings_of(task.host, Galera).datadir}/grastate.dat")
    output = node.read(sh(_READ, RESTORE_MARKER, LAST_BACKUP, COMPUTE_ID, *signs, label="read the state of the host"))
    values = parse_lists(output.stdout)
    label, _, phase = "".join(values["restore"]).partition(" ")
    state = HostState(
        is_deployed=bool(values["deployed"]),
        restore_label=label,
        restore_phase=phase,
        last_store="".join(values["backup"]).partition(" ")[2],
        compute_id="".join(values["compute"]),
        mounts=tuple(values["mount"]),
        running=tuple(values["running"]),
    )
    return node.result(state)


def mark_restore(task: Task, *, label: str, phase: str) -> Result[None]:
    """Note how far a restore is on this host, so that the next run continues it."""
    node = Node(task)
    node.make_directory(RESTORE_MARKER.rpartition("/")[0])
    node.write_file(RESTORE_MARKER, f"{label} {phase}\n", ignore_pending=True)
    return node.result()


def unmark_restore(task: Task) -> Result[None]:
    """Note that the restore has ended. From now on, no restore overwrites this host."""
    node = Node(task)
    node.remove_file(RESTORE_MARKER)
    return node.result()
