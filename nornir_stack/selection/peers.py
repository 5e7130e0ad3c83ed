"""Find the hosts that must not be interrupted together.

The members of a cluster, a pair of load balancers or a team's own three proxies replace each other. So hosts that share a group are
peers, unless the data of that group have `take_turns: false`. The hosts of a `Cluster` are peers too.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from nornir.core.inventory import Group, Host, Inventory

from nornir_stack.errors import RefusedError
from nornir_stack.selection.selectors import Selector
from nornir_stack.text import join_words

# The VMs of a hypervisor can have any role. So a hypervisor is the peer of every host.
HYPERVISOR = "hypervisor"
# These cannot opt out, because their guards allow only one host at a time.
ALWAYS_PEERS = frozenset({"db", "loadbalancer", "controller", "compute", "network", "storage", "router", HYPERVISOR})
# These say where a host runs, not what it does.
_PLACES = frozenset({"vm", "instance"})


@dataclass(frozen=True)
class GuardedCluster:
    """The hosts of a `Cluster`. `guard` takes the hosts of a turn and `is_first`, and returns the check before that turn."""

    hosts: Selector
    guard: Callable[..., Any]


# By name, so that a notebook can run the cell with a cluster again.
_clusters: dict[str, GuardedCluster] = {}


def guard_cluster(name: str, cluster: GuardedCluster | None) -> None:
    """Guard a cluster in all later runs of this process. None ends that."""
    if cluster:
        _clusters[name] = cluster
    else:
        _clusters.pop(name, None)


def clusters_of(host: Host) -> dict[str, GuardedCluster]:
    """Return the guarded clusters of a host by their names."""
    return {name: cluster for name, cluster in _clusters.copy().items() if cluster.hosts.matches(host)}


def peer_groups(host: Host) -> set[str]:
    """Return the clusters and groups of a host whose members replace each other, including the groups of its groups."""
    return {group.name for group in host.extended_groups() if _makes_peers(group)} | clusters_of(host).keys()


def _makes_peers(group: Group) -> bool:
    if group.name in ALWAYS_PEERS:
        return True
    take_turns = group.data.get("take_turns")  # `group.get` would inherit the answer of a parent
    return group.name not in _PLACES if take_turns is None else bool(take_turns)


def _are_peers(groups: set[str], others: set[str]) -> bool:
    return bool(groups & others) or HYPERVISOR in groups | others


def separate_peers(batch: Sequence[str], inventory: Inventory) -> list[tuple[str, ...]]:
    """Divide a batch into smaller ones without peers. The order of the hosts stays."""
    parts: list[tuple[list[str], set[str]]] = []
    for name in batch:
        groups = peer_groups(inventory.hosts[name])
        for names, taken in parts:
            if not _are_peers(groups, taken):
                names.append(name)
                taken.update(groups)
                break
        else:
            parts.append(([name], groups))
    return [tuple(names) for names, _ in parts]


def explain_turns(batch: Sequence[str], inventory: Inventory) -> list[str]:
    """Name each group that makes some of these hosts wait for each other."""
    members: dict[str, list[str]] = {}
    for name in batch:
        for group in peer_groups(inventory.hosts[name]):
            members.setdefault(group, []).append(name)
    reasons = []
    for group, names in sorted(members.items()):
        if group == HYPERVISOR and len(batch) > 1:
            reasons.append("Each host of the group 'hypervisor' has its turn alone, because its VMs can have any role.")
        elif len(names) > 1:
            kind = "group" if group in inventory.groups else "cluster"
            reasons.append(f"{join_words(names)} take turns because they are in the {kind} '{group}'.")
    return reasons


def require_no_peers(host: Host, inventory: Inventory) -> None:
    """Raise RefusedError if a host needs a turn. Only the library's runner can give it."""
    groups = peer_groups(host)
    peers = [name for name, other in inventory.hosts.items() if name != host.name and _are_peers(groups, peer_groups(other))]
    if peers:
        raise RefusedError(
            f"{host.name}: this task interrupts the host, so it must take turns with {join_words(peers)}. Nornir's own runners cannot"
            " do that. Use nornir_stack.open(), or give InitNornir runner={'plugin': 'stack'}."
        )
