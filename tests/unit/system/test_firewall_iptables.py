"""iptables: our rules in INPUT and in the permanent file."""

from typing import Any

import pytest

from nornir_stack.tasks.system.firewalls.iptables import (
    desired_rules,
    parse_chain,
    render_edit,
    render_rule,
    with_rules,
)
from nornir_stack.tasks.system.firewalls.rules import is_accepted, list_openings, rule_set
from tests.unit.system.cases import cases

GALERA = rule_set("galera", ["galera"], ["10.0.32.23", "10.1.0.0/16"])
COMMENT = GALERA.comment
RULES = [
    f'-A INPUT -s {source} -p {ports} -m comment --comment "nornir-stack galera" -j ACCEPT'
    for source in ("10.0.32.23/32", "10.1.0.0/16")
    for ports in ("tcp -m multiport --dports 873,3306,4444,4567:4568", "udp -m multiport --dports 4567")
]


def restore(saved: str, script: str) -> str:
    """Edit a table as `iptables-restore --noflush` does: -D by text and -I by number."""
    lines = saved.splitlines()
    for line in script.splitlines():
        if line.startswith("-D "):
            lines.remove(line.replace("-D", "-A", 1))
        elif line.startswith("-I INPUT "):
            _, _, number, words = line.split(" ", 3)
            inputs = [i for i, old in enumerate(lines) if old.startswith("-A INPUT ")]
            place = int(number) - 1
            assert place <= len(inputs)
            heads = [i for i, old in enumerate(lines) if old.startswith(":")]
            at = inputs[place] if place < len(inputs) else (inputs or heads)[-1] + 1
            lines.insert(at, f"-A INPUT {words}")
    return "\n".join(lines) + "\n"


@pytest.mark.parametrize("case", cases("firewall/iptables.yaml"))
def test_render_edit(case: dict[str, Any]) -> None:
    """Our rules come before the first one that rejects. Other rules stay, and the removal restores the table."""
    chain = parse_chain(case["rules"], 4)
    desired = desired_rules(chain, GALERA)
    assert chain.is_filtering == case.get("filters", True)
    if not chain.is_filtering:
        assert desired == []
        return
    after = restore(case["rules"], render_edit(chain, COMMENT, desired))
    lines = after.splitlines()
    assert lines[lines.index(RULES[0]) :][: len(RULES)] == RULES
    below = [line for line in lines[lines.index(RULES[-1]) + 1 :] if line.startswith("-A INPUT")]
    assert (below[0] if below else None) == case["before"]
    edited = parse_chain(after, 4)
    assert edited.has_exactly(COMMENT, desired)
    assert all(is_accepted(opening, edited.accepts) for opening in list_openings(GALERA).values())
    assert case["rules"] == restore(after, render_edit(edited, COMMENT, []))


@pytest.mark.parametrize("case", cases("firewall/iptables.yaml"))
def test_with_rules(case: dict[str, Any]) -> None:
    """The permanent file gets our rules once, before the first rule that rejects. All other lines stay."""
    lines = case["rules"].splitlines()
    desired = desired_rules(parse_chain("*filter\n:INPUT DROP [0:0]\n", 4), GALERA)
    after = with_rules(lines, 4, COMMENT, desired)
    assert lines == [line for line in after if line not in RULES]
    assert after[after.index(RULES[0]) :][: len(RULES)] == RULES
    if case.get("before"):
        assert after[after.index(RULES[-1]) + 1] == case["before"]
    assert after == with_rules(after, 4, COMMENT, desired)
    assert lines == with_rules(after, 4, COMMENT, [])


def test_a_file_without_a_filter_table() -> None:
    """The table is added at the end."""
    desired = desired_rules(parse_chain("*filter\n:INPUT DROP [0:0]\n", 4), GALERA)
    assert with_rules(["*nat", "COMMIT"], 4, COMMENT, desired) == ["*nat", "COMMIT", "*filter", *RULES, "COMMIT"]
    assert with_rules([], 4, COMMENT, []) == []


def test_rules_after_a_reject_are_moved() -> None:
    """Our rules have no effect after a rule that rejects, so they move before it."""
    saved = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -j REJECT\n" + "\n".join(RULES) + "\nCOMMIT\n"
    chain = parse_chain(saved, 4)
    desired = desired_rules(chain, GALERA)
    assert not chain.has_exactly(COMMENT, desired)
    after = restore(saved, render_edit(chain, COMMENT, desired))
    assert [line for line in after.splitlines() if line.startswith("-A")] == [*RULES, "-A INPUT -j REJECT"]


