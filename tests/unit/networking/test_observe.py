"""Parse the state of a host's network, and find its network manager."""

from dataclasses import replace
from ipaddress import ip_address, ip_interface, ip_network
from typing import Any

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.networking.backends.choose_backend import BACKENDS, active_backends, choose_backend
from nornir_stack.tasks.networking.links import render_files
from nornir_stack.tasks.networking.planning.dns import DnsConfig
from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.state.applied_state import (
    APPLIED_STATE_FILE,
    parse_applied_state,
)
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState, dns_of_links, parse_network
from tests.unit.networking.declared import links


def host(**more: Any) -> NetworkState:
    """Return a host with one NIC that is up and has its address."""
    card = LinkState("eth0", up=True, addresses=(ip_interface("10.0.0.1/24"),))
    return replace(NetworkState(links={"eth0": card}, units=frozenset({"systemd-networkd"})), **more)


OUTPUT = """\
\x1elinks
[{"ifindex":2,"ifname":"eth2","flags":["UP"],"mtu":1500,"master":"bond0","address":"52:54:00:00:00:02",
  "permaddr":"52:54:00:00:00:03","parentbus":"virtio","parentdev":"virtio1"},
 {"ifindex":7,"ifname":"bond0","flags":["UP"],"mtu":1500,"linkinfo":{"info_kind":"bond",
  "info_data":{"mode":"802.3ad","miimon":100,"ad_lacp_rate":"slow"}}}]
\x1eaddresses
[{"ifname":"bond0","addr_info":[{"family":"inet","local":"10.0.0.1","prefixlen":24,"scope":"global","dynamic":true}]}]
\x1eroutes
[{"dst":"default","gateway":"10.0.0.254","dev":"bond0","table":"254","protocol":"16","scope":"0","metric":100,"flags":[]},
 {"dst":"10.9.0.0/16","dev":"bond0","table":"100","scope":"253","flags":[]},
 {"type":"3","dst":"10.0.0.255","dev":"bond0","table":"255","protocol":"2","scope":"253","flags":[]},
 {"type":"7","dst":"10.8.0.0/16","table":"254","flags":[]}]
\x1eroutes6
\x1erules
[{"priority":0,"src":"all","table":"255"},{"priority":9,"src":"10.0.0.0","srclen":24,"table":"100"},
 {"priority":10,"src":"10.0.0.7","fwmark":"0x1","table":"100","protocol":"4"}]
\x1erules6
\x1ekernel
\x1esysctl
/proc/sys/net/ipv4/ip_forward 1
\x1eunits
active
\x1efiles
/etc/network/interfaces
\x1emanagement_address
203.0.113.7 50000 ::ffff:10.0.0.1 22
\x1econfigured_links
networkd 7
ifupdown eth2
\x1edns
networkd 7 DNS 192.0.2.53
networkd 7 DNS 2001:db8::53#dns.example
networkd 7 Domains example.net ~.
ifupdown eth2 dns-nameservers 192.0.2.54 192.0.2.55
nm eth3 dns 192.0.2.56;192.0.2.57;
nm eth3 dns-search a.example;b.example;
ifcfg eth4 DNS1 "192.0.2.58"
ifcfg eth4 PEERDNS no
\x1etx_checksum_offload_disabled
"""


def test_the_output_of_the_probe_is_parsed() -> None:
    """Tables, types and protocols are numbers (`ip -N`), because a host may give a table any name."""
    now = parse_network(OUTPUT)
    assert now.routes == (
        RouteState(ip_network("0.0.0.0/0"), "10.0.0.254", "bond0", "main", 100, "unicast", "dhcp"),
        RouteState(ip_network("10.9.0.0/16"), "", "bond0", "100"),
        RouteState(ip_network("10.8.0.0/16"), "", "", "main", 0, "unreachable"),
    )
    assert now.rules == ("0: table local", "9: from 10.0.0.0/24 table 100", "10: from 10.0.0.7/32 table 100 fwmark 0x1")
    assert (now.links["bond0"].bond_mode, now.links["bond0"].miimon) == ("802.3ad", 100)
    assert [now.links[name].permanent_mac for name in ("eth2", "bond0")] == ["52:54:00:00:00:03", ""]  # the bond changed eth2's
    assert now.links["bond0"].dynamic == (ip_interface("10.0.0.1/24"),)
    assert now.management_address == ip_address("10.0.0.1")
    assert now.dns == {
        "bond0": DnsConfig(("192.0.2.53", "2001:db8::53#dns.example"), ("example.net", "~.")),
        "eth2": DnsConfig(("192.0.2.54", "192.0.2.55")),
        "eth3": DnsConfig(("192.0.2.56", "192.0.2.57"), ("a.example", "b.example")),
        "eth4": DnsConfig(("192.0.2.58",)),
    }
    assert now.configured_links == {("networkd", "bond0"), ("ifupdown", "eth2")}


