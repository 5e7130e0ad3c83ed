"""The users that services have in Ceph, from this secret and from earlier ones."""

import json
import re
from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, Secret, observe, sh
from nornir_stack.tasks.ceph.users.clients import CEPH_COMMAND
from nornir_stack.tasks.ceph.users.derived_keys import USER_SUFFIX

_LIST = "ceph --connect-timeout=20 --format=json auth ls"
_SESSIONS = 'timeout 20 ceph --format=json daemon "/run/ceph/ceph-mon.$1.asok" sessions'


def service_keys(task: Task, *, services: Sequence[str]) -> Result[dict[str, Secret]]:
    """Show the key of each user of these services, by its name without `client.`."""
    node = Node(task)
    answer = observe(node, sh(_LIST, label="list the users of Ceph", secret_output=True))
    pattern = re.compile(rf"client\.({'|'.join(services)}){USER_SUFFIX}")
    keys = {}
    for user in json.loads(answer.stdout)["auth_dump"]:
        if pattern.fullmatch(user["entity"]):
            keys[user["entity"].removeprefix("client.")] = Secret(literal=user["key"])
    return node.result(keys)


def connected_users(task: Task) -> Result[dict[str, list[str]]]:
    """Show the addresses from which each user is connected to the monitor of this host. Each client keeps one such connection."""
    node = Node(task)
    addresses: dict[str, list[str]] = {}
    for session in json.loads(observe(node, sh(_SESSIONS, node.name, label="list the clients of the monitor")).stdout):
        if session["open"] and session["authenticated"]:
            address = session["socket_addr"]["addr"].rpartition(":")[0]
            addresses.setdefault(session["entity_name"].removeprefix("client."), []).append(address)
    return node.result(addresses)


def revoke_users(task: Task, *, users: Sequence[str]) -> None:
    """Delete users from Ceph. A client that still has one of them loses its disks at its next login."""
    node = Node(task)
    for user in users:
        node.change(*CEPH_COMMAND, "auth", "rm", f"client.{user}", description=f"revoke client.{user}", idempotent=True)
