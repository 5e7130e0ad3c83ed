"""The iSCSI initiator of a compute node: open-iscsi's daemon, and a name that no other host has."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, is_active, read_script, read_text, sh
from nornir_stack.tasks import system
from nornir_stack.text import join_words, parse_pairs

NAME_FILE = "/etc/iscsi/initiatorname.iscsi"
DAEMON, SOCKET = "iscsid.service", "iscsid.socket"
_CREATE_NAME = read_script("create_initiator_name.sh")


def initiator(task: Task) -> Result[str]:
    """Give the host's iSCSI initiator a name, and start its daemon on demand. Return the name."""
    node = Node(task)
    if not _read_name(node):
        node.change(
            sh(_CREATE_NAME, NAME_FILE),
            description="create a name for the iSCSI initiator",
            diff=f"+{NAME_FILE}\n",
            idempotent=True,
        )
    # systemd cannot start the socket while the daemon runs without it.
    if not is_active(node, DAEMON):
        node.run_task(system.service, unit=SOCKET, state="started", enabled=True)
    return node.result(lambda: _read_name(node))


def initiator_name(task: Task) -> Result[str]:
    """Read the name of the host's iSCSI initiator. An empty text means that the host does not have a name."""
    node = Node(task)
    return node.result(_read_name(node))


def _read_name(node: Node) -> str:
    return parse_initiator_name(read_text(node, NAME_FILE))


def parse_initiator_name(text: str) -> str:
    r"""Return the name in open-iscsi's file, or an empty text.

    >>> parse_initiator_name("## DO NOT EDIT\nInitiatorName=iqn.1993-08.org.debian:01:ab\n")
    'iqn.1993-08.org.debian:01:ab'
    """
    return parse_pairs(text, "=").get("InitiatorName", "")


def require_distinct_initiators(run: Run, nodes: Selector) -> None:
    """Refuse if hosts share an initiator name. Hosts that do not answer or do not have open-iscsi yet do not count."""
    run.refuse(duplicate_initiator_problems(run.read(initiator_name, nodes, name="iSCSI names", allow_missing=True)))


def duplicate_initiator_problems(names: Mapping[str, str]) -> list[str]:
    """Return a problem for each name that several hosts have.

    During a live migration, both hosts use the same volume. With the same name, each ends the session of the other (RFC 7143,
    6.3.5).
    """
    by_name: dict[str, list[str]] = {}
    for host, name in names.items():
        if name:
            by_name.setdefault(name, []).append(host)
    return [
        f"{join_words(hosts)} have the same iSCSI initiator name {name}. They were probably created from the same image."
        f" Move all instances away from {hosts[-1]} and remove {NAME_FILE} there. Run the command again, then restart {DAEMON}."
        for name, hosts in by_name.items()
        if len(hosts) > 1
    ]
