"""Create Swift's rings, which tell on which device an object is. All storage nodes have the same rings.

Each host creates the rings from the inventory, so nothing is copied. With the same devices, order and seed, Swift always creates the
same file (`RingData.save`: "the same ring data creates the same bytes on disk"). A check compares the files afterwards.
Rings that have grown depend on their history, so those are copied.
"""

import base64
import json
import struct
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    Check,
    Node,
    RefusedError,
    Result,
    Run,
    Secret,
    Survey,
    UsageError,
    bind,
    chain,
    hosts,
    observe,
    read_script,
    settings_of,
    sh,
)
from nornir_stack.tasks.openstack.settings import SWIFT_REPLICAS, SwiftSettings
from nornir_stack.tasks.openstack.topology import STORAGE, address_of, get_topology
from nornir_stack.text import url_host

SERVERS = {"account": 6202, "container": 6201, "object": 6200}
_POWER = "10"  # 1024 partitions, enough for some ten disks
_SAFE_COPIES = 3  # Swift acknowledges an object when a majority of its copies is written
_ASKED_PER_REPLICA = 2  # devices that the proxy asks for an object (proxy-server.conf, `request_node_count`)
_MAGIC = struct.Struct("!4sHI")  # swift/common/ring/ring.py, RingData.serialize_v1: R1NG, version, length of the JSON
_READ_RINGS = read_script("read_rings.sh")
_CREATE_RING = read_script("create_ring.sh")
_GROW_RING = read_script("grow_ring.sh")
_INSTALL_RINGS = read_script("install_rings.sh")
_FILES = tuple(f"{kind}.{suffix}" for suffix in ("builder", "ring.gz") for kind in SERVERS)


@dataclass(frozen=True)
class Ring:
    """A ring's file with its checksum and its devices, such as `10.0.0.5:6200/d1`."""

    checksum: str
    devices: frozenset[str]


@dataclass(frozen=True)
class RingState:
    """The rings of a host by server, and a checksum of Swift's secret hash values (empty without swift.conf)."""

    rings: Mapping[str, Ring]
    hash_checksum: str = ""


@dataclass(frozen=True)
class SwiftLayout:
    """The declared devices.

    Attributes:
        devices: Zone, address and name of each device, in declared order. Each host is a zone.
        replicas: Copies of each object.
        nodes: Hosts with devices. Other storage nodes have volumes only.
    """

    devices: tuple[tuple[int, str, str], ...]
    replicas: int
    nodes: tuple[str, ...]

    @property
    def is_searched_fully(self) -> bool:
        """Whether the proxy asks all devices for an object, and so finds one that the replicators have not moved yet."""
        return len(self.devices) <= _ASKED_PER_REPLICA * self.replicas

    @property
    def survives_a_host(self) -> bool:
        """Whether each acknowledged object is on at least two hosts."""
        return min(self.replicas, len(self.nodes)) >= _SAFE_COPIES

    def ring_devices(self, kind: str) -> frozenset[str]:
        return frozenset(f"{address}:{SERVERS[kind]}/{name}" for _, address, name in self.devices)

    def is_in(self, state: RingState) -> bool:
        """Tell whether a host has all rings, each with all these devices."""
        return all(kind in state.rings and self.ring_devices(kind) <= state.rings[kind].devices for kind in SERVERS)

    def builder_arguments(self, kind: str) -> tuple[str, ...]:
        """Return the arguments of `swift-ring-builder add`: each device and its weight."""
        hosts = [(zone, url_host(address), name) for zone, address, name in self.devices]
        return tuple(word for zone, host, name in hosts for word in (f"r1z{zone}-{host}:{SERVERS[kind]}/{name}", "100"))


def get_layout(inventory: Inventory) -> SwiftLayout:
    """Return the declared devices of all storage nodes.

    Raises:
        UsageError: The hosts declare different numbers of replicas.
    """
    names = STORAGE.resolve(inventory)
    declared = {name: settings_of(inventory.hosts[name], SwiftSettings) for name in names}
    devices = tuple(
        (zone, address_of(inventory.hosts[name]), device)
        for zone, name in enumerate(names, 1)
        for device in declared[name].devices
    )
    nodes = tuple(name for name in names if declared[name].devices)
    wishes = {declared[name].replicas for name in nodes}
    if len(wishes) > 1:
        listed = ", ".join(f"{name}: {declared[name].replicas or 'not set'}" for name in nodes)
        raise UsageError(f"swift.replicas must be the same on all storage nodes. Found: {listed}")
    return SwiftLayout(devices, next(iter(wishes), None) or min(SWIFT_REPLICAS, len(devices)), nodes)


