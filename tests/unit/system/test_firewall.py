"""Openings in the firewall, and the state of a host's firewall."""

import json

import pytest

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.tasks.system.firewalls import firewalld, ufw
from nornir_stack.tasks.system.firewalls.open_ports import PortStatus, check_other_chains, get_port_status
from nornir_stack.tasks.system.firewalls.rules import rule_set
from nornir_stack.tasks.system.firewalls.state import parse_firewall

NO_RULES = "\n@@units\nId=nftables.service\nActiveState=inactive\nUnitFileState=disabled\n\n@@policy\n"
DB = rule_set("db", ["3306/tcp"], ["10.0.0.1"])


def test_the_ports_of_galera() -> None:
    """`galera` means rsync, clients, SST, IST, and group communication over TCP and UDP."""
    rules = rule_set("db", ["galera"], ["10.0.32.0/24"])
    assert dict(rules.ports) == {"tcp": ((873, 873), (3306, 3306), (4444, 4444), (4567, 4568)), "udp": ((4567, 4567),)}
    assert rules.comment == "nornir-stack db"


def test_a_source_inside_another_is_dropped() -> None:
    """The larger network is enough."""
    rules = rule_set("db", ["3306/tcp"], ["10.0.32.23", "10.0.32.0/24", "fd00::1", "10.0.32.23/32"])
    assert [str(source) for source in rules.sources] == ["10.0.32.0/24", "fd00::1/128"]


@pytest.mark.parametrize(
    ("name", "ports", "sources", "message"),
    [
        ("db", ["3306"], ["10.0.0.1"], "ports: '3306' is not valid. Write 3306/tcp"),
        ("db", ["0/tcp"], ["10.0.0.1"], "Ports are 1 to 65535"),
        ("db", ["20-10/tcp"], ["10.0.0.1"], "with the lower port first"),
        ("db", ["3306/tcp"], ["db1"], "Write an address or a network"),
        ("db", ["3306/tcp"], ["10.0.0.1/24"], "has host bits set"),
        ("DB 1", ["3306/tcp"], ["10.0.0.1"], "purpose: 'DB 1' is not valid"),
        ("db", "3306/tcp", ["10.0.0.1"], "are lists"),
    ],
)
def test_invalid_arguments(name: str, ports: list[str], sources: list[str], message: str) -> None:
    """The error shows the correct format."""
    with pytest.raises(UsageError) as error:
        rule_set(name, ports, sources)
    assert message in str(error.value)


def test_without_a_firewall_all_ports_are_open() -> None:
    """A host without rules accepts everything."""
    state = parse_firewall(NO_RULES, DB)
    assert state.filters == ()
    assert get_port_status(state, DB) == PortStatus((), ("3306/tcp from 10.0.0.1",), ())


def test_every_firewall_must_accept() -> None:
    """A port is closed while one of two firewalls rejects it."""
    accept = '-A INPUT -s 10.0.0.1/32 -p tcp -m multiport --dports 3306 -m comment --comment "nornir-stack db" -j ACCEPT\n'
    table = "*filter\n:INPUT DROP [0:0]\n" + accept + "COMMIT\n"
    chain = (
        '{"nftables": [{"chain": {"family": "inet", "table": "a", "name": "b", "handle": 1, "type": "filter", '
        '"hook": "input", "prio": 0, "policy": "drop"}}]}'
    )
    one = parse_firewall(NO_RULES + "\n@@backend\niptables v1.8.9 (nf_tables)\n\n@@v4\n" + table, DB)
    both = parse_firewall(NO_RULES + f"\n@@nft\n{chain}\n\n@@backend\niptables v1.8.9 (nf_tables)\n\n@@v4\n{table}", DB)
    assert get_port_status(one, DB) == PortStatus(("iptables",), ("3306/tcp from 10.0.0.1",), ())
    assert get_port_status(both, DB) == PortStatus(("nftables", "iptables"), (), ("3306/tcp from 10.0.0.1",))


def test_the_rules_of_iptables_are_not_read_twice() -> None:
    """With iptables on nftables, nft also lists the chains of iptables. Our nftables code ignores these chains."""
    chain = (
        '{"nftables": [{"chain": {"family": "ip", "table": "filter", "name": "INPUT", "handle": 1, "type": "filter", '
        '"hook": "input", "prio": 0, "policy": "drop"}}]}'
    )
    saved = "*filter\n:INPUT DROP [0:0]\nCOMMIT\n"
    state = parse_firewall(NO_RULES + f"\n@@nft\n{chain}\n\n@@backend\niptables v1.8.9 (nf_tables)\n\n@@v4\n{saved}", DB)
    assert state.filters == ("iptables",)


