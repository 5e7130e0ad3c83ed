"""What a domain tells `maintenance` about the hosts of its roles.

A domain fills in one `Upkeep`, and gets a line in `tasks/maintenance/role_hooks.py`. It is imported only if a host has one of its roles.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Check, Cluster, Run, Stage


@dataclass(frozen=True, kw_only=True)
class RoleState:
    """What a role of a host means for its patch.

    Attributes:
        takes_turns: Other hosts serve meanwhile. So the stages of `Upkeep.leave` and `rejoin` surround the upgrade.
        has_no_substitute: Something stops with this host, so its reboot is an outage.
        vital_services: Patterns of the services whose restart users notice, each with what these lose meanwhile.
        is_last: The other hosts of the role are patched before this one.
        unfinished: How an interrupted run has left the host out of service, such as `still drained`.
        blocker: Why no host may be patched, with the way forward.
        cause: With `accept=HOST:CAUSE`, the operator has the host patched as if it did not have this role.
    """

    takes_turns: bool = False
    has_no_substitute: bool = False
    vital_services: Mapping[str, str] = field(default_factory=dict)
    is_last: bool = False
    unfinished: str = ""
    blocker: str = ""
    cause: str = ""


@dataclass(frozen=True, kw_only=True)
class Upkeep:
    """The needs of a domain's roles. A `str` among the arguments is the name of a host.

    Attributes:
        logs: Shell patterns of logs, for the default rotation of all hosts.
        certificates: Shell patterns of the certificates on a host, for the health check.
        address: The address to which other hosts send their archives, if that is not the hostname.
        cluster_units: Units that an operator must not start by hand, because the order of the hosts matters.
        advise: The advice of a health check, from the hosts on which such a unit is down, and the silent ones.
        read: Reads the state of a host. It gets the pending packages, each with its version.
        find_unfinished: Asks other hosts, except the silent ones, for what `RoleState.unfinished` cannot know.
        order_blockers: Why the hosts cannot take their turns, from their states, the order of the run, and `accept`.
        clusters: Their guards surround the patch of each of their members.
        redundancy: The check that any host waits for before a patch that may reboot it. It gets the hosts that answer.
        before_reboot: Stages before an upgrade that may end with a reboot.
        leave: Stages that move the clients away from a host, and stop its service.
        upgrade: Adds to the stages that upgrade a host which has left.
        rejoin: Stages that give clients to the host again.
    """

    logs: Sequence[str] = ()
    certificates: Callable[[Host], Sequence[str]] = lambda _: ()
    address: Callable[[Inventory, str], str] | None = None
    cluster_units: Collection[str] = ()
    advise: Callable[[Sequence[str], Sequence[str]], list[str]] = lambda *_: []

    read: Callable[[Task, Sequence[str]], RoleState]
    find_unfinished: Callable[[Run, Collection[str]], Mapping[str, str]] = lambda *_: {}
    order_blockers: Callable[[Mapping[str, Any], Sequence[str], Sequence[str]], list[str]] = lambda *_: []
    clusters: Callable[[Inventory], Sequence[Cluster]] = lambda _: ()
    redundancy: Callable[[Inventory, str, Collection[str]], Check[Any] | None] = lambda *_: None
    before_reboot: Callable[[str], list[Stage]] = lambda _: []
    leave: Callable[[str], list[Stage]] = lambda _: []
    upgrade: Callable[[str, list[Stage]], list[Stage]] = lambda _, stages: stages
    rejoin: Callable[[str], list[Stage]] = lambda _: []


class Finding(NamedTuple):
    """A row in the table of `maintenance.audit`. `subject` is a word or two, and `text` is a sentence."""

    severity: Literal["severe", "warning"]
    host: str
    subject: str
    text: str


def unchecked_hosts(missing: Mapping[str, str]) -> list[Finding]:
    """Return a finding for each host that gave no answer."""
    return [Finding("severe", host, "host", f"Not checked: {why}") for host, why in missing.items()]