def ring_status(task: Task) -> Result[RingState]:
    """Read this host's rings."""
    node = Node(task)
    return node.result(parse_rings(node.read(sh(_READ_RINGS, label="read Swift's rings")).stdout))


def parse_rings(declared: str) -> RingState:
    """Parse the output of read_rings.sh.

    Raises:
        RefusedError: The file format of a ring is unknown.
    """
    have: dict[str, Ring] = {}
    words = ""
    for line in declared.splitlines():
        kind, check, *rest = line.split()
        if kind == "hash-values":
            words = check
        else:
            have[kind] = Ring(check, _devices(kind, base64.b64decode("".join(rest))))
    return RingState(have, words)


def _devices(kind: str, head: bytes) -> frozenset[str]:
    magic, version, length = _MAGIC.unpack_from(head.ljust(_MAGIC.size, b"\0"))
    if (magic, version) != (b"R1NG", 1):
        raise RefusedError(f"{kind}.ring.gz does not have version 1 of Swift's ring format")
    found: list[Any] = json.loads(head[_MAGIC.size : _MAGIC.size + length])["devs"]
    return frozenset(f"{one['ip']}:{one['port']}/{one['device']}" for one in found if one)


def make_rings(task: Task, *, known: Mapping[str, str] | None = None) -> None:
    """Create the missing rings of this host.

    Args:
        task: Nornir's task.
        known: Server to the checksum of its ring on other hosts. A different ring is not installed.
    """
    node = Node(task)
    wanted = get_layout(task.nornir.inventory)
    have = parse_rings(observe(node, sh(_READ_RINGS, label="read Swift's rings")).stdout).rings
    for kind in SERVERS:
        if kind not in have:
            same = (known or {}).get(kind, "")
            ring = sh(
                _CREATE_RING,
                kind,
                str(wanted.replicas),
                _POWER,
                same,
                *wanted.builder_arguments(kind),
                label=f"the ring of {kind}",
            )
            devices = " ".join(sorted(wanted.ring_devices(kind)))
            node.change(ring, diff=f"+ring {kind}: {devices}, {wanted.replicas} replicas\n")


@chain("rings", hosts=STORAGE)
def create_rings(run: Run, *, layout: SwiftLayout) -> None:
    """Create the missing rings. Refuse if existing rings differ from those that the inventory would create."""
    nodes = hosts(*layout.nodes)
    states = run.read(ring_status, nodes, name="rings")
    source = growth_source(states, layout)
    if source and get_topology(run.inventory).is_redundant:
        _copy_rings(run, states, source)
        return
    run.refuse(ring_mismatches(states))
    run.refuse(foreign_ring_blockers(states, layout))
    incomplete = [host for host, state in states.items() if SERVERS.keys() - state.rings.keys()]
    if not incomplete:
        return
    checksums: dict[str, str] = {}
    for state in states.values():
        checksums |= {kind: ring.checksum for kind, ring in state.rings.items()}
    are_equal = Check(ring_status, ring_mismatches, nodes)
    run.stage("create", [bind(make_rings, known=checksums)], hosts(*incomplete), after=are_equal)


@chain("more copies", hosts=STORAGE)
def grow_rings(run: Run, *, layout: SwiftLayout) -> None:
    """Add the declared devices to the rings, after their servers have started. Swift's replicators then copy the objects."""
    run.warn(handoff_warnings(layout))
    nodes = hosts(*layout.nodes)
    states = run.read(ring_status, nodes, name="rings", allow_missing=True)
    source = growth_source(states, layout)
    if not source:
        return
    run.stage("add devices", [add_devices], hosts(source))
    _copy_rings(run, run.read(ring_status, nodes, name="new rings", allow_missing=True), source)


def handoff_warnings(layout: SwiftLayout) -> list[str]:
    """Warn if no device can stand in for those of a dead host.

    The server of each copy of an object updates one copy of the container's list. Without a handoff device one of these updates is
    lost, even for a list on a host that runs (swift/proxy/controllers/obj.py, `_backend_requests`).
    """
    zones = Counter(zone for zone, _, _ in layout.devices)
    if len(zones) == 1 or len(layout.devices) - max(zones.values()) >= layout.replicas:
        return []
    remedy = "Give each storage node a second device, such as 'swift: {devices: [d1, d2]}'. Two folders on one disk are enough."
    return [f"Swift does not have a handoff device, so the lists of containers would lag while a machine is down. {remedy}"]


