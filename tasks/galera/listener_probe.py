"""Connect through a load balancer's listener, and find out which members answer."""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from typing import Literal

import pymysql
from nornir.core.task import Task
from pymysql.cursors import Cursor

from nornir_stack import (
    Check,
    ConnectError,
    MySqlClient,
    Node,
    NornirStackError,
    Result,
    Secret,
    Survey,
    TimedOutError,
    UsageError,
    parses_arguments,
    settings_of,
)
from nornir_stack.tasks.galera.settings import Galera, User
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, LoadBalancer, find_listener

CLIENT_SECONDS = 10
_NAMES = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('wsrep_node_name', 'wsrep_node_address', 'hostname')"


@dataclass(frozen=True)
class ListenerProbe:
    """The members that answered through a listener.

    Attributes:
        expected: The backends of the listener, except those with weight 0.
        answered: The member of each connection, in order.
        failures: The error of each failed connection.
    """

    listener: str
    mode: Literal["balanced", "single-writer"]
    expected: tuple[str, ...]
    answered: tuple[str, ...]
    failures: tuple[str, ...] = ()


@parses_arguments
def probe_listener(task: Task, *, listener: str, tries: int = 0, user: str = "") -> Result[ListenerProbe]:
    """Connect through a listener from this host, and show which members answer.

    Args:
        listener: Name of the listener.
        tries: Number of connections. The default is twice the number of members.
        user: A user in `galera.users`. The default is the first one that may log in from this host.

    Raises:
        UsageError: The inventory does not have the listener or the user.
        NornirStackError: A connection failed.
    """
    probe = _probe(task, listener, tries, user)
    if probe.failures:
        raise NornirStackError(
            f"{task.host.name}: listener {listener}: {'; '.join(probe_problems(probe))}. Run loadbalancer.backend_status."
            " If the members are UP, check that the load balancers can reach their database port."
        )
    return Node(task).result(probe)


def _probe(task: Task, listener: str, tries: int = 0, user: str = "") -> ListenerProbe:
    node = Node(task)
    inventory = task.nornir.inventory
    balancer, settings, backends = find_listener(inventory, listener, task.host)
    members = {backend.name: settings_of(inventory.hosts[backend.name], Galera) for backend in backends}
    names = {str(galera.address): name for name, galera in members.items()}
    login = choose_user(str(task.host.hostname), members[backends[0].name].users, user)
    target = (str(balancer.virtual_address), settings.port)
    answered, failures = [], []
    for _ in range(tries or 2 * len(backends)):
        try:
            connect = f"connect to {target[0]}:{target[1]}"
            answered.append(node.gate.read(connect, lambda: _connected_member(node, target, login, names)))
        except TimedOutError:  # it is an OSError, too
            raise
        except (pymysql.MySQLError, OSError) as error:
            failures.append(str(error.args[-1] if error.args else error))
        except ConnectError as error:
            if not node.connection.alive:
                raise
            failures.append(str(error))
            break  # nothing listens there, and each further connection would wait for its timeout
    expected = tuple(backend.name for backend in backends if backend.weight)
    return ListenerProbe(listener, settings.mode, expected, tuple(answered), tuple(failures))


def probe_listeners(task: Task) -> Result[tuple[ListenerProbe, ...]]:
    """Connect through all listeners of this load balancer."""
    return Node(task).result(read_listeners(task, max_age=0))


def read_listeners(task: Task, *, max_age: float = 1.0) -> tuple[ListenerProbe, ...]:
    """Connect through all listeners, unless this run did so within `max_age` seconds."""
    listeners = settings_of(task.host, LoadBalancer).listeners
    return Node(task).gate.recent("listeners", lambda: tuple(_probe_briefly(task, name) for name in listeners), max_age=max_age)


def _probe_briefly(task: Task, listener: str) -> ListenerProbe:
    """Connect once for each member. Connect more often if other clients took the turn of a member."""
    _, _, backends = find_listener(task.nornir.inventory, listener, task.host)
    probe = _probe(task, listener, len(backends))
    return _probe(task, listener) if probe_problems(probe) and not probe.failures else probe