def test_dns_servers_follow_the_address() -> None:
    """Our file replaces the one that names the DNS servers. They move to the bridge above a NIC, and back.

    A declaration replaces only what it has: the servers, the search domains, or both.
    """
    mine, other = DnsConfig(("192.0.2.53",)), DnsConfig(("192.0.2.54",))
    card = with_implicit_links(links(links={"eth0": {"addresses": ["10.0.0.1/24"]}, "eth1": {}}))
    over = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth0"], "addresses": ["10.0.0.1/24"]}}))
    plain = NetworkState(links={"eth0": LinkState("eth0")}, dns={"eth0": mine, "eth1": other})
    assert dns_of_links(card, plain) == {"eth0": mine}
    assert dns_of_links(over, plain) == {"br0": mine}
    bridged = NetworkState(links={"eth0": LinkState("eth0", master="br0"), "br0": LinkState("br0")}, dns={"br0": mine})
    assert dns_of_links(over, bridged) == {"br0": mine}
    assert dns_of_links(card, bridged) == {"eth0": mine}
    present = replace(plain, dns={"eth0": DnsConfig(("192.0.2.53",), ("example.org",))})
    for declared, dns in (
        ({"name_servers": ["192.0.2.55"]}, DnsConfig(("192.0.2.55",), ("example.org",))),
        ({"search_domains": ["example.net"]}, DnsConfig(("192.0.2.53",), ("example.net",))),
    ):
        named = with_implicit_links(links(links={"eth0": {"addresses": ["10.0.0.1/24"], **declared}}))
        assert dns_of_links(named, present) == {"eth0": dns}


def test_a_declared_nic_keeps_its_name_over_a_reboot() -> None:
    """Otherwise, udev may rename a NIC that was plugged in later. Devices without a permanent MAC address get no file."""
    wanted = with_implicit_links(links(links={"ens7": {"addresses": ["10.0.0.1/24"]}, "veth9": {}}))
    veth = LinkState("veth9", "veth", mac="52:54:00:0a:0b:0d")
    cards = {"ens7": LinkState("ens7", permanent_mac="52:54:00:0a:0b:0c"), "veth9": veth}
    files = render_files(BACKENDS["networkd"], wanted, NetworkState(links=cards))
    pins = {path: text for path, (text, _) in files.items() if path.endswith(".link")}
    assert pins == {
        "/etc/systemd/network/70-nornir-stack-ens7.link": (
            "[Match]\nPermanentMACAddress=52:54:00:0a:0b:0c\n\n[Link]\nName=ens7\n"
        )
    }
    assert next(iter(pins)) in parse_applied_state(files[APPLIED_STATE_FILE].text).files  # so a later run can delete it


def test_the_network_manager_is_found() -> None:
    """If netplan exists, it replaces the manager that it writes for. With several managers, or none, the operator must choose."""
    assert active_backends(host()) == ["networkd"]
    netplan = frozenset({"/usr/sbin/netplan", "/etc/netplan/50-cloud-init.yaml"})
    assert active_backends(host(files=netplan)) == ["netplan"]
    both = frozenset({"networking", "NetworkManager"})
    debian = host(units=both, files=frozenset({"/usr/sbin/ifup"}))
    with pytest.raises(RefusedError, match="NetworkManager and ifupdown are running"):
        choose_backend(debian, None, "n1")
    assert choose_backend(debian, "ifupdown", "n1") is BACKENDS["ifupdown"]
    with pytest.raises(RefusedError, match="no network manager is running"):
        choose_backend(host(units=frozenset()), None, "n1")
    with pytest.raises(RefusedError, match="is netplan, which is not running"):
        choose_backend(debian, "netplan", "n1")
