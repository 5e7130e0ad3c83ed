"""VRRP, a protocol without ports, in each firewall."""

import pytest

from nornir_stack.errors import UsageError
from nornir_stack.tasks.system.firewalls import firewalld, iptables
from nornir_stack.tasks.system.firewalls.nftables import render_file
from nornir_stack.tasks.system.firewalls.rules import is_accepted, list_openings, rule_set
from tests.unit.system.test_firewall_nftables import namespace

VRRP = rule_set("vrrp", ["vrrp"], ["10.0.0.21", "10.0.0.22"])
OPENINGS = list_openings(VRRP)
DROP = "table inet a { chain b { type filter hook input priority 0; policy drop; tcp dport 22 accept; \n } \n }\n"


def test_the_name_of_the_protocol() -> None:
    """Reports show `vrrp from SOURCE`. The error for an invalid port lists the protocol."""
    assert list(OPENINGS) == ["vrrp from 10.0.0.21", "vrrp from 10.0.0.22"]
    both = rule_set("x", ["vrrp", "80/tcp"], ["10.0.0.21"])
    assert list(list_openings(both)) == ["80/tcp from 10.0.0.21", "vrrp from 10.0.0.21"]
    with pytest.raises(UsageError, match="galera, vrrp"):
        rule_set("x", ["carp"], ["10.0.0.21"])


@pytest.mark.heavy
def test_nftables() -> None:
    """The kernel accepts the rule and lists it unchanged. The permanent file creates the same rule."""
    with namespace() as kernel:
        kernel.load(DROP)
        (chain,) = kernel.chains.values()
        assert not any(is_accepted(opening, chain.accepts) for opening in OPENINGS.values())
        kernel.update(VRRP)
        assert kernel.has_exactly(VRRP)
        (opened,) = kernel.chains.values()
        assert all(is_accepted(opening, opened.accepts) for opening in OPENINGS.values())
        (other,) = list_openings(rule_set("x", ["vrrp"], ["10.0.0.23"])).values()
        assert not is_accepted(other, opened.accepts)
        kernel.load("flush ruleset\n" + DROP + render_file((chain,), VRRP))
        assert kernel.has_exactly(VRRP)


@pytest.mark.parametrize("protocol", ["112", "vrrp"])
def test_iptables(protocol: str) -> None:
    """iptables-save prints the number of the protocol, or its name if /etc/protocols exists."""
    closed = iptables.parse_chain("*filter\n:INPUT DROP [0:0]\nCOMMIT", 4)
    desired = iptables.desired_rules(closed, VRRP)
    rules = [iptables.render_rule(rule, VRRP.comment) for rule in desired]
    saved = "\n".join(["*filter", ":INPUT DROP [0:0]", *rules, "COMMIT"]).replace("-p 112", f"-p {protocol}")
    chain = iptables.parse_chain(saved, 4)
    assert chain.has_exactly(VRRP.comment, desired)
    assert all(is_accepted(opening, chain.accepts) for opening in OPENINGS.values())
    assert iptables.with_rules(saved.splitlines(), 4, VRRP.comment, desired) == saved.splitlines()
    assert "-I INPUT 1 -s 10.0.0.21/32 -p 112 -m comment" in iptables.render_edit(closed, VRRP.comment, desired)
    assert iptables.desired_rules(iptables.parse_chain("*filter\n:INPUT DROP [0:0]\nCOMMIT", 6), VRRP) == []


def test_firewalld() -> None:
    """Rich rules and the policy's file have the protocol instead of a port."""
    rules = firewalld.render_rich_rules(VRRP)
    assert rules[0] == 'rule family="ipv4" source address="10.0.0.21" protocol value="vrrp" accept'
    assert all(is_accepted(opening, firewalld.parse_accept_rules(rules)) for opening in OPENINGS.values())
    assert '<source address="10.0.0.22"/><protocol value="vrrp"/><accept/>' in firewalld.render_policy(VRRP)
