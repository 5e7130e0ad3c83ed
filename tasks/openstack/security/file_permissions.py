"""The owners and modes of the files of services. Debian's packages leave some readable for all, and let services replace them."""

from collections.abc import Mapping
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, observe, read_script, sh, write_own_file
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.text import format_diff

DASHBOARD_SETTINGS = "/etc/openstack-dashboard/local_settings.py"
_INSTANCES = "/var/lib/nova/instances"  # local disks, and the logs of consoles
APT_HOOK = "/etc/apt/apt.conf.d/80nornir-stack-openstack"
_READ = read_script("read_permissions.sh")
_SET = 'chown -- "$2" "$1" && chmod -- "$3" "$1"'


@dataclass(frozen=True)
class Permissions:
    """`USER:GROUP` and the mode of a file or folder."""

    owner: str
    mode: int

    def __str__(self) -> str:
        return f"{self.owner} {self.mode:04o}"


def wanted_permissions() -> dict[str, Permissions]:
    """Return the owner and the widest mode of each path, as in the checks 01 and 02 of the OpenStack Security Guide."""
    wanted = {DASHBOARD_SETTINGS: Permissions("root:www-data", 0o640)}
    for service in SERVICES.values():
        folder, owner = f"/etc/{service.name}", f"{service.files_owner}:{service.name}"
        if service.private_files and service.name != "swift":  # Swift's tools write rings to its folder
            wanted[folder] = Permissions(owner, 0o750)
        wanted |= {f"{folder}/{name}": Permissions(owner, 0o640) for name in service.private_files}
    return wanted


def read_permissions(node: Node, wanted: Mapping[str, Permissions]) -> dict[str, Permissions]:
    """Read those of the paths that exist, if the host has their group."""
    words = [word for path, permissions in wanted.items() for word in (path, permissions.owner.partition(":")[2])]
    lines = observe(node, sh(_READ, *words, label="read owners and modes")).lines
    return {path: Permissions(owner, int(mode, 8)) for owner, mode, path in map(str.split, lines) if path in wanted}


def protect_files(task: Task) -> None:
    """Let only a service read its configuration, and only Nova and QEMU the files of instances."""
    node = Node(task)
    wanted = wanted_permissions()
    if task.host.has_parent_group("compute"):
        wanted[_INSTANCES] = Permissions("nova:libvirt-qemu", 0o750)
    existing = read_permissions(node, wanted)
    for path, present in existing.items():
        new = wanted[path]
        if present.owner != new.owner or present.mode & ~new.mode:
            script = sh(_SET, path, new.owner, f"{new.mode:04o}", label=f"set {path}: {new}")
            node.change(script, diff=format_diff(path, [str(present)], [str(new)]), idempotent=True)
    if existing:
        write_own_file(node, APT_HOOK, format_apt_hook({path: wanted[path] for path in existing}))


def format_apt_hook(wanted: Mapping[str, Permissions]) -> str:
    """Return a file that makes apt set these permissions again. Each update gives /etc/SERVICE back to its service.

    The commands follow no link, because the service could create one meanwhile. They never widen a mode, and never fail.
    """
    lines = ["// Written by nornir_stack (openstack.deploy). The packages of OpenStack reset these owners and modes."]
    for path, permissions in wanted.items():
        lines.append(f'DPkg::Post-Invoke:: "chown -fh {permissions.owner} {path} && chmod -fh g-w,o= {path} || true";')
    return "".join(f"{line}\n" for line in lines)
