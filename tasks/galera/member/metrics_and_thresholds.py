"""Measure a member over a short time, and compare the metrics with thresholds."""

import re
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from nornir.core.task import Task

from nornir_stack import (
    DatabaseError,
    Duration,
    MySqlClient,
    Node,
    Result,
    Size,
    Survey,
    format_size,
    parses_arguments,
    read_script,
    sh,
)
from nornir_stack.tasks.galera.backups.take_backup import UNIT as BACKUP_UNIT
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member.disk_space import stale_sst_message
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member
from nornir_stack.tasks.galera.member.probe import PROCESSES
from nornir_stack.tasks.galera.planning.health import as_synced, deployment_problems, describe_state
from nornir_stack.tasks.galera.planning.member import DONOR, Member
from nornir_stack.tasks.galera.planning.stalls import stalled_members, stop_risks
from nornir_stack.tasks.galera.setup.harmful_options import find_harmful
from nornir_stack.text import format_duration, join_words, parse_pairs

_NANOSECONDS = 1e9
_MAINTENANCE_SECONDS = 8 * 3600  # A member may be drained for a working day. After that it was probably forgotten.
_SCRIPT = PROCESSES + read_script("metrics.sh")
_GCACHE_SIZE = re.compile(r"\bgcache\.size = (\w+)")
_COUNTERS = (
    "SHOW GLOBAL STATUS WHERE Variable_name IN ('wsrep_flow_control_paused_ns', 'wsrep_local_cert_failures',"
    " 'wsrep_replicated', 'wsrep_replicated_bytes', 'wsrep_received_bytes', 'wsrep_local_recv_queue',"
    " 'wsrep_local_send_queue', 'wsrep_flow_control_sent', 'wsrep_flow_control_requested', 'Uptime', 'Threads_connected')"
)
_BUSIEST_USER = "SELECT USER AS user FROM information_schema.PROCESSLIST GROUP BY USER ORDER BY COUNT(*) DESC LIMIT 1"
_OPTIONS = "SHOW GLOBAL VARIABLES LIKE 'wsrep_provider_options'"


@dataclass(frozen=True)
class Counters:
    """What the server counted in `window` seconds."""

    window: float
    flow_control: float = 0.0
    """The share of the time in which flow control paused replication, 0 to 1."""
    certification_failures: int = 0
    replicated: int = 0
    """Replicated write sets."""
    receive_queue: int = 0
    """Write sets that wait to be applied now."""
    send_queue: int = 0
    """Write sets that wait to be sent now."""
    uptime: int = 0
    """Seconds since the start of the server."""
    connections: int = 0
    """Open connections of clients."""
    written: int = 0
    """Bytes of all write sets since the start of the server: its own, and those of other members."""
    gcache_size: int = 0
    """Bytes of write sets that the server keeps for an IST. 0: unknown."""
    sends_flow_control: bool = False
    """Whether this member has asked the others to pause."""
    busiest_user: str = "an unknown user"
    """The user with the most connections. It is read only while all are in use."""


@dataclass(frozen=True)
class MemberMetrics:
    """The metrics of a member. Sizes are in bytes, on the file system of the data directory."""

    COLUMNS: ClassVar = ("state", "free_disk", "clock_offset", "transition_seconds")

    member: Member
    disk_size: int
    disk_free: int
    clock_offset: float
    """Seconds by which the host's clock is ahead of this machine's, as exact as half a round trip."""
    counters: Counters | None = None
    """None: no server answered."""
    transition_seconds: int = 0
    """How long the member has been starting, joining, a donor, or in a backup. 0: it is not, or the host does not show it."""
    drained_seconds: int | None = None
    """How long the drain flag has been set. Load balancers then send no clients. None: it is not set."""
    free_inodes: float = 1.0
    """The share of the inodes that are free, 0 to 1. Some file systems do not have a limit."""

    @property
    def is_crowded(self) -> bool:
        """Whether the server refuses new clients, because all connections are in use."""
        if self.counters is None:
            return self.member.is_crowded
        return 0 < self.member.max_connections <= self.counters.connections

    @property
    def state(self) -> str:
        return self.member.state

    @property
    def free_disk(self) -> str:
        return format_size(self.disk_free)


@dataclass(frozen=True)
class Thresholds:
    """The limits above which a metric is a problem. `galera.status` describes them."""

    flow_control: float
    receive_queue: int
    certification_failures: int
    disk_free: float
    clock_difference: float
    transition_seconds: float = 1800.0