def test_many_ports() -> None:
    """A rule has at most 15 ports, and a range counts as two. More ports need more rules."""
    many = rule_set("many", [f"{port}/tcp" for port in range(1000, 1036, 2)] + ["2000-2010/tcp"], ["10.0.0.1"])
    rules = [render_rule(rule, "x") for rule in desired_rules(parse_chain("*filter\n:INPUT DROP [0:0]\n", 4), many)]
    assert len(rules) == 2
    assert "--dports 1030,1032,1034,2000:2010" in rules[1]


def test_rules_of_other_programs_do_not_close_a_port() -> None:
    """Banned clients (fail2ban, CrowdSec), marked packets (kube-proxy), VMs and containers (Neutron, Calico) do not concern Galera."""
    saved = """*filter
:INPUT ACCEPT [0:0]
-A INPUT -p tcp -m multiport --dports 22 -j f2b-sshd
-A INPUT -j KUBE-FIREWALL
-A INPUT -m set --match-set crowdsec-blacklists src -j DROP
-A INPUT -j LIBVIRT_INP
-A KUBE-FIREWALL ! -s 127.0.0.0/8 -d 127.0.0.0/8 -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP
-A KUBE-FIREWALL -m mark --mark 0x8000/0x8000 -j DROP
-A INPUT -j cali-INPUT
-A cali-INPUT -i cali+ -g cali-wl-to-host
-A INPUT -j neutron-openvswi-INPUT
-A neutron-openvswi-INPUT -m physdev --physdev-in tap0a1b2c3d-4e --physdev-is-bridged -j neutron-openvswi-o0a1b2c3d-4
-A neutron-openvswi-o0a1b2c3d-4 -j DROP
-A f2b-recidive -s 10.1.2.3/32 -j REJECT --reject-with icmp-port-unreachable
-A INPUT -p tcp -j f2b-recidive
-A LIBVIRT_INP -i virbr0 -p udp -m udp --dport 67 -j ACCEPT
-A f2b-sshd -s 10.0.32.23/32 -j REJECT --reject-with icmp-port-unreachable
-A f2b-sshd -j RETURN
COMMIT
"""
    openings = list_openings(rule_set("galera", ["galera"], ["10.0.32.23", "10.0.32.24", "10.1.0.0/16"])).values()
    assert not parse_chain(saved, 4, openings).is_filtering
    closed = saved.replace("--dports 22", "--dports 22,3306")
    assert parse_chain(closed, 4, openings).is_filtering


@pytest.mark.parametrize("comment", ["was -j ACCEPT", "not --dport 80", r"a \"b\" -s office -j ACCEPT"])
def test_a_comment_is_not_an_option(comment: str) -> None:
    """The rule drops all of TCP, whatever its comment says.

    Source: https://github.com/puppetlabs/puppetlabs-firewall/pull/1210
    """
    saved = f'*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p tcp -m comment --comment "{comment}" -j DROP\nCOMMIT\n'
    assert parse_chain(saved, 4, list_openings(GALERA).values()).is_filtering


@pytest.mark.parametrize("drop", ["--append INPUT --jump DROP", "  -A INPUT  -j  DROP"])
def test_a_file_with_long_options(drop: str) -> None:
    """iptables-restore reads these lines too. After them, our rules would have no effect at the next boot.

    Source: https://github.com/kilo-io/iptables_parser/pull/15
    """
    desired = desired_rules(parse_chain("*filter\n:INPUT DROP [0:0]\n", 4), GALERA)
    assert with_rules(["*filter", drop, "COMMIT"], 4, COMMENT, desired) == ["*filter", *RULES, drop, "COMMIT"]


@pytest.mark.parametrize(
    "condition",
    ["! -i lo -p tcp -m tcp ! --dport 22", "-m set ! --match-set allowed src", "! -d 127.0.0.0/8", "! -s 192.0.2.1/32"],
)
def test_a_negated_condition_can_close_a_port(condition: str) -> None:
    """The rule drops all packets that its condition does not name.

    Source: https://github.com/puppetlabs/puppetlabs-firewall/issues/141
    """
    saved = f"*filter\n:INPUT ACCEPT [0:0]\n-A INPUT {condition} -j DROP\nCOMMIT\n"
    assert parse_chain(saved, 4, list_openings(GALERA).values()).is_filtering
