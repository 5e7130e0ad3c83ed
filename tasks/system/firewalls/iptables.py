"""iptables and ip6tables: our rules in the INPUT chain, and in the file that is loaded at boot."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_network

from nornir_stack.tasks.system.firewalls.rules import (
    ADDRESS_BITS,
    ALL_PORTS,
    GUEST_DEVICE,
    PORTLESS_PROTOCOLS,
    AcceptRule,
    ChainRule,
    InputChain,
    Ranges,
    RuleSet,
    address_ranges,
    all_addresses,
    format_ports,
    is_banned,
    merge_ranges,
    overlaps,
)
from nornir_stack.value_parsers import IPV4, IPV6

PROGRAMS = {IPV4: "iptables", IPV6: "ip6tables"}
_REJECTING = {"DROP", "REJECT", "RETURN", "QUEUE", "NFQUEUE", "TARPIT"}
_RULE = re.compile(r"^\s*(?:\[\d+:\d+\] )?(?:-A|--append)\s+(\S+)(.*)$")
_TARGET = re.compile(r"\s--?([jg])(?:ump|oto)?\s+(\S+)")  # a file can have the long options --jump and --goto
_COMMENT = re.compile(r' -m comment --comment (?:"((?:[^"\\]|\\.)*)"|(\S+))')
_QUOTED = re.compile(r'"(?:[^"\\]|\\.)*"')  # a comment or the prefix of a log, which can look like options
_ACCEPT = re.compile(
    r"-A INPUT(?: -s (?P<source>\S+))? -p (?P<protocol>\w+)"
    r"(?: -m (?:tcp|udp|multiport) --dports? (?P<ports>[\d:,]+))? -j ACCEPT"
)
_NEGATED = re.compile(r" ! (?!--mark|--physdev-)\S+(?: [^-\s]\S*)?")
_SOURCE = re.compile(r" -s (\S+)")
_PORTS = re.compile(r" -p (\w+) .*--dports? ([\d:,]+)")
# Packets that other programs select at run time: banned clients in an ipset, what kube-proxy marked, loopback addresses (KUBE-FIREWALL),
# and what comes from VMs and containers.
_OTHERS = re.compile(rf" --match-set \S+ src\b| --mark | -d 127\.| --physdev-| -i {GUEST_DEVICE}")
_MULTIPORT = 15  # xt_multiport: at most 15 ports, and a range counts as two


def parse_chain(saved: str, version: int, openings: Collection[AcceptRule] | None = None) -> InputChain:
    """Parse INPUT from the output of iptables-save, or from a file in that format.

    With openings, only rules that can match one of them count as rejecting.
    """
    concerns = partial(_concerns, openings, version)
    policy, chains = "accept", dict[str, list[str]]()
    in_filter = False
    for line in saved.splitlines():
        if line.startswith("*"):
            in_filter = line.strip() == "*filter"
        elif in_filter and line.startswith(":INPUT "):
            policy = line.split()[1].lower()
        elif in_filter and (found := _RULE.match(line)):
            chains.setdefault(found[1], []).append(_normalize(line))
    rules = tuple(
        ChainRule(
            reference=rule,
            comment=next((found[1] or found[2] for found in [_COMMENT.search(rule)] if found), ""),
            may_reject=_may_reject(rule, chains, concerns),
            accepts=_parse_accept(rule, version),
        )
        for rule in chains.get("INPUT", ())
    )
    return InputChain(PROGRAMS[version], "INPUT", (version,), policy, rules)


def _normalize(line: str) -> str:
    """Remove the counters. Replace names of protocols without ports: iptables-save prints them if /etc/protocols exists."""
    rule = _RULE.sub(r"-A \1\2", line).rstrip()
    for name, number in PORTLESS_PROTOCOLS.items():
        rule = rule.replace(f" -p {name} ", f" -p {number} ")
    return rule


def _may_reject(
    rule: str, chains: Mapping[str, Sequence[str]], concerns: Callable[[str], bool], callers: tuple[str, ...] = ()
) -> bool:
    rule = _QUOTED.sub('""', rule)
    found = _TARGET.search(rule)
    if found is None or not concerns(rule):
        return False
    option, target = found.groups()
    if option == "g" or target in _REJECTING:
        return not (callers and target == "RETURN")
    called = chains.get(target, ()) if target not in callers else ()
    return any(_may_reject(deeper, chains, concerns, (*callers, target)) for deeper in called)


def _concerns(openings: Collection[AcceptRule] | None, version: int, rule: str) -> bool:
    """Return whether a rule can match a packet of the openings. Conditions that we do not know may match."""
    if openings is None:
        return True
    rule = _NEGATED.sub("", rule)  # such a condition can match any packet but a few
    source, ports = _SOURCE.search(rule), _PORTS.search(rule)
    if _OTHERS.search(rule):
        return False
    banned = address_ranges([ip_network(source[1])]) if source else all_addresses(version)
    closed = _parse_ports(ports[2]) if ports else ALL_PORTS
    return any(
        opening.version == version
        and (ports is None or ports[1] == opening.protocol)
        and is_banned(opening.sources, banned)
        and overlaps(opening.ports, closed)
        for opening in openings
    )


def _parse_accept(rule: str, version: int) -> tuple[AcceptRule, ...]:
    found = _ACCEPT.fullmatch(_COMMENT.sub("", rule))
    if not found:
        return ()
    names = {str(number): name for name, number in PORTLESS_PROTOCOLS.items()}
    ports = _parse_ports(found["ports"] or "") or ALL_PORTS
    sources = address_ranges([ip_network(found["source"], strict=False)]) if found["source"] else all_addresses(version)
    return (AcceptRule(version, names.get(found["protocol"], found["protocol"]), ports, sources),)


def _parse_ports(text: str) -> Ranges:
    spans = [span.partition(":") for span in text.split(",") if span]
    return merge_ranges([(int(first), int(last or first)) for first, _, last in spans])


def desired_rules(chain: InputChain, rules: RuleSet) -> list[AcceptRule]:
    """List the rules for a chain: one for each source, protocol and group of ports. None if the chain accepts everything."""
    (version,) = chain.versions
    return [
        AcceptRule(version, protocol, part, address_ranges([source]))
        for source in rules.sources
        for protocol, ranges in rules.ports.items()
        for part in split_ports(ranges)
        if source.version == version and chain.is_filtering
    ]


def split_ports(ranges: Ranges) -> list[Ranges]:
    """Divide ports into groups that fit into one rule."""
    parts: list[Ranges] = [()]
    free = _MULTIPORT
    for first, last in ranges:
        size = 1 if first == last else 2
        if size > free:
            parts.append(())
            free = _MULTIPORT
        parts[-1] = (*parts[-1], (first, last))
        free -= size
    return parts


def render_rule(rule: AcceptRule, comment: str) -> str:
    """Render a rule exactly as iptables-save prints it."""
    ((first, last),) = rule.sources
    address = IPv4Address(first) if rule.version == IPV4 else IPv6Address(first)
    source = f"{address}/{ADDRESS_BITS[rule.version] - (last - first).bit_length()}"
    match = f"{rule.protocol} -m multiport --dports {','.join(format_ports(rule.ports, ':'))}"
    if rule.protocol in PORTLESS_PROTOCOLS:
        match = str(PORTLESS_PROTOCOLS[rule.protocol])
    return f'-A INPUT -s {source} -p {match} -m comment --comment "{comment}" -j ACCEPT'


def render_edit(chain: InputChain, comment: str, desired: Sequence[AcceptRule]) -> str:
    """Render the input of `iptables-restore --noflush`, which replaces our rules and touches no others."""
    own = chain.find_own(comment)
    place = chain.first_reject - sum(rule in chain.rules[: chain.first_reject] for rule in own) + 1
    deletions = [rule.reference.replace("-A", "-D", 1) for rule in own]
    texts = [render_rule(rule, comment) for rule in desired]
    insertions = [text.replace("-A INPUT", f"-I INPUT {place + index}", 1) for index, text in enumerate(texts)]
    return "".join(f"{line}\n" for line in ["*filter", *deletions, *insertions, "COMMIT"])


def with_rules(lines: list[str], version: int, comment: str, desired: Sequence[AcceptRule]) -> list[str]:
    """Return the lines of the permanent file with our rules before the first one that rejects. All other lines stay."""
    chain = parse_chain("\n".join(lines), version)
    if chain.has_exactly(comment, desired):
        return lines
    own = {rule.reference for rule in chain.find_own(comment)}
    rejecting = {rule.reference for rule in chain.rules if rule.may_reject}
    references = [(line, _normalize(line) if _RULE.match(line) else "") for line in lines]
    kept = [(line, reference) for line, reference in references if reference not in own]
    texts = [render_rule(rule, comment) for rule in desired]
    start = next((index for index, (line, _) in enumerate(kept) if line.strip() == "*filter"), None)
    if start is None:
        return [*(line for line, _ in kept), "*filter", *texts, "COMMIT"]
    ends = (i for i, (line, rule) in enumerate(kept) if i > start and (rule in rejecting or line.strip() == "COMMIT"))
    place = next(ends, len(kept))
    return [*(line for line, _ in kept[:place]), *texts, *(line for line, _ in kept[place:])]
