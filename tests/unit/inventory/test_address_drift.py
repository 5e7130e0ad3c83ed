"""The declared networks and the addresses of the hosts: problems in words and in the diagram."""

from ipaddress import ip_address, ip_interface

import pytest

from nornir_stack.cli.inventory.address_tables import format_differences
from nornir_stack.inventory.address_drift import address_problems
from nornir_stack.inventory.address_plan import AddressOwner, Uplink, address_plan
from nornir_stack.inventory.diagram import mermaid
from nornir_stack.inventory.networks import read_networks

NETWORKS, _ = read_networks(
    {
        "networks": {
            "data": {
                "cidr": "10.0.0.0/24",
                "gateway": "10.0.0.1",
                "pools": [{"first": "10.0.0.100", "last": "10.0.0.199"}],
            },
            "external": {"cidr": "111.0.0.0/28", "kind": "public", "gateway": "111.0.0.1", "bridge": "br-ex"},
        }
    }
)
KNOWN = [
    AddressOwner(ip_address("10.0.0.11"), "db1", "hostname"),
    AddressOwner(ip_address("10.0.0.12"), "db2", "hostname"),
    AddressOwner(ip_address("10.0.0.20"), "db1", "loadbalancer.virtual_address"),
    AddressOwner(ip_address("10.0.0.20"), "db2", "loadbalancer.virtual_address"),
]
PLANS = address_plan(NETWORKS, KNOWN)


def seen(**hosts: list[str]) -> dict[str, dict[str, list[object]]]:
    return {host: {"eth0": [ip_interface(one) for one in addresses]} for host, addresses in hosts.items()}


def told(**hosts: list[str]) -> list[str]:
    return [one.text for one in address_problems(PLANS, KNOWN, seen(**hosts))]  # type: ignore[arg-type]


def test_hosts_match_the_plan() -> None:
    """One host has the shared address. Any host may have the gateway's address. Undeclared networks do not count."""
    assert told(db1=["10.0.0.11/24", "10.0.0.20/32", "111.0.0.1/28", "192.168.1.5/24"], db2=["10.0.0.12/24"]) == []
    assert format_differences([]) == "The hosts match the plan."


def test_a_single_address_has_no_netmask() -> None:
    networks, _ = read_networks({"networks": {"outside": {"cidr": "10.0.0.12/32"}}})
    assert address_problems(address_plan(networks, KNOWN), KNOWN, seen(db2=["10.0.0.12/24"])) == []  # type: ignore[arg-type]


def test_differences() -> None:
    """Missing addresses, unplanned addresses and wrong netmasks are reported. Hosts without an answer are ignored."""
    assert told(db1=["10.0.0.11/16", "10.0.0.150/24"]) == [
        "db1 has 10.0.0.11/16, but network data is 10.0.0.0/24.",
        "db1 does not have 10.0.0.20.",
        "db1 has 10.0.0.150 on eth0. In the plan this address is: pool.",
    ]
    assert told(db2=["111.0.0.4/28", "10.0.0.20/32"]) == [
        "db2 does not have 10.0.0.12.",
        "db2 has 111.0.0.4 on eth0. In the plan this address is: free.",
    ]


BRIDGED, _ = read_networks(
    {
        "networks": {
            "external": {
                "cidr": "111.0.0.0/28",
                "kind": "public",
                "gateway": "111.0.0.1",
                "bridge": "br-ex",
                "bridge_address": "111.0.0.2",
            }
        }
    }
)
WAY = Uplink("external", "host1", "peth0", "virbr2")
NO_BRIDGE = "No host has bridge br-ex of network external."
NO_ADDRESS = "No host has 111.0.0.2, the address of bridge br-ex."
NO_VIRBR2 = "host1 does not have virbr2, the uplink of network external."


@pytest.mark.parametrize(
    ("links", "over", "expected"),
    [
        ({"net1": {"br-ex": ["111.0.0.2/28"]}}, ["net1"], []),
        ({"net1": {"br-ex": []}}, ["net1"], [NO_ADDRESS]),
        ({"net1": {"eth0": []}}, ["net1"], [NO_BRIDGE]),
        ({"net1": {"eth0": []}, "net2": {"br-ex": ["111.0.0.2/28"]}}, ["net1", "net2"], []),
        ({"net1": {"eth0": []}, "all1": {"br-ex": ["111.0.0.2/28"]}}, ["net1"], []),
        ({"net1": {"eth0": []}}, ["net1", "net2"], []),  # net2 did not answer, so it may have both
        ({"db1": {"eth0": []}}, [], []),  # the inventory has no network node
        ({"host1": {"peth0": [], "virbr2": ["111.0.0.1/28"]}}, [], []),
        ({"host1": {"peth0": []}, "host2": {"virbr2": []}}, [], [NO_VIRBR2]),
    ],
)
def test_missing_bridges(links: dict[str, dict[str, list[str]]], over: list[str], expected: list[str]) -> None:
    """Any host may have a network's bridge, but only one host an uplink's bridge. Without an answer, nothing is reported."""
    nodes = {host: {link: [ip_interface(one) for one in some] for link, some in mine.items()} for host, mine in links.items()}
    assert [one.text for one in address_problems(address_plan(BRIDGED, [], [WAY]), [], nodes, over)] == expected


def red_parts(text: str) -> list[str]:
    """Return the labels of red edges and the names of red networks."""
    lines = text.splitlines()
    edges = [line.split('"')[1] for line in lines if "---" in line]
    red = [edges[int(line.split()[1])] for line in lines if line.startswith("  linkStyle")]
    return red + [line.split()[1] for line in lines if line.startswith("  style network")]


def test_diagram_marks_differences() -> None:
    """Wrong and unplanned addresses are red. A host without an answer has a dashed box."""
    found = address_problems(PLANS, KNOWN, seen(db1=["10.0.0.11/24", "10.0.0.20/24", "111.0.0.4/28", "10.0.0.9/24"]))  # type: ignore[arg-type]
    text = mermaid(PLANS, KNOWN, {"db1": "db", "db2": "db"}, found, ["db2"])
    assert red_parts(text) == ["10.0.0.9", "111.0.0.4"]
    assert "  style host1 stroke-dasharray:4" in text
    assert red_parts(mermaid(PLANS, KNOWN, {"db1": "db", "db2": "db"})) == []


def test_diagram_marks_missing_bridges() -> None:
    """An uplink without its bridge is red, and so is a network without its bridge or the address of its bridge."""
    plans = address_plan(BRIDGED, [], [WAY])
    without = address_problems(plans, [], {"net1": {}, "host1": {"peth0": []}}, ["net1"])
    assert red_parts(mermaid(plans, [], {}, without)) == ["host1: peth0 → virbr2", "network0"]
    assert red_parts(mermaid(plans, [], {}, address_problems(plans, [], {"net1": {"br-ex": []}}, ["net1"]))) == ["network0"]