UFW = """
@@v4
*filter
:INPUT DROP [0:0]
-A INPUT -j ufw-before-input
-A INPUT -j ufw-user-input
-A ufw-before-input -m conntrack --ctstate INVALID -j DROP
-A ufw-user-input -s 10.0.0.1/32 -p tcp -m multiport --dports 3306,4444 -j ACCEPT
-A ufw-user-input -p tcp -m tcp --dport 3306 -j DROP
COMMIT
@@ufw
Added user rules (see 'ufw status' for running firewall):
ufw allow from 10.0.0.1 to any port 3306,4444 proto tcp comment 'nornir-stack db'
ufw deny 3306/tcp
"""


def test_ufw_has_rules_of_its_own() -> None:
    """The rules in ufw's user chain decide. The words are those that `ufw show added` of ufw 0.36.2 prints."""
    state = parse_firewall(NO_RULES + UFW, DB)
    assert state.filters == ("ufw",)
    assert get_port_status(state, DB).closed == ()
    more = rule_set("db", ["3306/tcp"], ["10.0.0.2"])
    assert get_port_status(state, more).closed == ("3306/tcp from 10.0.0.2",)
    assert state.ufw_rules is not None
    old, new = "allow from 10.0.0.1 to any port 3306,4444 proto tcp", "allow from 10.0.0.2 to any port 3306 proto tcp"
    assert ufw.changes(state.ufw_rules, more) == ([old], [new])
    assert ufw.changes(state.ufw_rules, rule_set("other", ["3306/tcp", "4444/tcp"], ["10.0.0.1"])) == ([], [])
    assert ufw.changes({}, rule_set("vrrp", ["vrrp", "22/tcp"], ["10.0.0.1", "::/0"])) == (
        [],
        [
            "allow from 10.0.0.1 to any port 22 proto tcp",
            "allow from 10.0.0.1 proto vrrp",
            "allow 22/tcp",
            "allow from ::/0 proto vrrp",
        ],
    )


def test_firewalld_policy() -> None:
    """The policy's file has the rules that firewall-cmd lists."""
    wanted = rule_set("db", ["3306/tcp", "5900-5999/tcp"], ["10.0.0.1", "fd00::/64"])
    rules = firewalld.render_rich_rules(wanted)
    assert rules[0] == 'rule family="ipv4" source address="10.0.0.1" port port="3306" protocol="tcp" accept'
    assert rules[-1] == 'rule family="ipv6" source address="fd00::/64" port port="5900-5999" protocol="tcp" accept'
    text = firewalld.render_policy(wanted)
    assert '<rule family="ipv4"><source address="10.0.0.1"/><port port="3306" protocol="tcp"/><accept/></rule>' in text
    assert text.count("<rule ") == len(rules)
    assert len(firewalld.parse_accept_rules(rules)) == len(rules)


def test_runtime_only_settings() -> None:
    """A reload would remove these settings. Interfaces do not count, because firewalld restores their zones."""
    permanent = "public\n  target: default\n  interfaces: \n  services: ssh\n  ports: \n"
    runtime = "public (active)\n  target: default\n  interfaces: eth0\n  services: ssh\n  ports: 8080/tcp\n"
    assert firewalld.runtime_only_settings(runtime, permanent) == ["public: ports: 8080/tcp"]
    assert firewalld.runtime_only_settings(permanent.replace("public", "public (active)"), permanent) == []


def test_rules_of_iptables_legacy_count() -> None:
    """The command `iptables` does not show them, but the kernel applies them.

    Source: https://github.com/tonarino/innernet/issues/189
    """
    text = NO_RULES + "\n@@backend\niptables v1.8.9 (nf_tables)\n\n@@legacy4\n*filter\n:INPUT ACCEPT [0:0]\n{}COMMIT\n"
    drop, accept = "-A INPUT -p tcp -j DROP\n", "-A INPUT -p tcp -m tcp --dport 3306 -j ACCEPT\n"
    state = parse_firewall(text.format(drop), DB)
    assert get_port_status(state, DB).closed == ("3306/tcp from 10.0.0.1",)
    with pytest.raises(RefusedError, match="the chain 'INPUT' of iptables-legacy"):
        check_other_chains(state, DB, "db1")
    for rules in ("", accept + drop):
        check_other_chains(parse_firewall(text.format(rules), DB), DB, "db1")


@pytest.mark.parametrize(("table", "closed"), [("own", True), ("firewalld", False)])
def test_a_table_next_to_firewalld_counts(table: str, *, closed: bool) -> None:
    """A packet must pass the policy of firewalld, and also each other chain on the input hook.

    Source: https://github.com/FoobarOy/foomuuri/issues/7
    """
    chain = {
        "family": "inet",
        "table": table,
        "name": "input",
        "handle": 1,
        "type": "filter",
        "hook": "input",
        "policy": "drop",
    }
    units = "\n@@units\nId=firewalld.service\nActiveState=active\n"
    policy = "\n".join(firewalld.render_rich_rules(DB))
    state = parse_firewall(f"{units}\n@@others\n{json.dumps({'nftables': [{'chain': chain}]})}\n@@policy\n{policy}\n", DB)
    assert bool(get_port_status(state, DB).closed) == closed
