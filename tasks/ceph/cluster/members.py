"""The monitors and OSDs that the cluster knows, and whether it can do without some of them."""

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.ceph.users.clients import CEPH_COMMAND
from nornir_stack.text import short_name

_FRESH_STATISTICS = read_script("fresh_statistics.sh")
_STATISTICS_SECONDS = 120.0
_KIB = 1024


@dataclass(frozen=True, kw_only=True)
class KnownOsd:
    """An OSD in the map of the cluster.

    Attributes:
        host: Its host in the CRUSH map, or ''.
        weight: Its share of the data. 0 makes Ceph move them away.
        used: Bytes.
    """

    host: str
    is_up: bool
    weight: float
    used: int


@dataclass(frozen=True)
class Group:
    """A placement group: its state, such as `active+clean`, and the OSDs that serve it."""

    state: str
    osds: tuple[int, ...]


@dataclass(frozen=True, kw_only=True)
class Members:
    """The members of the cluster.

    Attributes:
        monitors: For each monitor, whether it is in the quorum.
        crush_hosts: See `read_crush_hosts`.
        unfound: The number of objects whose newest version is on no running OSD.
    """

    monitors: Mapping[str, bool]
    crush_hosts: Mapping[str, str]
    osds: Mapping[int, KnownOsd]
    groups: tuple[Group, ...]
    unfound: int

    def crush_names(self, host: str) -> set[str]:
        """Return the names under which the CRUSH map may have a host or its predecessor, but no other host."""
        others = {name for other, name in self.crush_hosts.items() if other != host}
        return {short_name(host), self.crush_hosts.get(host, host)} - others


def wait_for_statistics(node: Node) -> None:
    """Wait until the states of the placement groups are at least as new as this call."""
    node.read(sh(_FRESH_STATISTICS, label="wait for the reports of the OSDs"), timeout=_STATISTICS_SECONDS)


def cluster_members(task: Task) -> Result[Members]:
    """Show the monitors, the OSDs and the placement groups."""
    node = Node(task)
    wait_for_statistics(node)

    def ask(*words: str) -> Any:
        return json.loads(node.read(*CEPH_COMMAND, "--format=json", *words).stdout)

    quorum = ask("quorum_status")
    monitors = {monitor["name"]: monitor["name"] in quorum["quorum_names"] for monitor in quorum["monmap"]["mons"]}
    groups = [Group(group["state"], tuple(group["acting"])) for group in ask("pg", "dump", "pgs_brief").get("pg_stats", ())]
    unfound = ask("status")["pgmap"].get("unfound_objects", 0)
    osds = parse_osds(ask("osd", "df", "tree"))
    return node.result(
        Members(monitors=monitors, crush_hosts=read_crush_hosts(node), osds=osds, groups=tuple(groups), unfound=unfound)
    )


def read_crush_hosts(node: Node) -> dict[str, str]:
    """Map the inventory name of each host with a monitor, even a lost one, to its name in the CRUSH map.

    An OSD takes the name that its host has itself, up to the first dot (src/crush/CrushLocation.cc).
    """
    monitors = json.loads(node.read(*CEPH_COMMAND, "--format=json", "mon", "metadata").stdout)
    return {monitor["name"]: short_name(monitor["hostname"]) for monitor in monitors if "hostname" in monitor}


def parse_osds(tree: Mapping[str, Any]) -> dict[int, KnownOsd]:
    """Parse the JSON of `ceph osd df tree`."""
    host_of: dict[int, str] = {}
    for bucket in tree["nodes"]:
        if bucket["type"] == "host":
            host_of |= dict.fromkeys(bucket["children"], bucket["name"])
    osds = {}
    for osd in (*tree["nodes"], *tree["stray"]):
        if osd["type"] == "osd":
            host, is_up = host_of.get(osd["id"], ""), osd["status"] == "up"
            osds[osd["id"]] = KnownOsd(host=host, is_up=is_up, weight=osd["crush_weight"], used=osd["kb_used"] * _KIB)
    return osds


def loss_blockers(members: Members, lost: Collection[int]) -> list[str]:
    """Say why the other OSDs may not have all data. A group that is active without these OSDs has each acknowledged write."""
    names = ", ".join(f"osd.{number}" for number in sorted(lost))
    if any(members.osds[number].is_up for number in lost):
        return [f"Ceph still uses {names}, so that host is not lost. Turn it off, and run this command again."]
    in_danger = [group for group in members.groups if not _is_safe_without(group, lost)]
    if lost and (in_danger or members.unfound or not members.groups):
        problem = f"Some data may exist only on {names}, so this command gives up nothing."
        return [f"{problem} Start all other OSDs. If the only copy is lost, rebuild the cloud with site.restore."]
    return []


def _is_safe_without(group: Group, lost: Collection[int]) -> bool:
    states = group.state.split("+")
    return "active" in states and "stale" not in states and not set(group.osds) & set(lost)
