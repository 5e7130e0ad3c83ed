"""Whether the firewall of a cloud admits the members of a cluster. `openstack.deploy_firewall` writes its rules."""

import re
from collections.abc import Mapping
from ipaddress import ip_address, ip_network

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Run, Selector, bind, find_text, role
from nornir_stack.text import join_words
from nornir_stack.value_parsers import AnyNetwork

CLOUD_RULES = "/etc/nornir-stack/ports.nft"
_ACCEPT = re.compile(r' saddr \{ (?P<sources>[^}]+) \} accept comment "(?P<service>[^"]+)"')


def require_admitted(run: Run, members: Selector, *, service: str, addresses: Mapping[str, str]) -> None:
    """Refuse if the rules of a member deny another one. `service` is the name of their ports in the rules."""
    if len(addresses) > 1 and role("controller").resolve(run.inventory):
        run.stage("firewall", [bind(check_admitted, service=service, addresses=dict(addresses))], members)


def check_admitted(task: Task, *, service: str, addresses: Mapping[str, str]) -> None:
    """Compare the rules of this host with the addresses of the members.

    Raises:
        RefusedError: They deny a member.
    """
    node = Node(task)
    if node.gate.pending:  # the run would have updated the rules
        return
    networks: list[AnyNetwork] = []
    for rule in _ACCEPT.finditer(find_text(node, CLOUD_RULES) or ""):
        if rule["service"] == service:
            networks += map(ip_network, rule["sources"].split(", "))
    denied = []
    for name, address in addresses.items():
        if name != node.name and not any(ip_address(address) in network for network in networks):
            denied.append(f"{name} ({address})")
    if networks and denied:
        problem = f"{node.name}: the firewall of the cloud keeps {join_words(denied)} out of {service}."
        raise RefusedError(problem, run="openstack.deploy_firewall")
