"""Read everything that filters incoming packets on a host."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from nornir_stack import Node, read_script, sh
from nornir_stack.tasks.system.firewalls import iptables, nftables, ufw
from nornir_stack.tasks.system.firewalls.rules import InputChain, RuleSet, list_openings
from nornir_stack.text import parse_pairs
from nornir_stack.value_parsers import IPV4, IPV6

_PROBE = sh(read_script("probe.sh"), label="read the firewall")
_POLICY = 'firewall-cmd --policy="nornir-$1" --list-rich-rules 2>/dev/null || echo absent'


@dataclass(frozen=True)
class Firewall:
    """The firewall of a host."""

    active: frozenset[str]  # active services, such as `firewalld`
    failed: frozenset[str]
    enabled: Mapping[str, str]  # services that start at boot, with their start command
    policy: tuple[str, ...] | None  # the rich rules of our firewalld policy; None: it is not loaded
    chains: tuple[InputChain, ...]
    ufw_rules: Mapping[str, str] | None = None  # the rules of ufw with their comments; None: ufw is not active
    other_chains: tuple[InputChain, ...] = ()  # chains of a second firewall, which we do not change

    @property
    def filters(self) -> tuple[str, ...]:
        """The firewalls that filter. A packet must pass all of them."""
        if "firewalld" in self.active:
            return ("firewalld",)
        programs = {chain.program for chain in self.chains if chain.is_filtering}
        used = {"nftables": programs & {"nft"}, "ufw": programs & {"ufw"}, "iptables": programs - {"nft", "ufw"}}
        return tuple(name for name, found in used.items() if found)


def read_firewall(node: Node, rules: RuleSet) -> Firewall:
    """Read services, rules and our firewalld policy for these rules."""
    text = node.gate.recent(_PROBE, lambda: node.read(_PROBE).stdout)
    if text.endswith("\n@@policy\n"):
        text += node.read(sh(_POLICY, rules.name, label="read the policy of firewalld")).stdout
    return parse_firewall(text, rules)


def parse_firewall(text: str, rules: RuleSet) -> Firewall:
    """Parse the output of probe.sh. A chain filters only if it can reject what `rules` open."""
    openings = list_openings(rules).values()
    parts = dict(part.partition("\n")[::2] for part in text.split("\n@@")[1:])
    saved = {version: parts.get(f"v{version}", "") for version in (IPV4, IPV6)}
    parse_table = ufw.parse_chain if "ufw" in parts else iptables.parse_chain
    has_iptables = "nf_tables" in parts.get("backend", "") and any(":INPUT " in table for table in saved.values())
    units = [parse_pairs(block, "=") for block in parts.get("units", "").strip().split("\n\n")]
    services = {unit["Id"].removesuffix(".service"): unit for unit in units if "Id" in unit}
    policy = tuple(line.strip() for line in parts.get("policy", "").splitlines() if line.strip())
    active, failed = (
        frozenset(name for name, unit in services.items() if unit.get("ActiveState") == state) for state in ("active", "failed")
    )
    legacy = [
        replace(iptables.parse_chain(parts[f"legacy{version}"], version, openings), program=f"{program}-legacy")
        for version, program in iptables.PROGRAMS.items()
        if f"legacy{version}" in parts
    ]
    # The chains of iptables are left out, because they can be those of firewalld.
    next_to_firewalld = nftables.parse_chains(parts.get("others", "").strip(), has_iptables=True, openings=openings)
    return Firewall(
        active=active,
        failed=failed,
        enabled={n: unit.get("ExecStart", "") for n, unit in services.items() if unit.get("UnitFileState") == "enabled"},
        policy=None if policy == ("absent",) else policy,
        chains=(
            *nftables.parse_chains(parts.get("nft", "").strip(), has_iptables=has_iptables, openings=openings),
            *(parse_table(table, version, openings) for version, table in saved.items()),
        ),
        ufw_rules=ufw.parse_rules(parts["ufw"]) if "ufw" in parts else None,
        other_chains=(*legacy, *next_to_firewalld),
    )
