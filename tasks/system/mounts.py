"""Services that need a mounted disk."""

from nornir.core.task import Task

from nornir_stack import Node, Result

# systemd.unit(5): RequiresMountsFor= starts the mount first, if systemd has a mount unit for the path. Without one (no line in
# fstab, a container) only the assertion helps. It fails the start. A Condition would skip the start and report success.
_DROP_IN = """\
# Written by nornir_stack: the data of {unit} are on a separate disk.
[Unit]
RequiresMountsFor={path}
AssertPathIsMountPoint={path}
"""


def require_mount(task: Task, *, unit: str, path: str) -> Result[None]:
    """Start a service only while a disk is mounted.

    Put the data of the service into a directory below the mount point. Then it never finds data on an unmounted disk.

    Args:
        unit: The service. It can be installed later.
        path: The mount point.
    """
    node = Node(task)
    name = unit if "." in unit else f"{unit}.service"
    path = path.rstrip("/") or "/"
    directory = f"/etc/systemd/system/{name}.d"
    node.make_directory(directory)
    if node.write_file(f"{directory}/50-nornir-stack-mount.conf", _DROP_IN.format(unit=name, path=path)):
        node.change("systemctl", "daemon-reload", idempotent=True)
    return node.result()
