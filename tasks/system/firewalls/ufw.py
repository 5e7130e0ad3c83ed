"""ufw: rules that ufw also loads at boot (ufw(8)).

ufw prints its rules as the words that add them. It compares rules without their comments.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace

from nornir_stack.tasks.system.firewalls import iptables
from nornir_stack.tasks.system.firewalls.rules import (
    PORTLESS_PROTOCOLS,
    AcceptRule,
    InputChain,
    RuleSet,
    format_network,
    format_ports,
)

_CHAINS = {4: "ufw-user-input", 6: "ufw6-user-input"}
_RULE = re.compile(r"ufw (.+?)(?: comment '(.*)')?")


def parse_chain(saved: str, version: int, openings: Collection[AcceptRule] | None = None) -> InputChain:
    """Parse the chain with the operator's and our rules from iptables-save. ufw's other chains accept only parts of a connection."""
    lines = [line.replace(f"-A {_CHAINS[version]} ", "-A INPUT ") for line in saved.splitlines() if "-A INPUT " not in line]
    return replace(iptables.parse_chain("\n".join(lines), version, openings), program="ufw")


def parse_rules(added: str) -> dict[str, str]:
    """Parse `ufw show added`: the words of each rule, with its comment."""
    return {found[1]: found[2] or "" for found in map(_RULE.fullmatch, added.splitlines()) if found}


def render_rules(rules: RuleSet) -> list[str]:
    """Render the rules as ufw prints them."""
    found = []
    for source in rules.sources:
        for protocol, ranges in rules.ports.items():
            if protocol in PORTLESS_PROTOCOLS:
                found.append(f"allow from {format_network(source)} proto {protocol}")
                continue
            for part in iptables.split_ports(ranges):
                ports = ",".join(format_ports(part, ":"))
                is_any = source.prefixlen == 0  # for ufw, this means both IP versions
                one = f"allow from {format_network(source)} to any port {ports} proto {protocol}"
                found.append(f"allow {ports}/{protocol}" if is_any else one)
    return list(dict.fromkeys(found))


def changes(added: Mapping[str, str], rules: RuleSet) -> tuple[list[str], list[str]]:
    """Return the rules to delete and those to add. A rule that somebody else added stays."""
    desired = render_rules(rules)
    stale = [rule for rule, comment in added.items() if comment == rules.comment and rule not in desired]
    return stale, [rule for rule in desired if rule not in added]
