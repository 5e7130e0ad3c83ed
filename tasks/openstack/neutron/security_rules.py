"""Rules of a security group, and which declared traffic they allow. No cloud is contacted here."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from nornir_stack.tasks.openstack.declared.neutron_settings import Project

_SSH_AND_ICMP: tuple[tuple[str, int | None], ...] = (("icmp", None), ("tcp", 22))  # protocol and port
DECLARED = "declared in the inventory"  # the description of our rules
_ALL_ADDRESSES = "0.0.0.0/0"
_PROTOCOL_NUMBERS = {"icmp": "1", "tcp": "6"}  # Neutron accepts both forms


@dataclass(frozen=True)
class IngressRule:
    """A rule of a security group that allows traffic from IPv4 addresses. `protocol` is `any` or as in Neutron.

    `first` and `last` are ports, or type and code of ICMP. None means all.
    """

    protocol: str
    first: int | None = None
    last: int | None = None
    source: str = _ALL_ADDRESSES

    def covers(self, protocol: str, port: int | None) -> bool:
        """Return whether the rule allows this traffic, from its source."""
        if self.protocol not in {"any", protocol, _PROTOCOL_NUMBERS[protocol]}:
            return False
        return self.first is None or (port is not None and self.first <= port <= (self.last or self.first))

    def __str__(self) -> str:
        ports = (
            "" if self.first is None else f" {self.first}" if self.last in {None, self.first} else f" {self.first}-{self.last}"
        )
        return f"{self.protocol}{ports}{'' if self.source == _ALL_ADDRESSES else f' from {self.source}'}"


def parse_ingress_rules(rules: Iterable[Any]) -> frozenset[IngressRule]:
    """Return Neutron's IPv4 rules that are for addresses. Rules for members of a group are left out."""
    return frozenset(
        IngressRule(rule.protocol or "any", rule.port_range_min, rule.port_range_max, rule.remote_ip_prefix or _ALL_ADDRESSES)
        for rule in rules
        if rule.ether_type == "IPv4" and not rule.remote_group_id and not rule.remote_address_group_id
    )


def missing_rules(desired: Project, rules: Iterable[IngressRule]) -> list[tuple[str, int | None]]:
    """Return protocol and port of the declared traffic that the security group does not allow from all addresses."""
    for_all = [rule for rule in rules if rule.source == _ALL_ADDRESSES]
    return [traffic for traffic in declared_traffic(desired) if not any(rule.covers(*traffic) for rule in for_all)]


def declared_traffic(desired: Project) -> list[tuple[str, int | None]]:
    """Return protocol and port of all that the inventory allows."""
    return [*(_SSH_AND_ICMP if desired.allow_ssh_and_icmp else ()), *(("tcp", port) for port in desired.allow_tcp)]
