"""Read what a rolling change needs to know about members and load balancers."""

from dataclasses import dataclass, replace

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import RUNNING_BACKUPS, get_member_settings
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.setup.lost_clients import lost_clients, read_server_use
from nornir_stack.tasks.galera.setup.package_upgrade import read_upgrade
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, HaproxyState, backend_status
from nornir_stack.text import parse_lists

# Configuration files, and folders with `*.cnf` in them: my.cnf(5), on Red Hat and on Debian.
_CONFIG = ("/etc/my.cnf", "/etc/my.cnf.d", "/etc/mysql")
_PROBE = RUNNING_BACKUPS + read_script("read_restart_facts.sh")


@dataclass(frozen=True)
class MemberMaintenance:
    """A member, and the reasons to restart it or to leave it alone. Times are seconds since 1970.

    Attributes:
        started: Start of the server's process, or of the last one if the server is stopped.
        configured: Modification time of `newest_config`, the newest configuration file.
        replaced: Whether the server's binary changed since its start.
        drained: Whether the drain flag is set.
        backups: Backups that run on the host. A restart would interrupt them.
        pending: Package changes of an upgrade: `-name old` and `+name new`.
        held_back: Packages with a newer version that are held at their present one.
        lost_clients: Clients that a restart would lock out, with the reasons.
    """

    member: Member
    started: int = 0
    configured: int = 0
    newest_config: str = ""
    replaced: bool = False
    drained: bool = False
    backups: tuple[str, ...] = ()
    pending: tuple[str, ...] = ()
    held_back: tuple[str, ...] = ()
    lost_clients: tuple[str, ...] = ()


@dataclass(frozen=True)
class RollingTarget:
    """A host in a rolling change: a member, a load balancer, or both."""

    maintenance: MemberMaintenance | None = None
    haproxy: HaproxyState | None = None


def observe_target(task: Task, *, upgrade: bool = False) -> Result[RollingTarget]:
    """Read the state of a member or a load balancer.

    Args:
        upgrade: Also look for newer packages.
    """
    node = Node(task)
    member = observe_maintenance(task, upgrade=upgrade).value if node.name in DB.resolve(task.nornir.inventory) else None
    balancer = backend_status(task).value if node.name in LOADBALANCER.resolve(task.nornir.inventory) else None
    return node.result(RollingTarget(member, balancer))


def observe_maintenance(task: Task, *, upgrade: bool = False) -> Result[MemberMaintenance]:
    """Read the state of a member, the age of its server and configuration, and running backups."""
    node = Node(task)
    _, product = get_member_settings(node)
    text = node.read(sh(_PROBE, product.unit, DRAIN_FLAG, *_CONFIG, label="read the age of the server")).stdout
    member = inspect_member(task).value
    found = parse_maintenance(text, member)
    if member.in_service:  # options also change if somebody used SET GLOBAL
        found = replace(found, lost_clients=tuple(lost_clients(read_server_use(node), member.options)))
    if upgrade:
        newer = read_upgrade(node)
        found = replace(found, pending=newer.changes, held_back=newer.held)
    return node.result(found)


def parse_maintenance(text: str, member: Member) -> MemberMaintenance:
    """Parse the output of read_restart_facts.sh."""
    values = parse_lists(text)
    files = [(int(written), path) for written, _, path in (entry.partition(" ") for entry in values["config"])]
    configured, newest_config = max(files, default=(0, ""))
    return MemberMaintenance(
        member,
        started=int("".join(values["started"]) or 0),
        configured=configured,
        newest_config=newest_config,
        replaced="replaced" in values,
        drained="drained" in values,
        backups=tuple(values["backup"]),
    )
