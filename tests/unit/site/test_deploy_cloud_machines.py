"""The first check of `site.deploy_cloud`, on the inventory of `init --cloud`: the network and the free space of the machine."""

from __future__ import annotations

import subprocess
from ipaddress import ip_interface, ip_network
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import hosts
from nornir_stack.inventory import load
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState
from nornir_stack.tasks.openstack.installation.free_space import _READ, read_space, space_blockers, space_warnings
from nornir_stack.tasks.vm.hypervisor.network_check import MachineNetwork, network_blockers, new_public_addresses
from tests.unit.cli.clouds import init_cloud

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

    from tests.unit.scripted import Script

GIB = 1 << 30


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    """Return a cloud with proxy ARP on eth0, a VM with a disk of 100 GiB, and a file of 100 GiB for Ceph."""
    init_cloud(tmp_path, "--public-addresses", "203.0.113.8/29")
    return load(tmp_path / "inventory").require().nornir()


def link(name: str, address: str, kind: str = "") -> LinkState:
    return LinkState(name, kind, addresses=(ip_interface(address),))


STATIC = link("eth0", "198.51.100.7/26")
LEASED = LinkState("eth0", dynamic=STATIC.addresses)
DEPLOYED = [
    link("br-control", "192.168.10.1/24", "bridge"),
    link("br-tunnel", "172.16.99.1/24", "tun"),
    link("br-public", "203.0.113.9/29", "bridge"),
]


@pytest.mark.parametrize(
    ("links", "route", "uplink", "problem"),
    [
        ([STATIC], "0.0.0.0/1", {}, ""),
        ([STATIC, *DEPLOYED], "192.168.0.0/16", {}, ""),
        ([link("eth0", "203.0.113.70/24")], "", {}, ""),
        ([link("eth0", "203.0.113.10/29")], "", {}, "public (203.0.113.8/29) collides with 203.0.113.8/29 on eth0"),
        ([link("eth0", "192.168.10.50/24")], "", {}, "control (192.168.10.0/24) collides with 192.168.10.0/24 on eth0"),
        ([link("eth0", "192.168.10.1/24")], "", {}, "control (192.168.10.0/24) collides"),
        ([STATIC], "172.16.0.0/12", {}, "data (172.16.99.0/24) collides with 172.16.0.0/12 on wg0"),
        ([link("eno1", "198.51.100.7/26")], "", {}, "eth0 does not exist"),
        ([LEASED], "", {}, ""),
        ([LinkState("eth0", master="br0")], "", {}, "eth0 is a port of br0. Set 'interface: br0'"),
        ([LEASED], "", {"mode": "routed"}, ""),
        ([LEASED], "", {"mode": "bridged"}, "br-public would take it over"),
        ([STATIC], "", {"mode": "bridged"}, ""),
        ([link("eth0", "198.51.100.7/26", "bridge")], "", {"mode": "bridged"}, "cannot be a port"),
        ([link("wlan0", "198.51.100.7/26")], "", {"mode": "bridged", "interface": "wlan0"}, "cannot be a port"),
        ([LEASED], "", {"mode": "nat", "addresses": {"198.51.100.8": "203.0.113.10"}}, ""),
        ([LEASED], "", {"mode": "nat", "addresses": {"198.51.100.7": "203.0.113.10"}}, "of the machine itself"),
    ],
)
def test_the_network(nr: Nornir, links: list[LinkState], route: str, uplink: dict[str, Any], problem: str) -> None:
    host = nr.inventory.hosts["host1"]
    host.data["uplinks"] = {"networks": {"public": {**host.data["uplinks"]["networks"]["public"], **uplink}}}
    routes = (RouteState(ip_network(route), "", "wg0"),) if route else ()
    state = NetworkState(links={link.name: link for link in links}, routes=routes)
    blockers = network_blockers(host, MachineNetwork(state, wireless=("wlan0",)))
    assert [problem in blocker for blocker in blockers] == ([True] if problem else [])


@pytest.mark.parametrize(
    ("uplink", "links", "asked"),
    [
        ({}, [STATIC], [f"203.0.113.{number}" for number in range(9, 15)]),
        ({"mode": "bridged"}, [STATIC], [f"203.0.113.{number}" for number in range(10, 15)]),  # not the router of the LAN
        ({"mode": "nat", "addresses": {"198.51.100.8": "203.0.113.10"}}, [STATIC], ["198.51.100.8"]),
        ({"mode": "bridged"}, [STATIC, *DEPLOYED], []),
    ],
)
def test_the_addresses_that_must_be_free(nr: Nornir, uplink: dict[str, Any], links: list[LinkState], asked: list[str]) -> None:
    host = nr.inventory.hosts["host1"]
    host.data["uplinks"] = {"networks": {"public": {**host.data["uplinks"]["networks"]["public"], **uplink}}}
    state = NetworkState(links={link.name: link for link in links})
    assert new_public_addresses(nr.inventory, host, state, ["203.0.113.10"]).get("eth0", []) == asked


def test_an_address_of_a_neighbour_is_refused(nr: Nornir) -> None:
    network = MachineNetwork(NetworkState(links={"eth0": STATIC}), taken=("203.0.113.12",))
    (blocker,) = network_blockers(nr.inventory.hosts["host1"], network)
    assert "other machines already have the public addresses 203.0.113.12." in blocker


def test_the_run_itself_creates_a_bond(nr: Nornir) -> None:
    host = nr.inventory.hosts["host1"]
    host.data["networking"] = {"links": {"eth0": {"kind": "bond", "ports": ["eno1"]}}}
    assert network_blockers(host, MachineNetwork(NetworkState(links={}))) == []


@pytest.mark.parametrize(
    ("ceph", "pool", "existing", "expected"),
    [
        ("1 900 1000", "1 900 1000", "", "fits"),
        ("1 135 200", "1 135 200", "", "warning"),
        ("1 125 200", "1 125 200", "", "refusal"),  # each would fit alone
        ("1 125 200", "2 125 200", "", "fits"),
        ("1 900 1000", "2 3 3", "", "refusal"),
        ("1 125 200", "1 125 200", "vm control1", "fits"),
        ("1 1 200", "1 1 200", f"vm control1\nosd {100 * GIB}", "fits"),
        ("1 60 200", "1 60 200", f"vm control1\nosd {50 * GIB}", "refusal"),
    ],
)
def test_the_free_space(scripted: Script, nr: Nornir, *, ceph: str, pool: str, existing: str, expected: str) -> None:
    """A file system is its device, its free GiB and all its GiB."""
    site = scripted(nr)
    site["host1"].answer("read the free space", f"space {ceph} {GIB}\nspace {pool} {GIB}\n{existing}")
    systems = site.run(read_space, on=hosts("host1")).value(read_space, "host1")
    assert bool(space_blockers("host1", systems)) == (expected == "refusal")
    assert bool(space_warnings("host1", systems)) == (expected != "fits")


def test_a_folder_that_does_not_exist_is_on_the_file_system_above(tmp_path: Path) -> None:
    folders = [tmp_path, tmp_path / "a b/c", "/", "/nowhere/at/all"]
    lines = subprocess.run(["sh", "-c", _READ, "sh", *map(str, folders)], check=True, capture_output=True, text=True).stdout
    devices = [int(line.split()[1]) for line in lines.splitlines() if line.startswith("space")]
    assert devices == [tmp_path.stat().st_dev] * 2 + [tmp_path.parents[-1].stat().st_dev] * 2
