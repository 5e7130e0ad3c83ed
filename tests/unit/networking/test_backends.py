"""The files of each network manager. tests/integration/test_networking_deploy_managers.py reads them with the managers' own parsers."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from ipaddress import ip_address, ip_interface
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from nornir.core.processor import Processors
from nornir.core.task import Task
from ruamel.yaml import YAML

from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import RefusedError
from nornir_stack.node import Node
from nornir_stack.settings import Device
from nornir_stack.tasks.networking.backends import ifcfg, ifupdown, interfaces_file, netplan, networkd, networkmanager
from nornir_stack.tasks.networking.backends.choose_backend import BACKENDS
from nornir_stack.tasks.networking.link_settings import Route
from nornir_stack.tasks.networking.links import render_files
from nornir_stack.tasks.networking.planning.dns import DnsConfig
from nornir_stack.tasks.networking.planning.link_order import ip_route, routes_of, with_implicit_links
from nornir_stack.tasks.networking.state import observe
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.tasks.networking.status import status
from tests.unit.fleets import fleet
from tests.unit.networking.declared import HOST, NETWORK_NODE, links
from tests.unit.readers import accepted, read
from tests.unit.system.cases import cases

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_stack.tasks.networking.backends.base import FileContent


DECLARATIONS = pytest.mark.parametrize("declared", [HOST, NETWORK_NODE], ids=["host", "network node"])
SCRIPTS = "/etc/sysconfig/network-scripts"


def lines(files: dict[str, FileContent], path: str) -> list[str]:
    return files[path].text.splitlines()


def shell(files: dict[str, FileContent], name: str) -> dict[str, str]:
    """Return the variables of an ifcfg file."""
    pairs = (line.partition("=") for line in lines(files, f"{SCRIPTS}/ifcfg-{name}") if not line.startswith("#"))
    return {key: value.strip('"') for key, _, value in pairs}


# systemd-networkd


def test_networkd_has_a_file_for_each_device() -> None:
    """Bridges, bonds and VLANs also have a .netdev file. Ports name their bridge and have no address."""
    files = networkd.render(HOST)
    assert {path.rpartition("05-nornir-stack-")[2] for path in files if path.endswith("netdev")} == {
        "br0.netdev",
        "bond0.netdev",
        "data.netdev",
    }
    assert "Bridge=br0" in lines(files, networkd.file_path("eth0", "network"))
    assert "LinkLocalAddressing=no" in lines(files, networkd.file_path("eth0", "network"))
    assert "VLAN=data" in lines(files, networkd.file_path("bond0", "network"))
    assert "Kind=vlan" in lines(files, networkd.file_path("data", "netdev"))
    assert "DHCP=ipv4" in lines(files, networkd.file_path("eth4", "network"))
    names = {path.rpartition("05-nornir-stack-")[2] for path in networkd.render(NETWORK_NODE)}
    assert names == {f"{name}.network" for name in ("br-ex", "br-ex2", "eth2", "eth3", "eth4")}


def test_networkd_reads_our_files_first() -> None:
    """The first file that matches counts for networkd. Those of installers and netplan begin with 10."""
    for path in networkd.render(HOST):
        assert Path(path).name < "10-host0.network"


# ifupdown


def test_ifupdown_adds_routes_after_all_addresses() -> None:
    """A link with two addresses has two stanzas. The first one creates the device, the last one adds the routes."""
    text = ifupdown.render(HOST)[interfaces_file.OUR_FILE].text
    stanza = text[text.index("auto br0") : text.index("auto bond0")]
    assert stanza.index("ip link add name br0 type bridge") < stanza.index("iface br0 inet6 static")
    assert stanza.index("iface br0 inet6 static") < stanza.index("up ip route replace default via 192.168.5.1 dev br0")
    assert "ip -6 route replace fd01::/48 via fd00:5::1 dev br0" in stanza


def test_ifupdown_has_the_options_of_open_vswitch() -> None:
    """Source: README.Debian of openvswitch-switch 3.1."""
    text = ifupdown.render(NETWORK_NODE, "netdev")[interfaces_file.OUR_FILE].text
    stanzas = {stanza.split("\n", 1)[0]: [line.strip() for line in stanza.splitlines()] for stanza in text.split("\n\n")[1:]}
    assert {"ovs_type OVSBridge", "ovs_ports eth2 ex-to-ex2"} <= set(stanzas["auto br-ex"])
    assert "ovs_extra set bridge br-ex datapath_type=netdev" in stanzas["auto br-ex"]
    assert {"ovs_type OVSPort", "ovs_bridge br-ex"} <= set(stanzas["allow-br-ex eth2"])
    bond = {"ovs_type OVSBond", "ovs_bonds eth3 eth4", "ovs_options tag=30 bond_mode=balance-slb"}
    assert bond <= set(stanzas["allow-br-ex2 bond1"])
    assert {"ovs_type OVSPatchPort", "ovs_patch_peer ex2-to-ex"} <= set(stanzas["allow-br-ex ex-to-ex2"])


@pytest.mark.heavy
@given(name=accepted(Device))
def test_ifupdown_reads_the_links(tmp_path_factory: pytest.TempPathFactory, name: str) -> None:
    """`ifquery` reads our file as `ifup` does. Each name that the settings accept is one link with its address."""
    settings = links(links={name: {"kind": "bridge", "addresses": ["192.0.2.5/24"], "mtu": 1400}})
    path = tmp_path_factory.getbasetemp() / "interfaces"
    path.write_text(ifupdown.render(settings)[interfaces_file.OUR_FILE].text)
    assert "address: 192.0.2.5" in read("ifquery", "--interfaces", str(path), name).splitlines()


INTERFACES = """\
# The loopback
auto lo eth0
iface lo inet loopback

