"""Swift's rings on several hosts: when they are created, and what is refused."""

from __future__ import annotations

import base64
import hashlib
import json
import struct
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.swift import rings as swift_rings
from nornir_stack.tasks.openstack.swift.rings import (
    SERVERS,
    Ring,
    RingState,
    SwiftLayout,
    foreign_ring_blockers,
    get_layout,
    parse_rings,
    ring_mismatches,
)
from nornir_stack.tasks.openstack.swift.storage import rsync_modules
from tests.unit.openstack.test_topology import inventory

if TYPE_CHECKING:
    from pathlib import Path

TWO = {"storage": ["st1", "st2"]}
WANTED = SwiftLayout(((1, "10.0.0.14", "d1"), (2, "10.0.0.15", "d1")), 2, ("st1", "st2"))
DEVICES = {kind: WANTED.ring_devices(kind) for kind in SERVERS}


def ring(check: str = "aa", **devices: frozenset[str]) -> dict[str, Ring]:
    return {kind: Ring(check, {**DEVICES, **devices}[kind]) for kind in SERVERS}


def test_a_host_is_a_zone() -> None:
    """Each host is a zone. All hosts must declare the same number of replicas."""
    both = inventory(TWO)
    assert get_layout(both) == WANTED
    assert WANTED.builder_arguments("object") == ("r1z1-10.0.0.14:6200/d1", "100", "r1z2-10.0.0.15:6200/d1", "100")
    both.hosts["st1"].data = {"swift": {"devices": ["d1", "d2"], "replicas": 2}}
    with pytest.raises(UsageError, match=r"Found: st1: 2, st2: not set"):
        get_layout(both)
    both.hosts["st2"].data = {"swift": {"replicas": 2}}
    assert [device[:1] + device[2:] for device in get_layout(both).devices] == [(1, "d1"), (1, "d2"), (2, "d1")]


def test_a_storage_node_without_devices() -> None:
    """A storage node with volumes only gets no Swift."""
    both = inventory(TWO)
    both.hosts["st2"].data = {"swift": {"devices": [], "replicas": 3}}
    assert get_layout(both) == SwiftLayout(((1, "10.0.0.14", "d1"),), 1, ("st1",))


def header(devices: list[Any]) -> str:
    """Return the beginning of a ring's file, as Swift writes it."""
    text = json.dumps({"devs": devices, "part_shift": 22, "replica_count": 2, "byteorder": "little"}).encode()
    return base64.b64encode(struct.pack("!4sHI", b"R1NG", 1, len(text)) + text + b"\0" * 4096).decode()


def test_a_rings_devices_are_read_from_its_file() -> None:
    """A removed device leaves a gap in the file. Another file format is refused."""
    devices = [{"ip": "10.0.0.14", "port": 6202, "device": "d1"}, None]
    seen = parse_rings(f"account abc {header(devices)}\nhash-values 123  -\n")
    assert seen == RingState({"account": Ring("abc", frozenset({"10.0.0.14:6202/d1"}))}, "123")
    assert parse_rings("") == RingState({})
    with pytest.raises(RefusedError, match="does not have version 1"):
        parse_rings(f"account abc {base64.b64encode(b'R2NG').decode()}\n")


@pytest.mark.parametrize(
    ("there", "known", "said"),
    [
        ((), "", ""),
        ((), hashlib.sha256(b"ring\n").hexdigest(), ""),
        ((), "aa", "The ring of object on other hosts was not made from this inventory"),
        (("object.builder",), "", "object.builder exists without its ring"),
    ],
)
def test_a_ring_must_equal_those_of_other_hosts(there: tuple[str, ...], known: str, said: str, tmp_path: Path) -> None:
    """A ring that differs from the other hosts' would move objects to wrong devices. Existing builders stay."""
    programs, folder = tmp_path / "bin", tmp_path / "swift"
    programs.mkdir()
    folder.mkdir()
    for name, does in (
        ("swift-ring-builder", '[ "$2" != rebalance ] || echo ring >"${1%.builder}.ring.gz"; echo x >"$1"'),
        ("chown", ""),
    ):
        (programs / name).write_text(f"#!/bin/sh\n{does}\n")
        (programs / name).chmod(0o755)
    for name in there:
        (folder / name).write_text("mine")
    script = swift_rings._CREATE_RING.replace("/etc/swift", str(folder))
    argv = ["/bin/sh", "-c", script, "sh", "object", "2", "10", known, *WANTED.builder_arguments("object")]
    done = subprocess.run(argv, env={"PATH": f"{programs}:/usr/bin:/bin"}, capture_output=True, text=True, check=False)
    assert (done.returncode, said in done.stderr) == (int(bool(said)), True)
    assert sorted(one.name for one in folder.iterdir()) == (list(there) if said else ["object.builder", "object.ring.gz"])
    assert all((folder / name).read_text() == "mine" for name in there)


def test_rings_with_other_devices_stay() -> None:
    """Manually changed rings stay. A new host without rings then needs copies of them."""
    more = ring(object=frozenset({"10.0.0.14:6200/d9"}))
    assert foreign_ring_blockers({"st1": RingState(more), "st2": RingState(more)}, WANTED) == []
    assert foreign_ring_blockers({"st1": RingState(ring()), "st2": RingState({})}, WANTED) == []
    (blocker,) = foreign_ring_blockers({"st1": RingState(more), "st2": RingState({})}, WANTED)
    assert blocker.startswith("The ring of object on st1 has the devices 10.0.0.14:6200/d9, but")
    assert blocker.endswith("copy its builders and rings to st2.")


def test_rings_that_differ_are_refused() -> None:
    """Different rings or hash values are refused, and so is an unreachable host."""
    problems = ring_mismatches(Survey({"st1": RingState(ring()), "st2": RingState(ring("bb"))}))
    assert [problem.partition(".")[0] for problem in problems] == [
        f"The rings of {kind} differ (st1 aa, st2 bb)" for kind in SERVERS
    ]
    assert ring_mismatches(Survey({"st1": RingState(ring(), "w"), "st2": RingState(ring(), "v")})) == [
        "swift_hash_path_suffix or swift_hash_path_prefix differs between st1, st2. Set the same values."
    ]
    assert ring_mismatches(Survey({"st1": RingState(ring())}, {"st2": "unreachable"})) == ["No answer from st2: unreachable"]


def test_rsync_accepts_only_storage_nodes() -> None:
    """rsync accepts copies from storage nodes only."""
    text = rsync_modules(["10.0.0.14", "10.0.0.15"])
    assert [line for line in text.splitlines() if line.startswith("[")] == ["[account]", "[container]", "[object]"]
    assert text.count("hosts allow = 10.0.0.14 10.0.0.15\n") == 3