def listener_problems(survey: Survey[tuple[ListenerProbe, ...]]) -> list[str]:
    """Check that the right members answer through each listener, without failures."""
    return survey.missing_problems() + [
        f"{host}: listener {probe.listener}: {problem}"
        for host, probes in survey.items()
        for probe in probes
        for problem in probe_problems(probe)
    ]


def probe_problems(probe: ListenerProbe) -> list[str]:
    """Check one listener: all members answer if it is balanced, and exactly one if it has a single writer."""
    tries = len(probe.answered) + len(probe.failures)
    problems = []
    if probe.failures:
        problems.append(f"{len(probe.failures)} of {tries} connections failed: {probe.failures[0]}")
    answered = set(probe.answered)
    silent = [name for name in probe.expected if name not in answered]
    if probe.mode == "balanced" and silent:
        problems.append(f"no answer from {', '.join(silent)} in {tries} connections")
    if probe.mode == "single-writer" and len(answered) > 1:
        problems.append(f"several members answered instead of one: {', '.join(sorted(answered))}")
    unexpected = sorted(answered - set(probe.expected))
    if unexpected:
        problems.append(f"unexpected answers from {', '.join(unexpected)}")
    return problems


def choose_user(address: str, users: Sequence[User], name: str = "") -> User:
    """Return the user with this name. Without a name, return the first one that may log in from anywhere, else from `address`.

    PyMySQL cannot log in by parsec, nor by ed25519 without another library. It uses TLS if the server offers it.

    Raises:
        UsageError: No user matches.
    """
    users = [user for user in users if user.plugin in {None, "mysql_native_password"}]
    if name:
        found = [user for user in users if user.name == name]
    else:
        found = [user for user in users if user.host == "%"]
        found += [user for user in users if host_pattern_matches(user.host, address)]
    if not found:
        what = f"user {name!r}" if name else f"user that may log in from {address}"
        raise UsageError(
            f"galera.users has no {what}. A connection through a listener needs one (its `host`, or '%')"
            " with mysql_native_password."
        )
    return found[0]


def host_pattern_matches(pattern: str, address: str) -> bool:
    """Return whether an account's host allows an address: `%` and `_`, or a netmask (MariaDB manual, "Account Names")."""
    if "/" in pattern:
        network, _, mask = pattern.partition("/")
        try:
            return ip_address(address) in ip_network(f"{network}/{mask}")
        except ValueError:
            return False
    expression = re.escape(pattern).replace("%", ".*").replace("_", ".")
    return re.fullmatch(expression, address, re.IGNORECASE) is not None


@contextmanager
def connect_as(node: Node, target: tuple[str, int], user: str, password: Secret) -> Iterator[Cursor]:
    """Log in from this host, as an application would. Raise the errors of PyMySQL, OSError or ConnectError."""
    socket = node.connection.open_socket(target)
    try:
        client = MySqlClient.new_link(
            user=user,
            password=password.reveal(),
            autocommit=True,
            connect_timeout=CLIENT_SECONDS,
            read_timeout=CLIENT_SECONDS,
            write_timeout=CLIENT_SECONDS,
        )
        socket.settimeout(CLIENT_SECONDS)
        client.connect(socket)
        with client, client.cursor() as cursor:
            yield cursor
    finally:
        socket.close()


def _connected_member(node: Node, target: tuple[str, int], login: User, names: dict[str, str]) -> str:
    """Return the member that answers. An adopted cluster may use other names, so its address identifies it."""
    with connect_as(node, target, login.name, login.password) as cursor:
        cursor.execute(_NAMES)
        variables = dict(cursor.fetchall())
    address = str(variables.get("wsrep_node_address", "")).partition(":")[0]
    return names.get(address) or str(variables.get("wsrep_node_name") or variables["hostname"])


MEMBERS_ANSWER = Check(probe_listeners, listener_problems, LOADBALANCER, timeout=10.0)