allow-hotplug eth0
# the card
iface eth0 inet static
    address 192.0.2.5/24
    gateway 192.0.2.1

iface eth1 inet manual
source /etc/network/interfaces.d/*
"""


def test_declared_links_leave_the_main_file() -> None:
    """Loopback, other links and comments stay. A second run changes nothing."""
    left = interfaces_file.without_links(INTERFACES.splitlines(), {"eth0"})
    assert left == [
        "# The loopback",
        "auto lo",
        "iface lo inet loopback",
        "",
        "# the card",
        "iface eth1 inet manual",
        "source /etc/network/interfaces.d/*",
    ]
    assert interfaces_file.without_links(left, {"eth0"}) == left


# A text, and the text without eth0. The words are those that ifup of ifupdown 0.8.41 knows.
STANZAS: dict[str, tuple[str, str]] = {
    "two families": (
        "iface eth0 inet static\n  address 192.0.2.5/24\niface eth0 inet6 auto\niface eth1 inet6 auto\n",
        "iface eth1 inet6 auto\n",
    ),
    "lines that go on": (
        "auto lo \\\n  eth0 eth1\niface \\\neth0 \\\ninet static\n  up a \\\n  iface eth9 \\\n  b\niface eth1 inet dhcp\n",
        "auto lo eth1\niface eth1 inet dhcp\n",
    ),
    "others' lines that go on": (
        "auto lo \\\n  eth1\niface eth1 inet \\\n manual\n",
        "auto lo \\\n  eth1\niface eth1 inet \\\n manual\n",
    ),
    "a comment does not go on": ("# see \\\niface eth0 inet dhcp\nauto lo\n", "# see \\\nauto lo\n"),
    "aliases": ("auto eth0:1 eth1\niface eth0:1 inet static\n  address 192.0.2.6/24\n", "auto eth1\n"),
    "a name to be brought up as": ("auto eth0=home eth1\n", "auto eth1\n"),
    "stanzas after it": (
        "iface eth0 inet dhcp\nrename x=eth2\niface eth0 inet6 auto\nsource-dir more\niface eth0 inet dhcp\nno-scripts eth1\n",
        "rename x=eth2\nsource-dir more\nno-scripts eth1\n",
    ),
    "hotplug, and a port of a bridge": ("allow-hotplug eth0\nallow-br9 eth0 eth1\n", "allow-br9 eth1\n"),
    "names that begin alike": ("auto eth01\niface eth01 inet dhcp\n", "auto eth01\niface eth01 inet dhcp\n"),
}


@pytest.mark.parametrize("case", STANZAS)
def test_stanzas_of_other_links_stay(case: str) -> None:
    """interfaces(5): a link may have several stanzas, and a backslash joins lines, but not comments."""
    text, left = STANZAS[case]
    assert interfaces_file.without_links(text.splitlines(), {"eth0"}) == left.splitlines()


HOOKS = """\
auto eth2
iface eth2 inet static
	address 10.8.0.2
	netmask 255.255.255.0
	gateway 10.8.0.1
	pre-up iptables-restore < /etc/iptables.up.rules
	post-up ip route add 10.50.0.0/16 via 10.8.0.9
iface eth1 inet static
	pre-up echo not declared
iface eth2 inet6 auto
"""


def test_hooks_of_declared_links_stay() -> None:
    """interfaces(5): hooks load firewalls and add routes. They follow the address to a bridge. Issue: the next boot had no firewall."""
    hooks = ["	pre-up iptables-restore < /etc/iptables.up.rules", "	post-up ip route add 10.50.0.0/16 via 10.8.0.9"]
    gateway = "    up ip route replace default via 10.8.0.1 dev {}"
    card = with_implicit_links(links(links={"eth2": {"addresses": ["10.8.0.2/24"]}}))
    found = interfaces_file.hooks_of_links(HOOKS.splitlines(), card, NetworkState())
    assert found == ["", "iface eth2 inet manual", gateway.format("eth2"), *hooks]
    over = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"], "addresses": ["10.8.0.2/24"]}}))
    found = interfaces_file.hooks_of_links(HOOKS.splitlines(), over, NetworkState())
    assert found == ["", "iface br0 inet manual", gateway.format("br0"), hooks[0], f"{hooks[1]} || true"]
    routed = replace(card, routes=(Route(to="default", via=ip_address("10.8.0.7")),))
    assert interfaces_file.hooks_of_links(HOOKS.splitlines(), routed, NetworkState()) == ["", "iface eth2 inet manual", *hooks]


@pytest.mark.parametrize(
    ("hook", "moved"),
    [
        (
            "up route add -net 10.8.0.0/24 gw 10.8.0.1 dev eth2",
            "up route add -net 10.8.0.0/24 gw 10.8.0.1 dev ${IFACE} || true",
        ),
        ("up sysctl net.ipv4.conf.eth2.rp_filter=2", "up sysctl net.ipv4.conf.${IFACE}.rp_filter=2"),
        ("up ethtool -K $IFACE tso off", "up ethtool -K eth2 tso off"),
        ("up ethtool -K eth2 tso off", "up ethtool -K eth2 tso off"),
        ("up /etc/eth2.sh eth2.30 eth20", "up /etc/eth2.sh eth2.30 eth20"),
    ],
)
def test_a_hook_follows_the_address_unless_it_is_for_the_hardware(hook: str, moved: str) -> None:
    over = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"], "addresses": ["10.8.0.2/24"]}}))
    assert interfaces_file.hooks_of_links(["iface eth2 inet static", hook], over, NetworkState())[-1] == moved


def test_ifupdown_keeps_a_gateway_outside_the_network() -> None:
    """The gateway stays while the link keeps its address. A default route for IPv6 does not replace it.

    Source: https://github.com/OpenNebula/one-apps/issues/124
    """
    former = ["iface eth2 inet static", "  address 10.3.0.7/32", "  gateway 10.4.0.1", "  pointopoint 10.4.0.1"]
    now = NetworkState(links={"eth2": LinkState("eth2", addresses=(ip_interface("10.3.0.7/32"),))})
    card = links(links={"eth2": {"addresses": ["10.3.0.7/32"]}}, routes=[{"to": "default", "via": "fe80::1", "link": "eth2"}])
    assert (
        interfaces_file.hooks_of_links(former, card, now)[-1] == "    up ip route replace default via 10.4.0.1 dev eth2 onlink"
    )
    assert interfaces_file.hooks_of_links(former, links(links={"eth2": {"addresses": ["10.9.0.2/24"]}}), now) == []


def test_a_rule_that_exists_does_not_stop_later_hooks() -> None:
    """ifup skips the rest of a stanza after a hook fails, and reports success.

    Source: https://github.com/svinota/pyroute2/issues/566
    """
    stanza = [
        "iface eth2 inet manual",
        "  up ip rule add from 10.8.0.2 table 7 priority 700",
        "  up ip route add 10.9.0.0/16 dev eth2",
    ]
    found = interfaces_file.hooks_of_links(stanza, links(links={"eth2": {}}), NetworkState())
    assert found[-2:] == [f"{stanza[1]} || true", stanza[2]]


def test_hooks_are_kept_once(task: Task, tmp_path: Path) -> None:
    """The first run moves hooks to a file that ifupdown reads after ours. A second run keeps an operator's edits there."""
    (tmp_path / "interfaces").write_text(f"source interfaces.d/*\n{HOOKS}")
    card = with_implicit_links(links(links={"eth2": {"addresses": ["10.8.0.2/24"]}}))
    for path, (text, _) in interfaces_file.foreign_config(Node(task), card, NetworkState()).files.items():
        Path(path).write_text(text)
    kept = tmp_path / "interfaces.d/nornir-stack-kept"
    assert "iface eth2 inet manual\n    up ip route replace default via 10.8.0.1 dev eth2\n\tpre-up" in kept.read_text()
    kept.write_text(kept.read_text() + "\tup echo mine\n")
    assert interfaces_file.foreign_config(Node(task), card, NetworkState()).files == {}
    over = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"], "addresses": ["10.8.0.2/24"]}}))
    ((path, (text, _)),) = interfaces_file.foreign_config(Node(task), over, NetworkState()).files.items()
    assert (path, text) == (str(kept), kept.read_text().replace("iface eth2", "iface br0"))


def test_the_files_that_ifupdown_reads() -> None:
    """Relative paths start at the folder of the file. In a directory, only names with letters, digits, _ and - count."""
    text = "source interfaces.d/*.cfg /etc/other\nsource-directory /etc/network/interfaces.d\n# source x\n"
    found = interfaces_file.source_patterns(text.splitlines(), interfaces_file.MAIN_FILE)
    assert found == [
        ("source", "/etc/network/interfaces.d/*.cfg"),
        ("source", "/etc/other"),
        ("source-directory", "/etc/network/interfaces.d"),
    ]
    assert [one.includes(interfaces_file.OUR_FILE) for one in found] == [False, False, True]
    assert not found[2].includes("/etc/network/interfaces.d/50-cloud.cfg")
    assert interfaces_file.SourcePattern("source", "/etc/network/interfaces.d/*").includes(interfaces_file.OUR_FILE)
    assert not interfaces_file.SourcePattern("source", "/etc/*").includes(interfaces_file.OUR_FILE)
    assert interfaces_file.configured_links(["auto a", "iface b inet dhcp", "iface b:1 inet static", "# iface c"]) == ["b", "b"]


def test_only_wildcards_are_expanded(tmp_path: Path) -> None:
    """A space does not split a path, and a command does not run. Directories are not listed."""
    for name in ("a", "b.cfg", "c d", "e~"):
        (tmp_path / name).write_text("")
    (tmp_path / "f").mkdir()
    words = ["source-directory", str(tmp_path), "source", f"{tmp_path}/c *", "source", f"{tmp_path}/*.cfg", "source", "$(id)"]
    done = subprocess.run(
        ["sh", "-ec", interfaces_file._LIST_SOURCES, "sh", *words], capture_output=True, text=True, check=True
    )
    assert done.stdout.splitlines() == [f"{tmp_path}/{name}" for name in ("a", "c d", "b.cfg")]


@pytest.fixture
def task(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Task]:
    """Return a task on this machine, with the files of ifupdown in a temporary folder."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(interfaces_file, "MAIN_FILE", str(tmp_path / "interfaces"))
    monkeypatch.setattr(interfaces_file, "OUR_FILE", str(tmp_path / "interfaces.d/nornir-stack"))
    (tmp_path / "interfaces.d").mkdir()
    register_connections()
    nr = fleet({"db": ["one"]}, {"one": {"connection": "local"}})
    made = Task(status, nr, global_dry_run=False, processors=Processors([]))
    made.host = nr.inventory.hosts["one"]
    yield made
    nr.close_connections()


def test_all_files_of_ifupdown_lose_declared_links(task: Task, tmp_path: Path) -> None:
    """Declared links are removed from every file, also from that of cloud-init and from a file that it sources."""
    texts = {
        "interfaces": "auto lo\niface lo inet loopback\nsource interfaces.d/*\n",
        "interfaces.d/50-cloud-init": f"auto eth0 eth1\niface eth0 inet dhcp\niface eth1 inet dhcp\nsource {tmp_path}/more\n",
        "more": "iface eth0 inet6 auto\n",
        "unread": "iface eth0 inet dhcp\n",
    }
    for name, text in texts.items():
        (tmp_path / name).write_text(text)
    wanted = with_implicit_links(links(links={"eth0": {"addresses": ["10.0.0.1/24"]}}))
    found = interfaces_file.foreign_config(Node(task), wanted, NetworkState())
    assert {path.removeprefix(f"{tmp_path}/"): text for path, (text, _) in found.files.items()} == {
        "interfaces.d/50-cloud-init": f"auto eth1\niface eth1 inet dhcp\nsource {tmp_path}/more\n",
        "more": "",
    }
    assert set(found.configured_links) == {"lo", "eth0", "eth1"}

    (tmp_path / "interfaces").write_text("auto lo\nsource interfaces.d/*.cfg\n")  # our file does not match this pattern
    (text, _) = interfaces_file.foreign_config(Node(task), wanted, NetworkState()).files[str(tmp_path / "interfaces")]
    assert text == f"auto lo\nsource interfaces.d/*.cfg\n{interfaces_file.INCLUDE}\n"


# NetworkManager


def test_networkmanager_activates_bridges_before_their_ports() -> None:
    """A port waits for its controller: first the bridge, then the port, then the interface."""
    order = networkmanager.connections(NETWORK_NODE)
    assert order.index("nornir-stack-br-ex") < order.index("nornir-stack-port-eth2") < order.index("nornir-stack-eth2")
    assert order.index("nornir-stack-port-br-ex") < order.index("nornir-stack-if-br-ex")
    host = networkmanager.connections(HOST)
    assert host.index("nornir-stack-br0") < host.index("nornir-stack-eth0")


def test_the_link_of_a_keyfile() -> None:
    """NetworkManager uses a changed keyfile only after the link is activated, so the link must be known."""
    assert [
        networkmanager.link_of_file(networkmanager.file_path(f"nornir-stack-{name}"))
        for name in ("br0", "port-eth2", "if-br-ex")
    ] == [
        "br0",
        "eth2",
        "br-ex",
    ]
    assert networkmanager.link_of_file("/etc/nornir-stack/network.json") == ""
    assert (BACKENDS["networkmanager"].link_of_file, BACKENDS["networkd"].link_of_file("/x")) == (
        networkmanager.link_of_file,
        "",
    )


def test_mac_addresses_and_default_routes() -> None:
    """A bridge has its own key for the MAC address. A declared default route replaces that of DHCP."""
    mac = "52:54:00:0a:0b:0d"
    declared = with_implicit_links(
        links(
            links={
                "eth1": {"mac": mac, "mtu": 9000, "addresses": ["10.0.0.1/24"]},
                "eth2": {"dhcp": True},
                "br0": {"kind": "bridge", "ports": ["eth3"], "mac": mac},
            },
            routes=[{"to": "default", "via": "10.0.0.254"}],
        )
    )
    files = networkmanager.render(declared)
    assert {f"cloned-mac-address={mac.upper()}", "mtu=9000"} <= set(lines(files, networkmanager.file_path("nornir-stack-eth1")))
    bridge = lines(files, networkmanager.file_path("nornir-stack-br0"))
    assert (f"mac-address={mac.upper()}" in bridge, "[ethernet]" in bridge) == (True, False)
    assert "never-default=true" in lines(files, networkmanager.file_path("nornir-stack-eth2"))
    assert "never-default=true" not in lines(files, networkmanager.file_path("nornir-stack-eth1"))
    assert shell(ifcfg.render(declared), "eth2")["DEFROUTE"] == "no"
    alone = with_implicit_links(links(links={"eth2": {"dhcp": True}}))
    assert "DEFROUTE" not in shell(ifcfg.render(alone), "eth2")


# netplan


CLOUD_INIT = """\
# written by an installer
network:
  version: 2
  ethernets:
    eth0:
      match: {macaddress: "52:54:00:0a:0b:0c"}
      set-name: "eth0"
      addresses: [192.0.2.5/24]
      nameservers: {addresses: [192.0.2.53]}
      routes:
      - {to: default, via: 192.0.2.1}
    eth1:
      addresses: [198.51.100.5/24]
"""


def test_other_files_of_netplan_lose_declared_links() -> None:
    """Lists of several files are added up. Names, DNS, other links and comments stay."""
    left = netplan.without_links(CLOUD_INIT, {"eth0", "br0"})
    assert left.splitlines()[0] == "# written by an installer"
    assert YAML().load(left)["network"]["ethernets"] == {
        "eth0": {
            "match": {"macaddress": "52:54:00:0a:0b:0c"},
            "set-name": "eth0",
            "nameservers": {"addresses": ["192.0.2.53"]},
        },
        "eth1": {"addresses": ["198.51.100.5/24"]},
    }
    assert netplan.without_links(left, {"eth0", "br0"}) is left
    leased = "network:\n  ethernets:\n    eth0:\n      dhcp4: true\n      wakeonlan: true\n"
    assert netplan.without_links(leased, {"eth0"}) is leased  # our file is read later, and disables DHCP
    assert netplan.without_links(leased, {"eth0"}, is_later=True) == leased.replace("      dhcp4: true\n", "")
    assert netplan.without_links(CLOUD_INIT, {"eth9"}) is CLOUD_INIT


def test_links_with_another_id_in_netplan() -> None:
    """A definition is for a link if `set-name` or a `match` has its name. A `match` of a MAC address is not enough."""
    other = "network: {ethernets: {id0: {match: {macaddress: a}, set-name: eth0}, id1: {match: {name: eth1}}, eth2: {}}}"
    macs: dict[str, set[str]] = {"eth0": set(), "eth1": set(), "eth2": set()}
    assert list(netplan.competing_definitions(other, macs)) == [
        "the definition id0 is for eth0. Rename it to eth0.",
        "the definition id1 is for eth1. Rename it to eth1.",
    ]
    assert list(netplan.competing_definitions(CLOUD_INIT, macs)) == []
    assert list(netplan.competing_definitions("", macs)) == []


def test_definitions_for_many_nics_in_netplan() -> None:
    """The first ID in alphabetical order counts (canonical/subiquity #2257). A match is by name, MAC address or driver."""
    text = "network: {{ethernets: {{{}: {{match: {{{}}}, dhcp4: true}}}}}}"
    nic = {"eth2": {"52:54:00:0a:0b:0c"}}
    comes_first = ["the definition all-eth matches eth2 too, and comes first. Rename it to zz-all-eth."]
    assert list(netplan.competing_definitions(text.format("all-eth", "name: 'eth*'"), nic)) == comes_first
    assert list(netplan.competing_definitions(text.format("all-eth", "driver: virtio_net"), nic)) == comes_first
    assert list(netplan.competing_definitions(text.format("zz-all-eth", "name: 'eth*'"), nic)) == []
    assert list(netplan.competing_definitions(text.format("all-en", "name: 'en*'"), nic)) == []
    by_mac = text.format("zz", "macaddress: '52:54:00:0a:0b:0c'")
    assert list(netplan.competing_definitions(by_mac, nic)) == ["the definition zz is for eth2. Rename it to eth2."]


def test_ipv6_addresses_without_quotes_in_netplan() -> None:
    """netplan accepts a colon in a flow sequence. The libyaml of ruamel.yaml.clib does not."""
    text = "network: {ethernets: {eth7: {addresses: [2001:db8::7/64]}}}"
    assert list(netplan.competing_definitions(text, {"eth2": set()})) == []


# Sources: issue 19. netplan reads both files.
ODD_NETPLAN = {
    "a key that appears twice": "network:\n  version: 2\n  ethernets:\n    eth2: {optional: true}\n  ethernets:\n"
    "    eth7: {optional: true}\n    eth2: {addresses: [10.0.0.9/24]}\n",
    "tabs between words": "network:\n  ethernets:\n    eth2:\n      dhcp4:\tfalse\n      optional: true\t\n"
    "      addresses: [10.0.0.9/24]\n    eth7: {optional: true}\n",
}


@pytest.mark.heavy
@pytest.mark.parametrize("case", ODD_NETPLAN)
def test_netplan_reads_what_our_parser_refuses(task: Task, case: str) -> None:
    """If our YAML parser refuses a file, netplan prints it. Then only the declared address is removed."""
    text = netplan._readable(Node(task), "/etc/netplan/60-more.yaml", ODD_NETPLAN[case])
    left = YAML(typ="safe", pure=True).load(netplan.without_links(text, {"eth2"}))["network"]["ethernets"]
    assert left["eth7"] == {"optional": True}
    assert (left["eth2"]["optional"], "addresses" in left["eth2"]) == (True, False)
    with pytest.raises(RefusedError, match=r"netplan cannot read /etc/netplan/60-more\.yaml"):
        netplan._readable(Node(task), "/etc/netplan/60-more.yaml", "network: {ethernets: [")


@pytest.mark.heavy
@given(name=accepted(Device).filter(lambda name: name != "renderer"))  # netplan has an option of this name beside the links
def test_netplan_reads_the_links(tmp_path_factory: pytest.TempPathFactory, name: str) -> None:
    """netplan makes the files of networkd from ours. Each name that the settings accept is one link with its address."""
    root = tmp_path_factory.mktemp("netplan")
    path = root / netplan.OUR_FILE[1:]
    path.parent.mkdir(parents=True)
    settings = links(links={name: {"kind": "bridge", "addresses": ["192.0.2.5/24"], "mtu": 1400}})
    path.write_text(netplan.render(settings)[netplan.OUR_FILE].text)
    path.chmod(0o600)
    read("netplan", "generate", "--root-dir", str(root))
    found = (root / f"run/systemd/network/10-netplan-{name}.network").read_text().splitlines()
    assert {f"Name={name}", "Address=192.0.2.5/24"} <= set(found)


def test_name_servers_follow_the_address_to_a_bridge_in_netplan() -> None:
    """A port has no name servers. They stay in the NIC's other file, in case the NIC gets its address back."""
    (text, _) = netplan.render(HOST, {**NAMES, "eth4": NAMES["br0"]})[netplan.OUR_FILE]
    network = YAML(typ="safe", pure=True).load(text)["network"]
    assert network["bridges"]["br0"]["nameservers"] == {
        "addresses": ["192.0.2.53", "2001:db8::53"],
        "search": ["example.net", "example.org"],
    }
    assert "nameservers" not in network["ethernets"]["eth4"]
    declared = links(links={"eth4": {"addresses": ["192.0.2.1/24"], "name_servers": ["192.0.2.54"]}})
    (text, _) = netplan.render(declared, {"eth4": DnsConfig(("192.0.2.54",))})[netplan.OUR_FILE]
    assert YAML(typ="safe", pure=True).load(text)["network"]["ethernets"]["eth4"]["nameservers"] == {
        "addresses": ["192.0.2.54"]
    }


# Red Hat's network scripts


@pytest.mark.parametrize("case", cases("networking/ifcfg.yaml"))
def test_ifcfg_files_have_the_documented_variables(case: dict[str, Any]) -> None:
    """The cases have all variables of a file: README.RHEL.rst of Open vSwitch, sysconfig.txt of initscripts."""
    files = ifcfg.render(with_implicit_links(links(links=case["links"])))
    assert shell(files, case["file"]) == {"NM_CONTROLLED": "no", **case["is"]}


def test_ifcfg_files_of_open_vswitch() -> None:
    """rhel/README.RHEL.rst of openvswitch: DEVICETYPE is always ovs, and each TYPE has its own variables."""
    files = ifcfg.render(NETWORK_NODE)
    assert shell(files, "br-ex") | {"DEVICETYPE": "ovs", "TYPE": "OVSBridge", "ONBOOT": "yes"} == shell(files, "br-ex")
    assert "IPADDR" not in shell(files, "br-ex")
    assert shell(files, "eth2") | {"DEVICETYPE": "ovs", "TYPE": "OVSPort", "OVS_BRIDGE": "br-ex"} == shell(files, "eth2")
    bond = shell(files, "bond1")
    assert (bond["TYPE"], bond["BOND_IFACES"], bond["OVS_BRIDGE"]) == ("OVSBond", "eth3 eth4", "br-ex2")
    assert bond["OVS_OPTIONS"] == "tag=30 bond_mode=balance-slb"
    assert "DEVICETYPE" not in shell(files, "eth3")  # only the file of its bond contains it
    patch = shell(files, "ex-to-ex2")
    assert (patch["TYPE"], patch["OVS_BRIDGE"], patch["OVS_PATCH_PEER"]) == ("OVSPatchPort", "br-ex", "ex2-to-ex")
    assert shell(ifcfg.render(NETWORK_NODE, "netdev"), "br-ex")["OVS_EXTRA"] == "set bridge br-ex datapath_type=netdev"


def test_ifcfg_files_of_bridges_bonds_and_vlans() -> None:
    """sysconfig.txt of initscripts: a port has BRIDGE=, or MASTER= and SLAVE=. A VLAN has PHYSDEV=."""
    files = ifcfg.render(HOST)
    assert shell(files, "eth0")["BRIDGE"] == "br0"
    assert (shell(files, "eth2")["MASTER"], shell(files, "eth2")["SLAVE"]) == ("bond0", "yes")
    assert shell(files, "bond0")["BONDING_OPTS"] == "mode=802.3ad miimon=100"
    vlan = shell(files, "data")
    assert (vlan["VLAN"], vlan["PHYSDEV"], vlan["IPADDR"], vlan["PREFIX"]) == ("yes", "bond0", "172.16.1.10", "24")
    assert shell(files, "br0")["IPV6ADDR"] == "fd00:5::10/64"
    assert shell(files, "eth4")["BOOTPROTO"] == "dhcp"
    assert lines(files, f"{SCRIPTS}/rule-data")[1:] == ["from 172.16.1.0/24 table 100 priority 1000"]


NAMES = {"br0": DnsConfig(("192.0.2.53", "2001:db8::53"), ("example.net", "example.org"))}


def test_each_backend_writes_dns_servers() -> None:
    """Sources: systemd.network(5), resolvconf(8), nm-settings-keyfile(5) (by IP version), sysconfig.txt."""
    text = lines(networkd.render(HOST, NAMES), networkd.file_path("br0", "network"))
    assert {"DNS=192.0.2.53", "DNS=2001:db8::53", "Domains=example.net example.org"} <= set(text)
    interfaces = ifupdown.render(HOST, dns=NAMES)[interfaces_file.OUR_FILE].text
    assert "    dns-nameservers 192.0.2.53 2001:db8::53\n    dns-search example.net example.org\n" in interfaces
    profile = networkmanager.render(HOST, dns=NAMES)[networkmanager.file_path("nornir-stack-br0")].text
    four, _, six = profile.partition("[ipv6]")
    assert ("dns=192.0.2.53;\ndns-search=example.net;example.org;\n" in four, "dns=2001:db8::53;\n" in six) == (True, True)
    script = shell(ifcfg.render(HOST, dns=NAMES), "br0")
    assert (script["DNS1"], script["DNS2"], script["DOMAIN"]) == ("192.0.2.53", "2001:db8::53", "example.net example.org")
    assert "dns" not in networkmanager.render(HOST)[networkmanager.file_path("nornir-stack-br0")].text


def test_the_route_to_a_gateway_comes_first() -> None:
    """The kernel refuses a default route if no route reaches its gateway yet."""
    files = ifcfg.render(NETWORK_NODE)
    assert lines(files, f"{SCRIPTS}/route-br-ex")[1:] == ["111.0.0.0/29 dev br-ex", "default via 111.0.0.1 dev br-ex"]
    ordered = [ip_route(route, "br-ex") for route in routes_of("br-ex", NETWORK_NODE)]
    assert ordered == ["111.0.0.0/29 dev br-ex", "default via 111.0.0.1 dev br-ex"]
    text = ifupdown.render(NETWORK_NODE)[interfaces_file.OUR_FILE].text
    assert text.index("111.0.0.0/29 dev br-ex") < text.index("default via 111.0.0.1")


def test_ifcfg_values_with_spaces_are_quoted() -> None:
    """A shell reads ifcfg files."""
    files = ifcfg.render(links(links={"bond0": {"kind": "bond", "ports": ["a", "b"]}, "a": {}, "b": {}}))
    assert 'BONDING_OPTS="mode=active-backup miimon=100"' in lines(files, f"{SCRIPTS}/ifcfg-bond0")


def test_blackhole_routes_stay(task: Task, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each manager keeps a blackhole route of others, and drops the other routes that our files replace.

    Source: https://github.com/svinota/pyroute2/issues/417
    """
    card = links(links={"eth2": {"addresses": ["10.8.0.2/24"]}}, routes=[{"to": "10.50.0.0/16", "via": "10.8.0.9"}])
    routes = "[{to: 10.60.0.0/16, via: 10.8.0.9}, {to: 10.61.0.0/16, type: blackhole}]"
    text = netplan.without_links(f"network:\n  ethernets:\n    eth2:\n      routes: {routes}\n", ["eth2"])
    assert YAML().load(text)["network"]["ethernets"]["eth2"]["routes"] == [{"to": "10.61.0.0/16", "type": "blackhole"}]
    assert netplan.without_links(f"{text}\n\n", ["eth2"]) == f"{text}\n\n"

    profile = "[ipv4]\nroute1=10.60.0.0/16,10.8.0.9\nroute2=10.61.0.0/16\nroute2_options=type=blackhole\n"
    files = render_files(networkmanager.BACKEND, card, NetworkState(link_files={"eth2": profile}))
    kept = ["[ipv4]", "route10002=10.61.0.0/16", "route10002_options=type=blackhole"]
    assert lines(files, networkmanager.file_path("nornir-stack-eth2"))[-3:] == kept

    stanza = ["iface eth2 inet manual", "  up ip route add blackhole 10.61.0.0/16"]
    assert interfaces_file.hooks_of_links(stanza, card, NetworkState())[-1] == f"{stanza[1]} || true"

    monkeypatch.setattr(ifcfg, "_FOLDER", str(tmp_path))
    (tmp_path / "route-eth2").write_text("10.60.0.0/16 via 10.8.0.9\nblackhole 10.61.0.0/16\n")
    files = ifcfg.BACKEND.foreign_config(Node(task), card, NetworkState()).files
    assert lines(files, f"{tmp_path}/route-eth2")[1:] == ["10.50.0.0/16 via 10.8.0.9 dev eth2", "blackhole 10.61.0.0/16"]


def test_links_with_disabled_ipv6_are_read(task: Task, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel has one setting for each link."""
    for name, value in (("eth2.7", 1), ("eth3", 0)):
        (tmp_path / "conf" / name).mkdir(parents=True)
        (tmp_path / "conf" / name / "disable_ipv6").write_text(f"{value}\n")
    monkeypatch.setattr(observe, "_OBSERVE", observe._OBSERVE.replace("/proc/sys/net/ipv6", str(tmp_path)))
    assert status(task).value.ipv6_disabled == {"eth2.7"}
