"""Exclude packages from automatic updates, and services from automatic restarts."""

import re
from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, UsageError, has_file, parses_arguments
from nornir_stack.remote_files.ini import get_value
from nornir_stack.tasks.system.facts import get_family

CLUSTER_PACKAGES = ("mariadb", "MariaDB", "galera", "percona", "mysql")
CLUSTER_UNITS = ("mariadb", "mysql")
UNATTENDED_UPGRADES_FILE = "/etc/apt/apt.conf.d/52nornir-stack-unattended"
NEEDRESTART_FILE = "/etc/needrestart/conf.d/90-nornir-stack.conf"
DNF_AUTOMATIC_FILE = "/etc/dnf/automatic.conf"


@parses_arguments
def exclude_from_updates(
    task: Task, *, packages: Sequence[str] = CLUSTER_PACKAGES, units: Sequence[str] = CLUSTER_UNITS
) -> Result[tuple[str, ...]]:
    """Exclude packages from automatic updates. Return the changed configuration files.

    The default protects a database cluster. The task configures unattended-upgrades (also before its installation) and
    needrestart on Debian, and dnf-automatic on Red Hat if it is installed. Other excludes in its file stay.

    Args:
        packages: The beginnings of package names.
        units: Services that needrestart must not restart. On Ubuntu it restarts all programs that use an upgraded library.
    """
    for word in (*packages, *units):
        if not re.fullmatch(r"[A-Za-z0-9@._+-]+", word):
            raise UsageError(f"{word!r} is not the name of a package or a service")
    node = Node(task)
    if get_family(node).manager == "apt":
        files = [UNATTENDED_UPGRADES_FILE]
        node.write_file(UNATTENDED_UPGRADES_FILE, unattended_upgrades_blacklist(packages))
        if has_file(node, NEEDRESTART_FILE.rpartition("/")[0]):
            node.write_file(NEEDRESTART_FILE, needrestart_rules(units))
            files.append(NEEDRESTART_FILE)
        return node.result(tuple(files))
    current = node.read_file(DNF_AUTOMATIC_FILE)
    if current is None:
        return node.result(())
    excluded = get_value(current, "base", "exclude")
    node.edit_ini(DNF_AUTOMATIC_FILE, "base", {"exclude": dnf_excludes(excluded, packages)})
    return node.result((DNF_AUTOMATIC_FILE,))


def dnf_excludes(current: str, packages: Sequence[str]) -> str:
    """Add packages to the excludes of dnf, dnf.conf(5)."""
    return " ".join(dict.fromkeys((*current.replace(",", " ").split(), *(f"{name}*" for name in packages))))


def unattended_upgrades_blacklist(packages: Sequence[str]) -> str:
    """Render the blacklist. unattended-upgrades matches each entry as a regular expression at the beginning of a name."""
    names = "".join(f'    "{re.escape(name)}";\n' for name in packages)
    return f"// Written by nornir_stack.\nUnattended-Upgrade::Package-Blacklist {{\n{names}}};\n".replace("\\-", "-")


def needrestart_rules(units: Sequence[str]) -> str:
    """Render the configuration of needrestart, which is Perl. There `@name` is a variable, also in a regular expression."""
    patterns = [re.escape(unit).replace("@", "\\@") for unit in units]
    rules = "".join(f"$nrconf{{override_rc}}{{qr(^{pattern}(@.*)?\\.service$)}} = 0;\n" for pattern in patterns)
    return f"# Written by nornir_stack.\n{rules}"
