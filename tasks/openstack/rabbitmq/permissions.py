"""Which exchanges and queues of RabbitMQ the agents of a compute node may use (oslo_messaging/_drivers/impl_rabbit.py).

To bind a queue, a client needs `write` on the queue and `read` on the exchange. The patterns have no backslashes, because Debian's
rabbitmqctl passes its arguments through a second shell.
"""

from dataclasses import dataclass

ALL = ".*"
_RANDOM = "[0-9a-f]{32}"
_NOTIFICATIONS = "(versioned_)?notifications[.][a-z]+"  # a sender declares and binds these queues, and never reads them
_OVS_TOPICS = "(q-agent-notifier-[a-z0-9_-]+|neutron-vo-[A-Za-z0-9]+-[0-9]+[.][0-9]+)"


@dataclass(frozen=True, kw_only=True)
class Permissions:
    """Regular expressions for the names of exchanges and queues in one virtual host."""

    configure: str = ALL
    write: str = ALL
    read: str = ALL


def node_permissions(host: str, *, has_ovs_agent: bool) -> Permissions:
    """Return the permissions of a compute node."""
    name = _literal(host)
    queues = ["compute", f"compute[.]{name}", f"compute_fanout(_{_RANDOM})?", f"reply_{_RANDOM}"]
    if has_ovs_agent:
        queues.append(f"{_OVS_TOPICS}([.]{name}){{0,2}}(_fanout(_{_RANDOM})?)?")
    readable = [*node_bindings(host, has_ovs_agent=has_ovs_agent), *queues]
    declared = [*readable, "scheduler_fanout", _NOTIFICATIONS]
    return Permissions(configure=_one_of(*declared), write=_one_of(*declared, "amq[.]default"), read=_one_of(*readable))


def node_bindings(host: str, *, has_ovs_agent: bool) -> dict[str, str]:
    """Return for each topic exchange of a compute node the routing keys that it may bind.

    With any key, it would get a copy of all calls, and with them the tokens of all users.
    """
    name = _literal(host)
    bindings = {"nova": _one_of("compute", f"compute[.]{name}", _NOTIFICATIONS), "ceilometer": _one_of(_NOTIFICATIONS)}
    if has_ovs_agent:
        bindings["neutron"] = _one_of(f"{_OVS_TOPICS}([.]{name}){{0,2}}", _NOTIFICATIONS)
    return bindings


def _literal(host: str) -> str:
    return host.replace(".", "[.]")


def _one_of(*patterns: str) -> str:
    return f"^({'|'.join(patterns)})$"
