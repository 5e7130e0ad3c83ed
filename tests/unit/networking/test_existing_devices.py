"""A bond or a VLAN that others defined still exists after the next boot, or the run refuses."""

import pytest

from nornir_stack.tasks.networking.backends.interfaces_file import MAIN_FILE, OUR_FILE
from nornir_stack.tasks.networking.links import links
from tests.unit.networking.model import IFUPDOWN, NETWORKMANAGER, device, observation
from tests.unit.networking.test_links import ETH0, Hosts
from tests.unit.scripted import reasons

BOND = {"info_kind": "bond", "info_data": {"mode": "802.3ad", "miimon": 100}}
PORTS = [device("eth1", master="bond0"), device("eth2", master="bond0")]
BRIDGED = {"links": {"br0": {"kind": "bridge", "ports": ["bond0"], "mac": "02:00:00:00:00:01"}}}
DECLARED = {"links": {**BRIDGED["links"], "bond0": {"kind": "bond", "ports": ["eth1", "eth2"], "bond_mode": "802.3ad"}}}
STANZA = "auto bond0\niface bond0 inet manual\n  bond-slaves eth1 eth2\n  bond_mode 4\n  bond-lacp-rate 1\n"
KEPT = "iface bond0 inet manual\n    bond-slaves eth1 eth2\n    bond-mode 4\n    bond-lacp-rate 1\n"
BRIDGE = device("br0", kind="bridge", address="02:00:00:00:00:01")
BEFORE = [ETH0, *PORTS, device("bond0", linkinfo=BOND)]
AFTER = [ETH0, *PORTS, device("bond0", linkinfo=BOND, master="br0"), BRIDGE]


@pytest.fixture
def create(scripted, monkeypatch):
    def create_site(declared, interfaces="", before=BEFORE, after=AFTER, **sections):
        sections = sections or {"units": IFUPDOWN, "files": "/sbin/ifup"}
        site, _ = Hosts(scripted, monkeypatch).create(
            declared, observation(*before, **sections), observation(*after, **sections)
        )
        site["n1"].files[MAIN_FILE] = interfaces
        site["n1"].folders.add("/etc/network/interfaces.d")
        site["n1"].answer("list the files of interfaces(5)")
        return site

    return create_site


def apply(site):
    """Run twice, and return our file."""
    assert reasons(site.run(links)) == ""
    assert site.run(links).changed == ()
    return site["n1"].files[OUR_FILE]


def test_an_undeclared_bond_keeps_its_options(create) -> None:
    """They come before our stanzas, which need the device. They stay when the inventory no longer mentions the bond."""
    site = create(BRIDGED, STANZA)
    ours = apply(site)
    assert ours.index(KEPT) < ours.index("auto bond0") < ours.index("auto br0")
    assert "bond" not in site["n1"].files[MAIN_FILE]
    site.nr.inventory.hosts["n1"].data["networking"] = {}
    site["n1"].answer(
        "read the network", observation(ETH0, *PORTS, device("bond0", linkinfo=BOND), units=IFUPDOWN, files="/sbin/ifup")
    )
    assert f"auto bond0\n{KEPT}" in apply(site)


def test_ports_that_name_their_bond_start_before_the_bridge(create) -> None:
    ports = "".join(f"auto {port}\niface {port} inet manual\n  bond-master bond0\n" for port in ("eth1", "eth2"))
    ours = apply(create(BRIDGED, ports + STANZA.replace("eth1 eth2", "none")))
    assert ours.index("auto eth1 eth2\n") < ours.index("auto br0")


def test_a_declared_bond_keeps_what_the_inventory_cannot_say(create) -> None:
    """Without its declaration, nothing would give the bond its ports."""
    site = create(DECLARED, STANZA + "  bond-xmit-hash-policy layer3+4\n")
    assert "bond-mode 802.3ad\n    bond-miimon 100\n    bond-lacp-rate 1\n    bond-xmit-hash-policy layer3+4\n" in apply(site)
    site.nr.inventory.hosts["n1"].data["networking"] = BRIDGED
    assert "no file would create it" in site.refusal(links)


@pytest.mark.parametrize(("name", "option"), [("lan", "vlan-raw-device eth1"), ("eth1.5", "")])
def test_a_vlan_keeps_its_definition(create, name, option) -> None:
    declared = {"links": {"br0": {**BRIDGED["links"]["br0"], "ports": [name]}}}
    before = [ETH0, device("eth1"), device(name, kind="vlan")]
    after = [ETH0, device("eth1"), device(name, kind="vlan", master="br0"), BRIDGE]
    assert option in apply(create(declared, f"auto {name}\niface {name} inet manual\n  {option}\n", before, after))


@pytest.mark.parametrize("sections", [{}, {"units": NETWORKMANAGER}, {"units": "active\n"}])
def test_a_bond_without_a_definition_is_refused(create, sections) -> None:
    """The refusal has the declaration."""
    assert "{bond0: {kind: bond, ports: [eth1, eth2], bond_mode: 802.3ad}}" in create(BRIDGED, **sections).refusal(links)
