"""Example settings with every kind of link."""

from typing import Any

from nornir_stack import validation as schema
from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.applied_state import AppliedState


def links(**data: Any) -> NetworkSettings:
    """Return settings from inventory data."""
    value, complaints = schema.validate(NetworkSettings, data)
    assert value is not None, complaints
    return value


def applied(**kinds: str) -> AppliedState:
    """Return the state after a run that configured links of these kinds."""
    return AppliedState(settings=links(links={name: {"kind": kind} for name, kind in kinds.items()}))


# A physical host: a bridge with the management address, a bond, a VLAN, and a second default route in its own table.
HOST = with_implicit_links(
    links(
        links={
            "br0": {
                "kind": "bridge",
                "ports": ["eth0"],
                "addresses": ["192.168.5.10/24", "fd00:5::10/64"],
                "mtu": 1500,
                "mac": "52:54:00:0a:0b:0c",
            },
            "bond0": {"kind": "bond", "ports": ["eth2", "eth3"], "bond_mode": "802.3ad"},
            "data": {"kind": "vlan", "parent": "bond0", "vlan": 172, "addresses": ["172.16.1.10/24"]},
            "eth4": {"dhcp": True},
        },
        routes=[
            {"to": "default", "via": "192.168.5.1"},
            {"to": "10.0.0.0/8", "via": "172.16.1.1", "metric": 50},
            {"to": "default", "via": "172.16.1.1", "table": 100},
            {"to": "fd01::/48", "via": "fd00:5::1"},
        ],
        rules=[{"source": "172.16.1.0/24", "table": 100, "priority": 1000}],
    )
)
# The network node of the notebook: br-ex has no address, only a direct route and a default route.
NETWORK_NODE = with_implicit_links(
    links(
        links={
            "br-ex": {"kind": "ovs-bridge", "ports": ["eth2", "ex-to-ex2"]},
            "br-ex2": {"kind": "ovs-bridge", "ports": ["bond1", "ex2-to-ex"], "addresses": ["203.0.113.2/29"]},
            "bond1": {"kind": "ovs-bond", "ports": ["eth3", "eth4"], "bond_mode": "balance-slb", "vlan": 30},
            "ex-to-ex2": {"kind": "ovs-patch", "peer": "ex2-to-ex"},
            "ex2-to-ex": {"kind": "ovs-patch", "peer": "ex-to-ex2"},
            "eth2": {"tx_checksum_offload": False},
        },
        routes=[{"to": "default", "via": "111.0.0.1", "link": "br-ex"}, {"to": "111.0.0.0/29", "link": "br-ex"}],
    )
)
