"""Install a package from a file."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, continues_dry_run, read_script, sh
from nornir_stack.tasks.system.facts import get_family
from nornir_stack.tasks.system.software.packages import DesiredPackages, change_packages

_DESCRIBE = read_script("describe_file.sh")
_SUFFIXES = {"apt": ".deb", "dnf": ".rpm"}


@continues_dry_run
def package_file(task: Task, *, path: str, no_start: bool = False) -> Result[Mapping[str, str]]:
    """Install a .deb or .rpm file that is on the host, unless the host has this version. Return the name and the version.

    Dependencies come from the repositories, and the rules of `system.packages` apply. The signature of the file is not checked.

    Args:
        path: The file on the host.
        no_start: As for `system.packages`.
    """
    if not path.startswith("/"):
        raise UsageError(f"path: {path!r} is not an absolute path on the host.")
    node = Node(task)
    suffix = _SUFFIXES[get_family(node).manager]
    if not path.endswith(suffix):
        raise RefusedError(f"{node.name}: this host installs only files whose names end with {suffix}.")
    describe = sh(_DESCRIBE, path, label=f"read the package {path}")
    words = ["missing"] if node.would_change(path) else node.read(describe).text.split()
    match words:
        case [name, version]:
            desired = DesiredPackages(present=(name,), versions={name: version}, files={name: path})
            return change_packages(node, desired, no_start=no_start)
        case ["missing"] if node.would_change(path) or node.gate.follows_unknown_change:
            node.gate.change(f"install {path}, if needed", lambda: None)
            return node.result({})
        case ["missing"]:
            raise RefusedError(f"{node.name}: {path} does not exist. Copy the file to the host first.")
    raise RefusedError(f"{node.name}: {path} is not a package, or it is damaged. Copy it to the host again.")