@parses_arguments
def metrics(task: Task, *, window: Duration = 2.0) -> Result[MemberMetrics]:
    """Measure a member: replication, queues, disk and clock.

    Args:
        window: Count for this many seconds. The server's own counters begin at its start.
    """
    node = Node(task)
    galera, product = get_member_settings(node)
    member = inspect_member(task).value
    before = time.time()
    script = sh(_SCRIPT, galera.datadir, product.unit, DRAIN_FLAG, BACKUP_UNIT, label="read disk and clock")
    found = parse_pairs(node.read(script).stdout)
    offset = float(found["clock"]) - (before + time.time()) / 2
    block, inodes = int(found["block_size"]), int(found.get("inodes", 0))
    # Ages are whole seconds. Add one, because 0 means that there is no transfer.
    transfer_age = max(int(found[key]) + 1 if key in found else 0 for key in ("sst_age", "backup_age"))
    return node.result(
        MemberMetrics(
            member=member,
            disk_size=int(found["blocks"]) * block,
            disk_free=int(found["available"]) * block,
            clock_offset=round(offset, 3),
            counters=_read_counters(node, window, member.max_connections) if member.wsrep else None,
            transition_seconds=seconds_in_transition(member, int(found["unit_age"]), transfer_age),
            drained_seconds=int(found["drained"]) if "drained" in found else None,
            free_inodes=int(found["free_inodes"]) / inodes if inodes else 1.0,
        )
    )


def seconds_in_transition(member: Member, unit_age: int, transfer_age: int) -> int:
    """Return how long a member has been starting, joining, a donor, or in a backup.

    A running server that joins again or catches up may have been healthy since its start. Then only the age of an SST or a backup
    counts.
    """
    wsrep = member.wsrep
    if member.starting and member.unit == "activating":
        return max(unit_age, transfer_age)
    return transfer_age if member.starting or (wsrep is not None and wsrep.state == DONOR) else 0


def _read_counters(node: Node, window: float, max_connections: int) -> Counters | None:
    sql = MySqlClient(node)
    try:
        first, begun = sql.pairs(_COUNTERS), time.monotonic()
        sql.read("SELECT SLEEP(%s)", window)
        found = count_between(first, sql.pairs(_COUNTERS), time.monotonic() - begun)
        if 0 < max_connections <= found.connections:
            found = replace(found, busiest_user=sql.read(_BUSIEST_USER)[0]["user"])
        return replace(found, gcache_size=parse_gcache_size(sql.pairs(_OPTIONS).get("wsrep_provider_options", "")))
    except DatabaseError:
        member = read_member(node)
        if member.in_service and not member.client_blockers:
            raise
        return None  # the server has stopped in between, or refuses queries


def parse_gcache_size(provider_options: str) -> int:
    """Return `gcache.size` in bytes from the value of wsrep_provider_options. 0: it is not there."""
    found = _GCACHE_SIZE.search(provider_options)
    return int(Size.parse(int(found[1]) if found[1].isdigit() else found[1])) if found else 0


def count_between(first: Mapping[str, str], last: Mapping[str, str], window: float) -> Counters:
    """Compare two reads of the server's counters that are `window` seconds apart."""

    def difference(name: str) -> int:
        return max(int(last.get(name, 0)) - int(first.get(name, 0)), 0)

    return Counters(
        window=round(window, 2),
        flow_control=round(min(difference("wsrep_flow_control_paused_ns") / _NANOSECONDS / window, 1.0), 3),
        certification_failures=difference("wsrep_local_cert_failures"),
        replicated=difference("wsrep_replicated"),
        receive_queue=int(last.get("wsrep_local_recv_queue", 0)),
        send_queue=int(last.get("wsrep_local_send_queue", 0)),
        uptime=int(last.get("Uptime", 0)),
        connections=int(last.get("Threads_connected", 0)),
        written=int(last.get("wsrep_replicated_bytes", 0)) + int(last.get("wsrep_received_bytes", 0)),
        sends_flow_control=difference("wsrep_flow_control_sent") > 0 or last.get("wsrep_flow_control_requested") == "true",
    )


def format_metrics(one: MemberMetrics) -> str:
    """Return a member's metrics as one line."""
    wsrep, counters = one.member.wsrep, one.counters
    parts = [wsrep.comment if wsrep else "no answer"]
    if counters:
        parts += [f"receive queue {counters.receive_queue}", f"flow control {counters.flow_control:.0%}"]
    if one.disk_size:
        parts.append(f"disk {one.disk_free / one.disk_size:.0%} free")
    if one.drained_seconds is not None:
        parts.append("drained")
    return ", ".join([*parts, f"clock {one.clock_offset:+.3f} s"])