def growth_source(states: Survey[RingState], layout: SwiftLayout) -> str:
    """Return the host whose rings all others need while Swift gets more devices, or '' if it does not.

    Rings grow only if the proxy asks all devices. Otherwise an object that moves would be missing meanwhile.
    """
    complete = {host: state for host, state in states.items() if state.rings.keys() == SERVERS.keys()}
    if states.missing or not complete or not layout.is_searched_fully:
        return ""
    if len({state.hash_checksum for state in states.values() if state.rings}) > 1:
        return ""
    source = max(complete, key=lambda host: sum(len(ring.devices) for ring in complete[host].rings.values()))
    is_growing = len(complete) < len(states)
    for state in states.values():
        for kind, ring in state.rings.items():
            newest, declared = complete[source].rings[kind], layout.ring_devices(kind)
            if not (newest.devices <= declared and (ring == newest or ring.devices < newest.devices)):
                return ""
            is_growing |= ring.devices < declared
    return source if is_growing else ""


def _copy_rings(run: Run, states: Survey[RingState], source: str) -> None:
    others = [host for host, state in states.items() if state.rings != states[source].rings]
    if not others:
        return
    archives = run.read(read_ring_files, hosts(source), name="files").require_all()
    are_equal = Check(ring_status, ring_mismatches, hosts(*states))
    run.stage("copy", [bind(install_ring_files, archive=archives[source])], hosts(*others), after=are_equal)


def add_devices(task: Task) -> None:
    """Add the declared devices to this host's rings."""
    node, layout = Node(task), get_layout(task.nornir.inventory)
    for kind, ring in ring_status(task).value.rings.items():
        new = [device for device in layout.devices if f"{device[1]}:{SERVERS[kind]}/{device[2]}" not in ring.devices]
        if new:
            devices = replace(layout, devices=tuple(new)).builder_arguments(kind)
            description = f"keep {layout.replicas} copies in the ring of {kind}"
            node.change(sh(_GROW_RING, kind, str(layout.replicas), *devices), description=description)


def read_ring_files(task: Task) -> Result[Secret]:
    """Read the rings and their builders, as an archive in Base64. It is a secret only to keep it out of reports."""
    node = Node(task)
    pack = sh('cd /etc/swift && tar -c -- "$@" | base64', *_FILES, label="read the rings", secret_output=True)
    return node.result(Secret(literal=node.read(pack).stdout))


def install_ring_files(task: Task, *, archive: Secret) -> None:
    """Install the rings of another host. Swift's daemons read them without a restart."""
    Node(task).change(sh(_INSTALL_RINGS, *_FILES, stdin=archive), description="copy the rings", idempotent=True)


def foreign_ring_blockers(states: Mapping[str, RingState], layout: SwiftLayout) -> list[str]:
    """Name the rings that another host lacks, and that it cannot create from the inventory."""
    blockers = []
    for host, state in states.items():
        for kind, ring in state.rings.items():
            others = ", ".join(other for other in states if kind not in states[other].rings)
            declared = layout.ring_devices(kind)
            if others and ring.devices != declared:
                blockers.append(
                    f"The ring of {kind} on {host} has the devices {', '.join(sorted(ring.devices))}, but the inventory declares"
                    f" {', '.join(sorted(declared))}. {others} has no such ring. Change the ring with"
                    f" swift-ring-builder on {host}, and copy its builders and rings to {others}."
                )
    return blockers


def ring_mismatches(seen: Survey[RingState]) -> list[str]:
    """Return problems if rings or Swift's secret hash values differ between hosts."""
    problems = seen.missing_problems()
    for kind in SERVERS:
        sums = {host: one.rings[kind].checksum for host, one in seen.items() if kind in one.rings}
        if len(set(sums.values())) > 1:
            listed = ", ".join(f"{host} {check[:8]}" for host, check in sums.items())
            problems.append(f"The rings of {kind} differ ({listed}). Copy the right rings and builders to the other hosts.")
    words = {host: one.hash_checksum for host, one in seen.items() if one.hash_checksum and one.rings}
    if len(set(words.values())) > 1:
        problems.append(
            f"swift_hash_path_suffix or swift_hash_path_prefix differs between {', '.join(words)}. Set the same values."
        )
    return problems
