"""firewalld: a policy of our own, which comes before all zones.

Rich rules have no comments, so the name of the policy identifies our rules. A policy from ANY zone to HOST with a negative
priority comes before the rules of the zones, whatever the zone of an interface (firewalld.policies(5), since 0.9).
"""

import re
from collections.abc import Sequence
from ipaddress import ip_network

from nornir_stack.tasks.system.firewalls.rules import (
    ALL_PORTS,
    PORTLESS_PROTOCOLS,
    AcceptRule,
    RuleSet,
    address_ranges,
    format_network,
    format_ports,
)

FILE = "/etc/firewalld/policies/{}.xml"
_HEAD = """<?xml version="1.0" encoding="utf-8"?>
<policy priority="-100" target="CONTINUE">
  <short>{}</short>
  <description>Written by nornir_stack.</description>
  <ingress-zone name="ANY"/>
  <egress-zone name="HOST"/>"""
_RICH_RULE = re.compile(
    r'rule family="ipv([46])" source address="([^"]+)" '
    r'(?:port port="(\d+)(?:-(\d+))?" protocol|protocol value)="(\w+)" accept'
)


def policy_name(name: str) -> str:
    """Return the name of the policy for a rule set."""
    return f"nornir-{name}"


def _list_elements(rules: RuleSet) -> list[tuple[str, str, str]]:
    """List `family`, `source` and the match of each rule. XML and rich rules write them in the same way."""
    return [
        (
            f'rule family="ipv{source.version}"',
            f'source address="{format_network(source)}"',
            f'protocol value="{protocol}"' if protocol in PORTLESS_PROTOCOLS else f'port port="{port}" protocol="{protocol}"',
        )
        for source in rules.sources
        for protocol, ranges in rules.ports.items()
        for port in format_ports(ranges)
    ]


def render_rich_rules(rules: RuleSet) -> list[str]:
    """Render the rules as `firewall-cmd --list-rich-rules` prints them, one for each source and port."""
    return [f"{' '.join(elements)} accept" for elements in _list_elements(rules)]


def render_policy(rules: RuleSet) -> str:
    """Render the file of the policy."""
    lines = [f"  <{rule}><{source}/><{match}/><accept/></rule>" for rule, source, match in _list_elements(rules)]
    return "\n".join([_HEAD.format(rules.comment), *lines, "</policy>", ""])


def parse_accept_rules(rules: Sequence[str]) -> list[AcceptRule]:
    """Parse rich rules in our format."""
    return [
        AcceptRule(
            version=int(found[1]),
            protocol=found[5],
            ports=((int(found[3]), int(found[4] or found[3])),) if found[3] else ALL_PORTS,
            sources=address_ranges([ip_network(found[2])]),
        )
        for found in map(_RICH_RULE.fullmatch, rules)
        if found
    ]


def runtime_only_settings(runtime: str, permanent: str) -> list[str]:
    """List the settings that a reload of firewalld would remove.

    Interfaces are left out: firewalld restores their zones after a reload.

    Args:
        runtime: The output of `--list-all-zones` and `--direct --get-all-rules`.
        permanent: The same with `--permanent`.
    """
    return sorted(_parse_settings(runtime) - _parse_settings(permanent))


def _parse_settings(text: str) -> set[str]:
    zone, found = "", set[str]()
    for line in text.splitlines():
        setting = line.strip()
        if line and not line[0].isspace():
            zone = line.partition(" ")[0]
        elif setting and not setting.startswith("interfaces:") and setting.partition(":")[2].strip():
            found.add(f"{zone}: {setting}")
    return found
