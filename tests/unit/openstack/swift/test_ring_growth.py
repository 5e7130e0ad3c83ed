"""Swift gets more storage nodes: one host changes its rings, and all others get copies of them."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import ConnectError
from nornir_stack.secret import reveal
from nornir_stack.tasks.openstack.swift import rings
from nornir_stack.tasks.openstack.swift.rings import SERVERS, create_rings, get_layout, grow_rings
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.swift.test_rings import header
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir_stack import Chain, Command, Report
    from tests.unit.scripted import Script

ADDRESSES = {"st1": "10.0.0.14", "st2": "10.0.0.15", "st3": "10.0.0.16"}
COPIES = ["st2: copy the rings", "st3: copy the rings"]


class Swift:
    """Three declared storage nodes. Only st1 has rings, and only its own device is in them.

    Attributes:
        rings: For each host and server, the addresses in the ring.
    """

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
        data = {name: {"openstack": {"address": address}} for name, address in ADDRESSES.items()}
        self.site = scripted(cloud_fleet({"storage": list(ADDRESSES)}, data))
        self.topology = SimpleNamespace(is_redundant=True)
        monkeypatch.setattr(rings, "get_topology", lambda _: self.topology)
        self.rings: dict[str, dict[str, list[str]]] = {name: {} for name in ADDRESSES}
        self.rings["st1"] = {kind: [ADDRESSES["st1"]] for kind in SERVERS}
        for name in ADDRESSES:
            self._answer(name)

    def _answer(self, name: str) -> None:
        def read(_: Command) -> str:
            lines = ["hash-values same"]
            for kind, addresses in self.rings[name].items():
                devices = [{"ip": address, "port": SERVERS[kind], "device": "d1"} for address in addresses]
                lines.append(f"{kind} {len(addresses)} {header(devices)}")
            return "\n".join(lines)

        def grow(command: Command) -> None:
            kind, _, *words = command.argv[4:]
            self.rings[name][kind] += [device.partition("-")[2].partition(":")[0] for device in words[::2]]

        def install(command: Command) -> None:
            source = self.rings[reveal(command.stdin).decode().split()[-1]]
            self.rings[name] = {kind: list(addresses) for kind, addresses in source.items()}

        self.site[name].answer(rings._READ_RINGS, read)
        self.site[name].answer(rings._GROW_RING, grow)
        self.site[name].answer(rings._INSTALL_RINGS, install)
        self.site[name].answer("tar -c", f"rings of {name}")

    def run(self, chain: Chain) -> Report:
        self.site.changes.clear()
        report = self.site.run(chain)
        self.site.changes.sort()
        return report

    def create(self) -> Report:
        return self.run(create_rings(layout=get_layout(self.site.nr.inventory)))

    def grow(self) -> Report:
        return self.run(grow_rings(layout=get_layout(self.site.nr.inventory)))


@pytest.fixture
def swift(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Swift:
    return Swift(scripted, monkeypatch)


def test_new_hosts_start_with_the_old_rings_and_then_get_copies_of_everything(swift: Swift) -> None:
    """Second runs change nothing."""
    assert (reasons(swift.create()), swift.site.changes) == ("", COPIES)
    assert [stage.name for stage in swift.create().stages] == ["rings"]
    assert swift.grow().ok
    assert swift.site.changes == [*(f"st1: keep 3 copies in the ring of {kind}" for kind in SERVERS), *COPIES]
    assert [swift.rings[name] for name in ADDRESSES] == [{kind: list(ADDRESSES.values()) for kind in SERVERS}] * 3
    assert (swift.grow().ok, swift.site.changes) == (True, [])


def test_an_interrupted_growth_changes_only_the_remaining_rings(swift: Swift) -> None:
    swift.create()
    swift.rings["st1"]["account"] = list(ADDRESSES.values())
    assert swift.grow().ok
    assert swift.site.changes == [*(f"st1: keep 3 copies in the ring of {kind}" for kind in ("container", "object")), *COPIES]


def test_the_rings_of_a_cloud_with_one_controller_are_not_copied(swift: Swift) -> None:
    swift.topology.is_redundant = False
    assert ("Change the ring with swift-ring-builder" in reasons(swift.create()), swift.site.changes) == (True, [])


def test_a_copy_that_does_not_arrive_fails_the_run(swift: Swift) -> None:
    """That host would look for objects on other devices."""
    swift.create()
    swift.site["st3"].answer(rings._INSTALL_RINGS)
    assert not swift.grow().ok


def test_nothing_is_copied_from_a_host_that_was_lost(swift: Swift) -> None:
    def lose(_: Command) -> None:
        raise ConnectError("the connection was lost")

    swift.site["st1"].answer("tar -c", lose)
    assert ("No answer from st1" in reasons(swift.create()), swift.site.changes) == (True, [])