def metric_problems(seen: Survey[MemberMetrics], *, thresholds: Thresholds, lost: Sequence[str] = ()) -> list[str]:
    """List everything that an operator must look at now.

    Hosts that the inventory skips are under maintenance. A donor, or a member in a backup, is as good as a Synced one until the limit.
    """
    ignored = frozenset(lost) | seen.skipped
    judged = {name: as_synced(one.member) if is_busy_donor(one, thresholds) else one.member for name, one in seen.items()}
    members = Survey(judged, seen.missing, seen.hosts, ignored, seen.connect_reasons)
    problems = stop_risks(members)
    if not stalled_members(members):
        problems += _flow_control_problems(seen, thresholds)
    problems += deployment_problems(members, lost=tuple(ignored))
    for name, one in seen.items():
        problems += _member_problems(name, one, thresholds)
    offsets = {name: one.clock_offset for name, one in seen.items()}
    if offsets and max(offsets.values()) - min(offsets.values()) > thresholds.clock_difference:
        ahead, behind = max(offsets, key=offsets.__getitem__), min(offsets, key=offsets.__getitem__)
        problems.append(f"The clock of {ahead} is {offsets[ahead] - offsets[behind]:.1f} s ahead of {behind}.")
    return problems


def _flow_control_problems(seen: Survey[MemberMetrics], thresholds: Thresholds) -> list[str]:
    """Name the slow members. A pause stops all members, so its length does not tell which one is slow."""
    counters = {name: one.counters for name, one in seen.items() if one.counters}
    paused = max((counted.flow_control for counted in counters.values()), default=0)
    if paused <= thresholds.flow_control:
        return []
    effect = f"flow control paused replication for {paused:.0%} of the time"
    slow = [name for name, counted in counters.items() if counted.sends_flow_control]
    if len(slow) == 1:
        return [f"{slow[0]} is too slow: {effect}. Reduce its load, or run galera.evict member={slow[0]}."]
    return [f"Clients write faster than {join_words(slow) or 'the members'} can apply: {effect}."]


def is_busy_donor(one: MemberMetrics, thresholds: Thresholds) -> bool:
    """Return whether a member in service sends an SST or is in a backup, and for no longer than the limit.

    A member that a killed backup left desynced is not busy.
    """
    wsrep = one.member.wsrep
    is_donor = one.member.in_service and wsrep is not None and wsrep.state == DONOR
    return is_donor and 0 < one.transition_seconds <= thresholds.transition_seconds


def _member_problems(name: str, one: MemberMetrics, thresholds: Thresholds) -> list[str]:
    problems = []
    if one.transition_seconds > thresholds.transition_seconds:
        duration = format_duration(one.transition_seconds, roughly=True)
        advice = "Check its backup" if one.member.desynced else "Check that the joiner's data still grow"
        problems.append(f"{describe_state(name, one.member)}, for {duration} now. {advice}.")
    if one.drained_seconds is not None and one.drained_seconds > _MAINTENANCE_SECONDS:
        duration = format_duration(one.drained_seconds, roughly=True)
        problems.append(
            f"{name} has been drained for {duration} ({DRAIN_FLAG}), so load balancers send no clients."
            " Run galera.rolling_restart to return it to service."
        )
    problems += [f"{name}: in the server's option files, {harm}" for harm in find_harmful(one.member.options)]
    if stale := stale_sst_message(name, one.member):
        problems.append(f"{stale}, left from an interrupted SST. Run galera.recover.")
    if one.disk_size and one.disk_free / one.disk_size < thresholds.disk_free:
        problems.append(f"{name}: only {one.disk_free / one.disk_size:.0%} of the data disk is free.")
    if one.free_inodes < thresholds.disk_free:
        problems.append(f"{name}: only {one.free_inodes:.0%} of the data disk's inodes are free. Delete small files there.")
    if one.counters is None:
        return problems
    if one.is_crowded:
        problems.append(
            f"{name}: all {one.member.max_connections} connections are in use (max_connections), most of them by"
            f" {one.counters.busiest_user}. New clients are refused. Restart that client, or raise galera.max_connections."
        )
    is_donor = one.member.wsrep is not None and one.member.wsrep.state == DONOR
    if one.counters.receive_queue > thresholds.receive_queue and not is_donor:
        problems.append(f"{name}: {one.counters.receive_queue} write sets wait to be applied (wsrep_local_recv_queue).")
    if one.counters.certification_failures > thresholds.certification_failures:
        problems.append(
            f"{name}: {one.counters.certification_failures} transactions failed certification in {one.counters.window:g} s"
            " (wsrep_local_cert_failures). Clients write the same rows on several members."
        )
    return problems
