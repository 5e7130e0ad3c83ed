"""A hypervisor with uplinks has a table of this library, which is not a firewall of the host."""

import json

import pytest

from nornir_stack.tasks.system.firewalls.nftables import parse_chains


@pytest.mark.parametrize(("table", "chains"), [("nornir_stack_external", 0), ("filter", 1)])
def test_the_table_of_uplinks_gets_no_openings(table: str, chains: int) -> None:
    """Otherwise `ceph.deploy` would refuse there, because no service loads that table at boot."""
    chain = {"family": "ip", "table": table, "name": "input", "hook": "input", "policy": "accept"}
    rule = {"family": "ip", "table": table, "chain": "input", "handle": 2, "expr": [{"reject": None}]}
    assert len(parse_chains(json.dumps({"nftables": [{"chain": chain}, {"rule": rule}]}), has_iptables=False)) == chains
