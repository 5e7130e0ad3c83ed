"""Keep given-up members out: a record on each member and arbitrator, and routing rules that close Galera's port for them.

Galera's own `wsrep_allowlist` checks only incoming connections, and garbd does not have it. Routing rules need no firewall, and
survive the reload of one.
"""

import re
from collections.abc import Sequence
from dataclasses import asdict
from ipaddress import IPv4Address

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, find_text, has_file, observe, write_own_file
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.planning.given_up import merge_exclusions
from nornir_stack.tasks.galera.planning.member import Exclusion
from nornir_stack.tasks.system.door import write_unit_file

RECORD = "/var/lib/nornir-stack/galera-given-up.json"  # also in probe.sh
UNIT = "nornir-stack-galera-given-up.service"
_FORMAT = StoredFormat("the record of given-up members", version=1)
_PRIORITY = "45"  # before the rules that choose a table
_SHOWN_RULE = re.compile(r" to (\S+) ipproto \S+ ([sd]port) 4567\b")
_UNIT_TEXT = """\
# Written by nornir_stack (galera.recover). Keeps given-up members out after a reboot.
[Unit]
Description=Close Galera's port for given-up members
Before=network.target

[Service]
Type=oneshot
{commands}

[Install]
WantedBy=multi-user.target
"""


def parse_exclusions(text: str) -> tuple[Exclusion, ...]:
    """Parse the record.

    Raises:
        RefusedError: The record is damaged, or a later release wrote it.
    """
    try:
        return tuple(
            Exclusion(entry["name"], str(IPv4Address(entry["address"])), entry["time"], int(entry["seqno"]), entry["has_ended"])
            for entry in _FORMAT.parse_json(text, where=RECORD)["exclusions"]
        )
    except ValueError, KeyError, TypeError:
        raise RefusedError(f"{RECORD} is damaged. Copy it from another member.") from None


def read_exclusions(task: Task) -> Result[tuple[Exclusion, ...]]:
    """Read the record of this member or arbitrator."""
    node = Node(task)
    text = find_text(node, RECORD)
    return node.result(() if text is None else parse_exclusions(text))


def apply_exclusions(task: Task, *, exclusions: Sequence[Exclusion]) -> None:
    """Add exclusions to the record of this host, and close Galera's port for exactly those that have not ended."""
    node = Node(task)
    merged = merge_exclusions([*read_exclusions(task).value, *exclusions])
    node.make_directory(RECORD.rpartition("/")[0])
    write_own_file(node, RECORD, _FORMAT.format_json({"exclusions": [asdict(entry) for entry in merged]}))

    addresses = {exclusion.address for exclusion in merged if not exclusion.has_ended}
    wanted = {(address, port) for address in addresses for port in ("dport", "sport")}
    _write_unit(node, sorted(wanted))
    present = set(_SHOWN_RULE.findall(observe(node, "ip", "-4", "rule", "show", "priority", _PRIORITY).text))
    for verb, rules in (("add", wanted - present), ("delete", present - wanted)):
        for address, port in sorted(rules):
            node.change(*_rule_command(verb, address, port), keeps_connection=True)


def _rule_command(verb: str, address: str, port: str) -> list[str]:
    """Return the words that add or delete a rule. systemd-networkd deletes the rules of others, unless their protocol is `kernel`."""
    return f"ip -4 rule {verb} priority {_PRIORITY} to {address} ipproto 6 {port} 4567 prohibit protocol kernel".split()


def _write_unit(node: Node, rules: Sequence[tuple[str, str]]) -> None:
    """Write the unit that adds the rules at boot. Without rules, remove it."""
    path = f"/etc/systemd/system/{UNIT}"
    if rules:
        commands = "\n".join(f"ExecStart=-{' '.join(_rule_command('add', *rule))}" for rule in rules)
        write_unit_file(node, UNIT, _UNIT_TEXT.format(commands=commands))
        node.run_task(system.service, unit=UNIT, enabled=True)
    elif has_file(node, path):
        node.change("systemctl", "disable", UNIT, idempotent=True)
        node.remove_file(path)
        node.change("systemctl", "daemon-reload", idempotent=True)
