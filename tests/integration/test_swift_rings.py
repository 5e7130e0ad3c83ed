"""Swift's own ring builder grows a ring from one host to three, and Swift's library says where the copies are."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.openstack.swift.rings import _CREATE_RING, _GROW_RING, _POWER, SwiftLayout
from tests.integration.cloud_lab import enter

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from nornir_stack.lab import Lab

pytestmark = pytest.mark.cloud
HOST = "storage1"
LIST_COPIES = """
import json
from swift.common.ring import RingData

ring = RingData.load("/etc/swift/object.ring.gz").to_dict()
places = [(device["zone"], device["ip"], device["device"]) for device in ring["devs"]]
print(json.dumps([[places[number] for number in copies] for copies in zip(*ring["replica2part2dev_id"])]))
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(HOST, image="cloud")


def builder_arguments(devices: Sequence[tuple[int, str, str]]) -> tuple[str, ...]:
    return SwiftLayout(tuple(devices), replicas=3, nodes=()).builder_arguments("object")


@pytest.mark.parametrize("counts", [(1, 1, 1), (2, 2, 2), (2, 2, 1), (1, 2, 2), (3, 1, 1), (1, 1, 4)], ids=str)
def test_each_host_gets_a_copy_and_each_device_is_used(lab: Lab, counts: tuple[int, ...]) -> None:
    """`counts` has the number of devices of each host. The ring is only seconds old."""
    devices = [(zone, f"192.0.2.{zone}", f"d{number}") for zone, count in enumerate(counts, 1) for number in range(count)]
    enter(lab, HOST, "rm -f /etc/swift/object.builder /etc/swift/object.ring.gz")
    enter(lab, HOST, _CREATE_RING, "object", "1", _POWER, "", *builder_arguments(devices[:1]))
    enter(lab, HOST, _GROW_RING, "object", "3", *builder_arguments(devices[1:]))

    partitions = json.loads(enter(lab, HOST, 'python3 -c "$1"', LIST_COPIES))
    assert {tuple(sorted(zone for zone, _, _ in copies)) for copies in partitions} == {(1, 2, 3)}
    assert {tuple(device) for copies in partitions for device in copies} == set(devices)
