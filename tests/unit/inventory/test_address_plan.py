"""The address plan: ranges, unusable addresses, and problems of a network."""

from ipaddress import ip_address, ip_network
from itertools import pairwise
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.cli.inventory.address_tables import format_plans
from nornir_stack.inventory.address_plan import AddressOwner, Uplink, address_plan, address_ranges, unusable_addresses
from nornir_stack.inventory.diagram import mermaid
from nornir_stack.inventory.network_address_checks import network_problems
from nornir_stack.inventory.network_settings import Network, Pool


def network(cidr: str = "111.0.0.0/29", **words: Any) -> Network:
    for key in ("gateway", "bridge_address"):
        if key in words:
            words[key] = ip_address(words[key])
    for key in ("pools", "floating"):
        words[key] = tuple(Pool(first=ip_address(a), last=ip_address(b)) for a, b in words.get(key, ()))
    words["routers"] = tuple(map(ip_address, words.get("routers", ())))
    return Network(cidr=ip_network(cidr), **words)


NOTEBOOK = network(
    kind="public",
    gateway="111.0.0.1",
    bridge="br-ex",
    bridge_address="111.0.0.2",
    routers=["111.0.0.3"],
    floating=[("111.0.0.3", "111.0.0.6")],
)


def shown(of: Network, *holders: AddressOwner) -> list[str]:
    return [f"{row.first}-{row.last} {row.use}" for row in address_ranges(of, holders)]


def test_unusable_addresses() -> None:
    """In the operators' notebook, five of eight addresses are unusable. The plan says how to free the one of the bridge."""
    assert [(str(one.address), one.holder, bool(one.remedy)) for one in unusable_addresses(NOTEBOOK)] == [
        ("111.0.0.0", "network", False),
        ("111.0.0.1", "gateway", False),
        ("111.0.0.2", "bridge br-ex", True),
        ("111.0.0.3", "router", False),
        ("111.0.0.7", "broadcast", False),
    ]
    assert "111.0.0.0/29 dev br-ex" in next(one.remedy for one in unusable_addresses(NOTEBOOK) if one.remedy)


def test_used_addresses_split_a_range() -> None:
    """A router and a host split the floating range. A host that uses an address twice appears once."""
    holders = [
        AddressOwner(ip_address("111.0.0.5"), "web1", "hostname"),
        AddressOwner(ip_address("111.0.0.5"), "web1", "web.address"),
    ]
    assert shown(NOTEBOOK, *holders, AddressOwner(ip_address("10.0.0.1"), "elsewhere")) == [
        "111.0.0.0-111.0.0.0 network",
        "111.0.0.1-111.0.0.1 gateway",
        "111.0.0.2-111.0.0.2 bridge br-ex",
        "111.0.0.3-111.0.0.3 router",
        "111.0.0.4-111.0.0.4 floating",
        "111.0.0.5-111.0.0.5 web1",
        "111.0.0.6-111.0.0.6 floating",
        "111.0.0.7-111.0.0.7 broadcast",
    ]


def test_small_and_long_networks() -> None:
    """A network of two addresses has neither a network nor a broadcast address. IPv6 has no broadcast address."""
    assert shown(network("10.0.0.0/31")) == ["10.0.0.0-10.0.0.1 free"]
    assert shown(network("fd00::/64", gateway="fd00::1")) == [
        "fd00::-fd00:: network",
        "fd00::1-fd00::1 gateway",
        "fd00::2-fd00::ffff:ffff:ffff:ffff free",
    ]


def test_format_plans() -> None:
    """The text has names, ranges and sizes. Only public networks list their unusable addresses."""
    text = format_plans(address_plan({"external": NOTEBOOK, "data": network("10.0.0.0/24", gateway="10.0.0.1")}, []))
    assert "external  111.0.0.0/29  public, bridge br-ex" in text
    assert "3 of 8 public addresses are for instances. Not available:" in text
    assert "111.0.0.2  bridge br-ex  br-ex does not need a public address. To free it, remove it from br-ex" in text
    assert "10.0.0.2 - 10.0.0.254  free (253)" in text
    assert text.count("Not available") == 1


def test_diagram_has_networks_hosts_and_uplinks() -> None:
    """Each host is connected to its networks by its addresses, and a network to its uplink. Names are escaped."""
    data = network("10.0.0.0/24", static={"db1": ip_address("10.0.0.5")})
    plans = address_plan({"external": NOTEBOOK, "<data>": data}, [], [Uplink("external", "host1", "peth0", "virbr2")])
    text = mermaid(plans, [AddressOwner(ip_address("111.0.0.5"), "db1")], {"db1": "db", "cloud": "an API"})
    assert text.splitlines() == [
        "flowchart LR",
        "  upstream([upstream])",
        '  network0[/"external<br>111.0.0.0/29, public<br>bridge br-ex"/]',
        '  network1[/"&lt;data&gt;<br>10.0.0.0/24, private"/]',
        '  host0["db1<br>db"]',
        '  host1["cloud<br>an API"]',
        '  upstream ---|"host1: peth0 → virbr2"| network0',
        '  network0 ---|"111.0.0.5"| host0',
        '  network1 ---|"10.0.0.5"| host0',
    ]


@st.composite
def networks(draw: st.DrawFn) -> Network:
    prefix = draw(st.integers(24, 32))
    cidr = ip_network((draw(st.integers(0, 255)) << (32 - prefix), prefix))

    def some() -> Any:
        return cidr[draw(st.integers(0, cidr.num_addresses - 1))]

    def ranges() -> tuple[Pool, ...]:
        return tuple(Pool(first=some(), last=some()) for _ in range(draw(st.integers(0, 2))))

    optional = {name: some() for name in ("gateway", "bridge_address") if draw(st.booleans())}
    return Network(cidr=cidr, kind="public", bridge="br", pools=ranges(), floating=ranges(), **optional)


@given(networks(), st.lists(st.integers(0, 255), max_size=5))
def test_the_plan_has_each_address_once(of: Network, numbers: list[int]) -> None:
    """The ranges have neither gaps nor overlaps, whatever is declared."""
    holders = [AddressOwner(of.cidr[number % of.cidr.num_addresses], f"h{number}") for number in numbers]
    found = address_ranges(of, holders)
    assert sum(row.count for row in found) == of.cidr.num_addresses
    assert all(int(one.last) + 1 == int(two.first) for one, two in pairwise(found))
    assert all(any(holder.host in row.use for row in found) for holder in holders)


@given(networks())
def test_pools_do_not_overlap(of: Network) -> None:
    """Without a problem, no pool contains the gateway, the bridge, an unusable address, or an address of another pool."""
    if list(network_problems(of)):
        return
    handed = [address for pool in (*of.pools, *of.floating) for address in of.cidr if address in pool]
    assert len(handed) == len(set(handed))
    assert not {of.gateway, of.bridge_address, *(one.address for one in unusable_addresses(of))} & set(handed)
