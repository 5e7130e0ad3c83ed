"""The note of an outage on its machine, and the unit that continues the work if the command itself ends with the reboot."""

import getpass
import posixpath
import shlex
import sys
from dataclasses import asdict
from pathlib import Path

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.maintenance.outage.plan import Outage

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


def write_note(task: Task, *, outage: Outage) -> Result[None]:
    """Store what is about to stop."""
    node = Node(task)
    node.make_directory(posixpath.dirname(NOTE_FILE))
    node.write_file(NOTE_FILE, _FORMAT.format_json(asdict(outage)))
    return node.result()


def resume_at_boot(task: Task) -> Result[None]:
    """Let this machine run maintenance.resume at its next boot: with this installation and inventory, as this user.

    Raises:
        RefusedError: No command line can open this inventory.
    """
    node = Node(task)
    inventory = task.nornir.config.inventory.options.get("path")
    program = find_program()
    if not (inventory and program):
        raise RefusedError(
            f"{node.name} needs the command nornir-stack and the inventory's files to continue after its reboot."
            " Run maintenance.patch on the command line, or on another machine."
        )
    words = [program, "run", "maintenance.resume", "--inventory", str(Path(inventory).absolute()), "--wait", "1800"]
    command = shlex.join(words).replace("$", "$$")
    text = _UNIT_TEXT.format(user=getpass.getuser(), folder=Path.cwd(), command=command)
    node.write_file(UNIT_FILE, text.replace("%", "%%"))  # systemd.unit(5), specifiers
    node.change("systemctl", "enable", "--", UNIT, idempotent=True)
    return node.result()


def find_program() -> str:
    """Return the path of this installation's `nornir-stack`, or an empty string."""
    places = (Path(sys.argv[0]).absolute(), Path(sys.executable).with_name("nornir-stack"))
    return next((str(path) for path in places if path.name == "nornir-stack" and path.is_file()), "")


def delete_note(task: Task) -> Result[None]:
    """Delete the note and the unit. The unit is not stopped, because it may be what runs this task."""
    node = Node(task)
    if node.file_state(UNIT_FILE):
        node.change("systemctl", "reset-failed", "--", UNIT, exit_codes=None, idempotent=True)
        node.change("systemctl", "disable", "--", UNIT, idempotent=True)
        node.remove_file(UNIT_FILE)
    node.remove_file(NOTE_FILE)
    return node.result()
