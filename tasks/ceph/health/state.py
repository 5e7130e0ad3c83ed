"""Read the state of the cluster on one of its hosts."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh

READ_STATE = read_script("read_state.sh")
OWNER = "nornir-stack"  # in the metadata of the pools that this library has created
IS_FULL = frozenset({"OSD_FULL", "POOL_FULL"})
_READ_SECONDS = 120.0


@dataclass(frozen=True)
class Pool:
    """A pool. `is_ours` also holds for the manager's pool."""

    copies: int
    is_ours: bool


@dataclass(frozen=True, kw_only=True)
class CephState:
    """The cluster, as one host sees it. Sizes are in bytes, and count every copy.

    Attributes:
        health: Such as `HEALTH_OK`. Empty if the monitors do not answer, and then only `own_osds` is known.
        checks: Ceph's name of each problem, such as `OSD_FULL`, with its message.
        errors: The names of those problems that Ceph calls errors.
        own_osds: The state of each OSD of this host, from the OSD itself. Only `active` serves clients. The monitors need 15
            minutes to notice that the only OSD is gone.
        limits: The shares of an OSD at which Ceph warns, stops moving data, and stops all writes.
        fullest: The used share of the fullest OSD.
        is_clean: All data have all their copies.
        is_paused: An operator has stopped reads or writes.
        is_laggy: A placement group holds requests back, because its lease for reads has expired.
    """

    COLUMNS: ClassVar = ("health", "own_osds")

    health: str = ""
    checks: Mapping[str, str] = field(default_factory=dict)
    errors: tuple[str, ...] = ()
    own_osds: Mapping[int, str] = field(default_factory=dict)
    pools: Mapping[str, Pool] = field(default_factory=dict)
    limits: tuple[float, float, float] = (0.0, 0.0, 0.0)
    fullest: float = 0.0
    used: int = 0
    total: int = 0
    is_clean: bool = False
    is_paused: bool = False
    is_laggy: bool = False

    @property
    def full_ratio(self) -> float:
        return self.limits[2]

    @property
    def copies(self) -> int:
        """The copies of the least protected pool, or 0 without a pool."""
        return min((pool.copies for pool in self.pools.values()), default=0)

    @property
    def is_full(self) -> bool:
        """Whether Ceph has stopped all writes."""
        return bool(IS_FULL.intersection(self.checks))

    @property
    def serves_clients(self) -> bool:
        """Whether the cluster takes writes, and all OSDs of this host work."""
        return bool(self.health) and not (self.is_full or self.is_paused) and set(self.own_osds.values()) <= {"active"}


def cluster_state(task: Task) -> Result[CephState]:
    """Show the health and the space of Ceph, and the state of this host's OSDs."""
    node = Node(task)
    return node.result(read_state(node))


def read_state(node: Node) -> CephState:
    """Read the state for other tasks."""
    return parse_state(node.read(sh(READ_STATE, label="read the state of Ceph"), timeout=_READ_SECONDS).stdout)


def parse_state(text: str) -> CephState:
    """Parse the output of read_state.sh: lines of a name and its JSON. A command that gave no answer has only its name."""
    answers: dict[str, Any] = {}
    for line in text.splitlines():
        name, _, answer = line.partition(" ")
        answers[name] = json.loads(answer) if answer.strip() else {}
    own_osds = {}
    for name, answer in answers.items():
        if name.startswith("osd."):
            own_osds[int(name.removeprefix("osd."))] = answer.get("state", "stopped")
    if not (answers.get("status") and answers.get("map")):
        return CephState(own_osds=own_osds)

    health, space, osd_map = answers["status"]["health"], answers["status"]["pgmap"], answers["map"]
    shares = [osd["utilization"] / 100 for osd in answers.get("usage", {}).get("nodes", ())]
    return CephState(
        health=health["status"],
        checks=_current_checks(health["checks"], osd_map["pools"]),
        errors=tuple(name for name, check in health["checks"].items() if check["severity"] == "HEALTH_ERR"),
        own_osds=own_osds,
        pools={pool["pool_name"]: Pool(pool["size"], _is_ours(pool)) for pool in osd_map["pools"]},
        limits=(round(osd_map["nearfull_ratio"], 2), round(osd_map["backfillfull_ratio"], 2), round(osd_map["full_ratio"], 2)),
        fullest=max(shares, default=0.0),
        used=space["bytes_used"],
        total=space["bytes_total"],
        is_clean=_is_clean(answers.get("groups", {}), osd_map["pools"]),
        is_paused="pause" in osd_map.get("flags", ""),  # pauserd or pausewr
        is_laggy=any("laggy" in group["state"] for group in answers.get("groups", {}).get("pg_stats", ())),
    )


def _current_checks(checks: Mapping[str, Any], pools: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    """Return the message of each check. A new pool gets its application in a second step, which the checks see seconds later."""
    messages = {name: check["summary"]["message"] for name, check in checks.items() if not check.get("muted")}
    # The manager creates its own pool at any moment after the start of the OSDs.
    if all(pool["application_metadata"] or pool["pool_name"] == ".mgr" for pool in pools):
        messages.pop("POOL_APP_NOT_ENABLED", None)
    return messages


def _is_clean(groups: Mapping[str, Any], pools: Sequence[Mapping[str, Any]]) -> bool:
    """Count the copies of each placement group. For some seconds after a pool got more copies, its groups still say `clean`."""
    if not groups:
        return False
    copies = {str(pool["pool"]): pool["size"] for pool in pools}
    return all(
        group["state"].startswith("active+clean") and len(group["acting"]) >= copies.get(group["pgid"].partition(".")[0], 0)
        for group in groups.get("pg_stats", ())
    )


def _is_ours(pool: Mapping[str, Any]) -> bool:
    applications = pool["application_metadata"]
    return "mgr" in applications or applications.get("rbd", {}).get("owner") == OWNER
