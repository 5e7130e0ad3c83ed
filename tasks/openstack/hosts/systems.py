"""The system on which this library installs OpenStack: Debian 13, which has OpenStack 2025.1 (Epoxy).

Commands that repair or maintain a cloud do not use these checks, because they also support older releases.
"""

from collections.abc import Mapping

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Selector, join_words, settings_of
from nornir_stack.tasks.openstack.settings import CinderSettings, SwiftSettings
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE
from nornir_stack.tasks.system.door import read_facts

SYSTEM, SUITE = ("debian", "13"), "trixie"


def _stores_for_cloud(host: Host) -> bool:
    """Tell whether a host gets Swift or Cinder. Another storage host only keeps backups, and may have any system."""
    if not STORAGE.matches(host):
        return False
    return bool(settings_of(host, SwiftSettings).devices or settings_of(host, CinderSettings).volume_group)


# The hosts that get packages of OpenStack.
OPENSTACK_HOSTS = CONTROLLER | NETWORK | COMPUTE | Selector("storage of the cloud", _stores_for_cloud)


def read_system(task: Task) -> Result[tuple[str, str]]:
    """Show the distribution of a host and its release, such as `debian` and `13`."""
    node = Node(task)
    facts = read_facts(node)
    return node.result((facts.os, facts.version))


def require_systems(run: Run, selection: Selector) -> None:
    """Refuse if a host that answers does not have Debian 13."""
    run.refuse(system_blockers(run.read(read_system, selection, name="systems", allow_missing=True)))


def require_debian_13(node: Node) -> None:
    """Raise RefusedError if the host does not have Debian 13. Tasks that install a service call this first."""
    facts = read_facts(node)
    if blockers := system_blockers({node.name: (facts.os, facts.version)}):
        raise RefusedError(blockers[0])


def system_blockers(systems: Mapping[str, tuple[str, str]]) -> list[str]:
    """Name the hosts that do not have Debian 13, and so do not have the right packages."""
    wrong = [f"{host} has {' '.join(system)}" for host, system in systems.items() if system != SYSTEM]
    if not wrong:
        return []
    blocker = (
        f"{join_words(wrong)}. This library installs OpenStack only on Debian 13. Build a new cloud on hosts with Debian 13."
        " Do not upgrade the hosts of an older cloud: the commands for repair and maintenance still support it."
    )
    return [blocker]
