"""Services that need a mounted disk."""

from nornir.core.task import Task

from nornir_stack import Node, Result, parses_arguments
from nornir_stack.tasks.system.systemd.services import read_unit
from nornir_stack.tasks.system.systemd.unit_files import load_unit, write_drop_in

_UNIT_TYPES = (".service", ".socket", ".timer", ".path", ".mount", ".target")  # a name such as php8.4-fpm has a dot too
# systemd.unit(5): RequiresMountsFor= starts the mount first, if systemd has a mount unit for the path. Without one (no line in
# fstab, a container) only the assertion helps. It fails the start. A Condition would skip the start and report success.
_DROP_IN = """\
# Written by nornir_stack: the data of {unit} are on a separate disk.
[Unit]
RequiresMountsFor={path}
AssertPathIsMountPoint={path}
"""


@parses_arguments
def require_mount(task: Task, *, unit: str, path: str) -> Result[None]:
    """Start a service only while a disk is mounted.

    Put the data of the service into a directory below the mount point. Then it never finds data on an unmounted disk.

    Args:
        unit: The service. It can be installed later.
        path: The mount point.
    """
    node = Node(task)
    name = unit if unit.endswith(_UNIT_TYPES) else f"{unit}.service"
    path = path.rstrip("/") or "/"
    write_drop_in(node, name, _DROP_IN.format(unit=name, path=path), name="50-nornir-stack-mount")
    if not node.gate.pending:
        load_unit(node, read_unit(node, name), has_changed=False)
    return node.result()
