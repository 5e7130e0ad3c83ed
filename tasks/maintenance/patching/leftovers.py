"""What updates leave to the operator: services that still run old code, and configuration files that were not installed."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, sh
from nornir_stack.tasks.maintenance.health.checks.stale_services import STALE_SERVICES

_FIND_FILES = r"find /etc -xdev \( -name '*.dpkg-dist' -o -name '*.ucf-dist' -o -name '*.rpmnew' \) 2>/dev/null | sort"


@dataclass(frozen=True)
class Leftovers:
    """The services that need a restart, and the new versions of configuration files that an operator has changed."""

    services: tuple[str, ...] = ()
    files: tuple[str, ...] = ()


def read_leftovers(task: Task) -> Result[Leftovers]:
    """Show the services that run a replaced program or library, and the configuration files that were left aside."""
    node = Node(task)
    services = tuple(node.read(sh(STALE_SERVICES.script, label="look for old libraries")).lines)
    files = tuple(node.read(sh(_FIND_FILES, label="look for new configuration files")).lines)
    return node.result(Leftovers(services, files))


def describe_leftovers(host: str, leftovers: Leftovers) -> list[str]:
    """Say what the operator should do."""
    warnings = []
    if leftovers.services:
        warnings.append(f"{host}: these services run old code until they restart: {', '.join(leftovers.services)}.")
    if leftovers.files:
        warnings.append(
            f"{host}: compare your configuration with these new versions, then delete them: {', '.join(leftovers.files)}."
        )
    return warnings
