"""The services of a host that `maintenance.shutdown` stops, and those that it stopped."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.openstack.door import CLOUD_PROXY_UNIT, openstack_units
from nornir_stack.tasks.system.door import get_family, list_running

type Group = Literal["services", "web", "messages", "balancer"]
GROUPS: tuple[Group, ...] = ("services", "web", "messages", "balancer")
STATE_FILE = "/var/lib/nornir-stack/at-rest.json"
_FORMAT = StoredFormat("the list of stopped services")
# For Debian and Red Hat. Apache stops after the services, because it runs some of them.
_UNITS: Mapping[str, tuple[str, ...]] = {
    "web": ("apache2.service", "httpd.service"),
    "messages": ("rabbitmq-server.service", "memcached.service"),
    "balancer": ("keepalived.service", "haproxy.service", CLOUD_PROXY_UNIT),
}


@dataclass(frozen=True)
class ServiceState:
    """The services of a host, by group, each in the order in which they stop.

    Attributes:
        running: Services that run.
        stopped: Services that maintenance.shutdown stopped.
        is_member: True for a member of the database cluster, which has its own rules.
    """

    running: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    stopped: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    is_member: bool = False


def service_state(task: Task) -> Result[ServiceState]:
    """Read which services run, and which maintenance.shutdown stopped."""
    node = Node(task)
    return node.result(read_service_state(node))


def read_service_state(node: Node) -> ServiceState:
    """Read the state for other tasks, in two round trips."""
    known = list_units(get_family(node).name)
    active = set(list_running(node, [unit for group in known.values() for unit in group]))
    up = {group: tuple(unit for unit in those if unit in active) for group, those in known.items()}
    return ServiceState(up, parse_stopped_services(node.read_file(STATE_FILE)), node.host.has_parent_group("db"))


def list_units(kind: Literal["debian", "redhat"]) -> dict[str, tuple[str, ...]]:
    """List the units of each group, in the order in which they stop. OpenStack's services stop in reverse order."""
    others = {unit for group in _UNITS.values() for unit in group}
    services = tuple(unit for unit in reversed(openstack_units(kind)) if unit not in others)
    return {"services": services, **_UNITS}


def parse_stopped_services(text: str | None) -> dict[str, tuple[str, ...]]:
    """Parse the file with the stopped services.

    Raises:
        RefusedError: The file is damaged.
    """
    if text is None:
        return {}
    try:
        return {group: tuple(those) for group, those in _FORMAT.parse_json(text, where=STATE_FILE).items()}
    except ValueError, AttributeError, TypeError:
        raise RefusedError(f"{STATE_FILE} is damaged. Start the services of this host by hand, then delete the file.") from None


def merge_stopped_services(now: ServiceState, group: str) -> dict[str, list[str]]:
    """Add the running services of a group to the stopped ones. Services that an interrupted run stopped stay in the list."""
    before = now.stopped.get(group, ())
    return {
        **{key: list(value) for key, value in now.stopped.items()},
        group: list(dict.fromkeys((*before, *now.running[group]))),
    }


def format_stopped_services(note: Mapping[str, list[str]]) -> str:
    return _FORMAT.format_json(dict(sorted(note.items())))
