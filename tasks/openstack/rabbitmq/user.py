"""The users of RabbitMQ: one for the services, and one for each compute node."""

import hashlib
import json
from base64 import b64decode
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Secret, command, sh
from nornir_stack.tasks.openstack.rabbitmq.permissions import ALL, Permissions, node_bindings, node_permissions
from nornir_stack.tasks.openstack.services.account_names import (
    MESSAGES_USER,
    NODE_PREFIX,
    PRIVATE_VHOST,
    SHARED_VHOST,
    node_account,
)
from nornir_stack.tasks.openstack.topology import LIMITED_NODES, get_topology

_CONTROL = ("rabbitmqctl", "--quiet")
_SALT_BYTES = 4


@dataclass(frozen=True, kw_only=True)
class Account:
    """A user with its permissions by virtual host, and the routing keys that it may bind by exchange of the shared virtual host."""

    name: str
    password: Secret
    permissions: Mapping[str, Permissions]
    bindings: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Definitions:
    """What RabbitMQ has.

    Attributes:
        vhosts: The virtual hosts.
        hashes: User to the algorithm and the salted hash of its password.
        permissions: By user and virtual host.
        topics: User and exchange of the shared virtual host, to the routing keys that it may send and those that it may bind.
    """

    vhosts: tuple[str, ...] = (SHARED_VHOST,)
    hashes: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    permissions: Mapping[tuple[str, str], Permissions] = field(default_factory=dict)
    topics: Mapping[tuple[str, str], tuple[str, str]] = field(default_factory=dict)

    def accepts(self, user: str, password: str) -> bool:
        """Tell whether a user has this password (RabbitMQ's guide "Credentials and Passwords")."""
        if user not in self.hashes:
            return False
        algorithm, text = self.hashes[user]
        stored = b64decode(text)
        salt = stored[:_SALT_BYTES]
        return stored == salt + hashlib.new(algorithm, salt + password.encode()).digest()


def declared_accounts(inventory: Inventory) -> list[Account]:
    """Return the users that the cloud needs."""
    topology = get_topology(inventory)
    everything = {SHARED_VHOST: Permissions(), PRIVATE_VHOST: Permissions()}
    accounts = [Account(name=MESSAGES_USER, password=topology.messages_password(MESSAGES_USER), permissions=everything)]
    has_ovs_agent = topology.network_driver == "openvswitch"
    for host in LIMITED_NODES.resolve(inventory):
        name = node_account(host)
        account = Account(
            name=name,
            password=topology.messages_password(name),
            permissions={SHARED_VHOST: node_permissions(host, has_ovs_agent=has_ovs_agent)},
            bindings=node_bindings(host, has_ovs_agent=has_ovs_agent),
        )
        accounts.append(account)
    return accounts


def rabbitmq(task: Task, *, untouched: Collection[str] = ()) -> None:
    """Create the users in the running RabbitMQ. Delete those of former compute nodes, and guest if it has its default password.

    Args:
        untouched: Declared users that stay as they are, even if they are missing.
    """
    node = Node(task)
    accounts = declared_accounts(task.nornir.inventory)
    present = Definitions() if node.gate.pending else _read_definitions(node)
    if PRIVATE_VHOST not in present.vhosts:
        node.change(*_CONTROL, "add_vhost", PRIVATE_VHOST, description=f"the virtual host {PRIVATE_VHOST} of RabbitMQ")
    for account in accounts:
        if account.name in untouched:
            continue
        _set_password(node, account, present)
        _set_permissions(node, account, present)

    names = {account.name for account in accounts}
    for name in present.hashes:
        if name.startswith(NODE_PREFIX) and name not in names:
            _delete_user(node, name)
    if present.accepts("guest", "guest"):  # any user of this host would be an administrator
        _delete_user(node, "guest")


def delete_node_account(task: Task, *, node: str) -> None:
    """Delete the user of a compute node in RabbitMQ, which also closes its connections."""
    controller, name = Node(task), node_account(node)
    if name in _read_definitions(controller).hashes:
        _delete_user(controller, name)


def _set_password(node: Node, account: Account, present: Definitions) -> None:
    password = account.password.reveal()
    if present.accepts(account.name, password):
        return
    verb = "add_user"
    if account.name in present.hashes:
        _lock_out(node, account.name)
        verb = "change_password"
    # Debian 13's wrapper passes stdin on only if there are two arguments, so there is no --quiet.
    change = command("rabbitmqctl", verb, account.name, stdin=Secret(literal=f"{password}\n"))
    node.change(change, description=f"the user {account.name} of RabbitMQ")


def _lock_out(node: Node, name: str) -> None:
    """End the old password, and the connections that it has opened. RabbitMQ checks a password only at the login.

    This comes before the new password, so that the next run repeats it after an interruption.
    """
    node.change(*_CONTROL, "clear_password", name, description=f"end the old password of {name}", idempotent=True)
    node.change(
        *(*_CONTROL, "close_all_user_connections", name, "the password has changed"),
        description=f"close the connections of {name}",
        idempotent=True,
    )


def _set_permissions(node: Node, account: Account, present: Definitions) -> None:
    # These come first. Without them, a user may bind any key.
    for exchange, keys in account.bindings.items():
        if present.topics.get((account.name, exchange)) != (ALL, keys):
            node.change(
                *(*_CONTROL, "set_topic_permissions", "--vhost", SHARED_VHOST, account.name, exchange, ALL, keys),
                description=f"the topics of {account.name} in the exchange {exchange}",
                idempotent=True,
            )
    for vhost, wanted in account.permissions.items():
        if present.permissions.get((account.name, vhost)) != wanted:
            node.change(
                *(*_CONTROL, "set_permissions", "--vhost", vhost, account.name, wanted.configure, wanted.write, wanted.read),
                description=f"the permissions of {account.name} in the virtual host {vhost}",
                idempotent=True,
            )


def _delete_user(node: Node, name: str) -> None:
    node.change(*_CONTROL, "delete_user", name, description=f"delete the user {name} of RabbitMQ")


def _read_definitions(node: Node) -> Definitions:
    export = sh("rabbitmqctl --quiet export_definitions -", label="read the users of RabbitMQ", secret_output=True)
    return parse_definitions(node.read(export).stdout)


def parse_definitions(text: str) -> Definitions:
    """Parse the output of `rabbitmqctl export_definitions`."""
    exported = json.loads(text)
    hashes = {}
    for user in exported["users"]:
        algorithm = user["hashing_algorithm"].removeprefix("rabbit_password_hashing_")
        hashes[user["name"]] = (algorithm, user["password_hash"])
    permissions = {}
    for row in exported["permissions"]:
        permissions[row["user"], row["vhost"]] = Permissions(configure=row["configure"], write=row["write"], read=row["read"])
    topics = {}
    for row in exported["topic_permissions"]:
        if row["vhost"] == SHARED_VHOST:
            topics[row["user"], row["exchange"]] = (row["write"], row["read"])
    vhosts = tuple(vhost["name"] for vhost in exported["vhosts"])
    return Definitions(vhosts=vhosts, hashes=hashes, permissions=permissions, topics=topics)
