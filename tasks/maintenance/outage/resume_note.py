"""The note of an outage on its machine, and the unit that continues the work if the command itself ends with the reboot."""

import getpass
import posixpath
import shlex
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, join_words
from nornir_stack.inventory import KEY_ADVICE, environment_secrets, logged_in_hosts, try_unattended_logins
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.maintenance.role_hooks import upkeep_of

NOTE_FILE = "/var/lib/nornir-stack/outage.json"
_FORMAT = StoredFormat("the note of an outage")
UNIT = "nornir-stack-resume.service"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"
# With Type=oneshot the boot would wait for this unit, which waits for the end of the boot. Scheduled jobs may have the lock.
_UNIT_TEXT = """\
[Unit]
Description=nornir-stack: start what maintenance.patch stopped for the reboot
Wants=network-online.target
After=network-online.target libvirtd.service

[Service]
Type=exec
User={user}
WorkingDirectory={folder}
ExecStart={command}
SuccessExitStatus=3

[Install]
WantedBy=multi-user.target
"""


@dataclass(frozen=True, kw_only=True)
class Outage:
    """What stops for the reboot of a machine. The machine stores this until all of it runs again.

    Attributes:
        hosts: The machine, and those of its running VMs that are hosts of the inventory.
        vms: All its running VMs, without the instances.
        compute_nodes: The compute nodes whose instances stop.
        instances: The running ones among these: ID to name.
        instance_hosts: Those of the instances that are hosts of the inventory.
        ceph_host: The host that sets Ceph's flag noout. Empty if Ceph continues, or if an operator has set the flag.
        failed_units: `HOST:UNIT` of the units that had failed before.
        boot_id: Of the machine, before its reboot.
        in_turn: The other machines keep the cloud working meanwhile.
        disabled_nodes: The compute nodes that were enabled, and get no instances until the end.
    """

    machine: str
    hosts: Sequence[str]
    vms: Sequence[str] = ()
    compute_nodes: Sequence[str] = ()
    instances: Mapping[str, str] = field(default_factory=dict)
    instance_hosts: Sequence[str] = ()
    ceph_host: str = ""
    failed_units: Sequence[str] = ()
    boot_id: str = ""
    in_turn: bool = False
    disabled_nodes: Sequence[str] = ()

    def __str__(self) -> str:
        parts = [f"all services of {self.machine}"]
        if self.vms:
            parts.append(f"VMs: {', '.join(self.vms)}")
        if self.instances:
            parts.append(f"instances: {', '.join(sorted(self.instances.values()))}")
        return "; ".join(parts)


def read_note(task: Task) -> Result[Outage | None]:
    """Show what is stopped for a reboot of this host, if anything.

    Raises:
        RefusedError: The file is damaged.
    """
    node = Node(task)
    text = node.read_file(NOTE_FILE)
    try:
        return node.result(Outage(**_FORMAT.parse_json(text, where=NOTE_FILE)) if text is not None else None)
    except ValueError, TypeError:
        raise RefusedError(f"{NOTE_FILE} is damaged. Delete it, run maintenance.startup, and start the instances.") from None


def write_note(task: Task, *, outage: Outage) -> None:
    """Store what is about to stop."""
    node = Node(task)
    node.make_directory(posixpath.dirname(NOTE_FILE))
    node.write_file(NOTE_FILE, _FORMAT.format_json(asdict(outage)))


def resume_at_boot(task: Task, *, outage: Outage) -> None:
    """Let this machine run maintenance.resume at its next boot: with this installation and inventory, as this user.

    Raises:
        RefusedError: No command line can open this inventory, read its secrets, or log in to its hosts.
    """
    node = Node(task)
    inventory = task.nornir.config.inventory.options.get("path")
    program = find_program()
    if not (inventory and program):
        raise RefusedError(
            f"{node.name} needs the command nornir-stack and the inventory's files to continue after its reboot."
            " Run maintenance.patch on the command line, or on another machine."
        )
    if references := [str(secret.reference) for secret in environment_secrets(task.nornir.inventory)]:
        raise RefusedError(
            f"{node.name} continues after its reboot without your environment, so it cannot read {join_words(references)}."
            " Use file:PATH or cmd:COMMAND for these secrets, or run maintenance.patch on another machine."
        )
    path, user = Path(inventory).absolute(), getpass.getuser()
    trial = try_unattended_logins(path, _list_needed_logins(task.nornir.inventory, outage), user=user, folder=Path.cwd())
    if trial.refused:
        raise RefusedError(
            f"{node.name} continues after its reboot without an SSH agent, and then {trial.describe_refusals()}"
            f" {KEY_ADVICE} Or run maintenance.patch on another machine."
        )
    words = [program, "run", "maintenance.resume", "--inventory", str(path), "--wait", "1800"]
    command = shlex.join(words).replace("$", "$$")
    text = _UNIT_TEXT.format(user=user, folder=Path.cwd(), command=command)
    node.write_file(UNIT_FILE, text.replace("%", "%%"))  # systemd.unit(5), specifiers
    node.change("systemctl", "enable", "--", UNIT, idempotent=True)


def _list_needed_logins(inventory: Inventory, outage: Outage) -> list[str]:
    """List the hosts that stop, and those of the cloud and the clusters. The way back does not need the others."""
    stopping = {*outage.hosts, *outage.instance_hosts}
    return [name for name in logged_in_hosts(inventory) if name in stopping or upkeep_of(inventory.hosts[name])]


def find_program() -> str:
    """Return the path of this installation's `nornir-stack`, or an empty string."""
    places = (Path(sys.argv[0]).absolute(), Path(sys.executable).with_name("nornir-stack"))
    return next((str(path) for path in places if path.name == "nornir-stack" and path.is_file()), "")


def delete_note(task: Task) -> None:
    """Delete the note and the unit. The unit is not stopped, because it may be what runs this task."""
    node = Node(task)
    if node.file_state(UNIT_FILE):
        node.change("systemctl", "reset-failed", "--", UNIT, exit_codes=None, idempotent=True)
        node.change("systemctl", "disable", "--", UNIT, idempotent=True)
        node.remove_file(UNIT_FILE)
    node.remove_file(NOTE_FILE)
