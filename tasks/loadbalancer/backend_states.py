"""Control a running HAProxy through its statistics socket: read the state of backends, and drain them."""

import csv
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import ClassVar, Literal

from nornir.core.task import Task

from nornir_stack import (
    ConnectError,
    ConnectReason,
    Node,
    RefusedError,
    Result,
    Survey,
    UsageError,
    parses_arguments,
    settings_of,
)
from nornir_stack.tasks.loadbalancer.haproxy_config import list_backends
from nornir_stack.tasks.loadbalancer.haproxy_state_file import parse_states, save_forced_states
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer
from nornir_stack.text import parse_pairs

type AdminState = Literal["ready", "drain", "maint"]
_ANSWER_SECONDS = 10.0
_SHOW_BACKENDS = "show stat; show servers state"
# A health check takes at most 5 seconds (`timeout check`), and the next one starts a second later (`downinter`).
_CHECK_READS, _CHECK_PAUSE = 30, 0.2
# Bits of srv_admin_state in `show servers state` (management guide 9.3): forced, inherited, from the configuration.
_MAINT, _DRAIN = 0x01 | 0x02 | 0x04 | 0x20 | 0x40, 0x08 | 0x10


@dataclass(frozen=True)
class BackendState:
    """The state of a backend in one listener.

    Attributes:
        status: HAProxy's own word, such as `UP` or `DOWN 1/2`.
        state: The administrative state, as an operator set it.
        check_result: The result of the last health check.
        sessions: Open sessions.
        total_sessions: Sessions since the start of HAProxy.
        id: HAProxy's number of the backend in its listener.
    """

    listener: str
    name: str
    address: str
    status: str
    state: AdminState
    weight: int
    backup: bool
    check_result: str
    sessions: int
    total_sessions: int
    id: int = field(default=0, compare=False)

    @property
    def is_up(self) -> bool:
        """Whether the backend gets traffic because a health check succeeded. `UP 1/2` is only an assumption."""
        return self.status == "UP" and self.state == "ready"


@dataclass(frozen=True)
class HaproxyState:
    """All backends of a load balancer.

    Attributes:
        running: Whether HAProxy answers at its socket.
        declared: Pairs of listener and backend in the inventory.
        last_writers: Pairs of a single-writer listener and the backend of its last connection.
        reached_limit: HAProxy's `maxconn` if that many connections are open, and otherwise 0. New clients then wait without an error.
    """

    COLUMNS: ClassVar = ("running", "statuses")

    running: bool
    backends: tuple[BackendState, ...]
    declared: tuple[tuple[str, str], ...]
    last_writers: tuple[tuple[str, str], ...] = ()
    reached_limit: int = 0

    @property
    def writers(self) -> list[str]:
        """The backend that gets the next connection of each single-writer listener: the last one while it is up, else the first."""
        writers = []
        for listener in dict.fromkeys(backend.listener for backend in self.backends if backend.backup):
            in_order = sorted(self.backends, key=lambda backend: backend.backup)
            usable = [backend.name for backend in in_order if backend.listener == listener and backend.is_up]
            last = [name for name in usable if (listener, name) in self.last_writers]
            writers += (last or usable)[:1]
        return writers

    @property
    def drained(self) -> set[str]:
        """The backends in the state `drain`. It outlasts a reboot of their hosts."""
        return {backend.name for backend in self.backends if backend.state == "drain"}

    def states_of(self, name: str) -> set[AdminState]:
        """Return the administrative states of a backend in all listeners. The set is empty if HAProxy does not know it."""
        return {backend.state for backend in self.backends if backend.name == name}

    @property
    def statuses(self) -> list[str]:
        """Each backend with its status, such as `reads/db1 UP`."""
        return [f"{backend.listener}/{backend.name} {backend.status}" for backend in self.backends]

    def list_problems(self) -> list[str]:
        """Return a problem for each declared backend that gets no traffic from this load balancer."""
        if not self.running:
            return ["HAProxy does not answer at its statistics socket"]
        found = {(backend.listener, backend.name): backend for backend in self.backends}
        problems = []
        for listener, name in self.declared:
            backend = found.get((listener, name))
            if backend is None:
                problems.append(f"{listener}: {name} is missing, because HAProxy runs with an older configuration")
            elif backend.state != "ready":
                problems.append(f"{listener}: {name} was set to {backend.state}")
            elif not backend.is_up:
                problems.append(
                    f"{listener}: {name} is {backend.status}" + (f": {backend.check_result}" if backend.check_result else "")
                )
        return problems


def backend_status(task: Task) -> Result[HaproxyState]:
    """Show the state of all backends of this load balancer."""
    node = Node(task)
    mine = settings_of(task.host, LoadBalancer)
    inventory = task.nornir.inventory
    declared = tuple(
        (name, backend.name)
        for name, listener in mine.listeners.items()
        for backend in list_backends(mine, listener, inventory)
    )
    output = read_socket(node, mine, _SHOW_BACKENDS)
    for _ in range(_CHECK_READS):
        if output is None or not _hides_a_reason(output):
            break
        node.gate.wait(_CHECK_PAUSE, "the result of a health check")
        output = read_socket(node, mine, _SHOW_BACKENDS)
    if output is None:
        return node.result(HaproxyState(running=False, backends=(), declared=declared))
    last_writers = []
    for listener in sorted(_writer_listeners(mine)):
        table = read_socket(node, mine, f"show table {listener}") or ""
        last_writers += [(listener, name) for name in re.findall(r"\bserver_(?:key|name)=(\S+)", table)]
    limit = parse_reached_limit(read_socket(node, mine, "show info") or "")
    return node.result(HaproxyState(True, parse_backends(output), declared, tuple(last_writers), reached_limit=limit))


def parse_reached_limit(info: str) -> int:
    r"""Return the limit of connections from the output of `show info` if it is reached, and otherwise 0.

    >>> parse_reached_limit("Maxconn: 4096\nCurrConns: 4096"), parse_reached_limit("Maxconn: 4096\nCurrConns: 7")
    (4096, 0)
    """
    values = parse_pairs(info, ":")
    limit = int(values.get("Maxconn", 0))
    return limit if int(values.get("CurrConns", 0)) >= limit else 0


def _hides_a_reason(output: str) -> bool:
    """Return whether a backend has failed its last health check, and HAProxy does not show the backend's answer.

    While the next check runs, HAProxy marks the old result with `*`, and has already erased its HTTP status and text.
    """
    return ",* L7STS," in output


@parses_arguments
def set_server(task: Task, *, server: str, state: AdminState) -> Result[tuple[str, ...]]:
    """Drain a backend in every listener, or return it to service.

    The state stays until you change it, even after a restart of HAProxy or of its host.

    Args:
        server: Name of the backend's host.
        state: `drain` stops new connections and keeps open ones. In a single-writer listener it also ends the sessions, so that
            all move to the next backend. `maint` also stops health checks. `ready` returns the backend to service.

    Returns:
        The listeners that have this backend.

    Raises:
        RefusedError: HAProxy does not answer, or no listener has this backend.
    """
    if state not in {"ready", "drain", "maint"}:
        raise UsageError(f"state: {state!r} is invalid. Use ready, drain or maint.")
    node = Node(task)
    mine = settings_of(task.host, LoadBalancer)
    output = read_socket(node, mine, _SHOW_BACKENDS)
    if output is None:
        raise RefusedError(f"{node.name}: HAProxy does not answer at {mine.stats_socket}.", run="loadbalancer.deploy")
    known = parse_backends(output)
    found = [backend for backend in known if backend.name == server]
    if not found:
        names = ", ".join(sorted({backend.name for backend in known})) or "none"
        raise RefusedError(f"{node.name}: no listener has the backend {server!r}. Backends: {names}.")
    for backend in found:
        if backend.state != state:
            target = f"{backend.listener}/{server}"
            lines = [f"set server {target} state {state}"]
            if state == "drain" and backend.listener in _writer_listeners(mine):
                # HAProxy would still send connections to a drained server that is in the table.
                lines.append(f"clear table {backend.listener} data.server_id eq {backend.id}")
                lines.append(f"shutdown sessions server {target}")
            change_state(node, mine, lines, diff=f"--- {target}\n+++ {target}\n-{backend.state}\n+{state}\n")
    states = read_socket(node, mine, "show servers state", ignore_pending=True)
    if states is None:
        raise RefusedError(f"{node.name}: HAProxy stopped before the state of {server} was saved.", run="loadbalancer.deploy")
    save_forced_states(node, states)
    return node.result(tuple(backend.listener for backend in found))


def _writer_listeners(mine: LoadBalancer) -> set[str]:
    return {name for name, listener in mine.listeners.items() if listener.mode == "single-writer"}


@contextmanager
def ending_writer_sessions(node: Node, mine: LoadBalancer) -> Iterator[None]:
    """End the sessions of single-writer listeners in the old process, after the reload in this block.

    The old process runs no health checks and has no socket. Its sessions would stay on their member when the writer changes. So
    connect before the reload. The old process refuses `shutdown sessions server`, because its listeners are stopped.
    """
    with node.connection.open_socket(mine.stats_socket) as link:
        link.settimeout(_ANSWER_SECONDS)

        def ask(line: str) -> str:
            link.sendall(f"{line}\n".encode())
            answer = b""
            while not answer.endswith(b"\n> ") and (piece := link.recv(1 << 16)):
                answer += piece
            return answer.decode("utf-8", "replace")

        ask("prompt")
        ask("set timeout cli 120")
        yield
        for session, listener in re.findall(r"^(0x\w+): .* be=(\S+)", ask("show sess"), re.MULTILINE):
            if listener in _writer_listeners(mine):
                ask(f"shutdown session {session}")


def backend_problems(survey: Survey[HaproxyState]) -> list[str]:
    """Return a problem for each backend that is not up on a load balancer."""
    problems = survey.missing_problems()
    return problems + [f"{host}: {problem}" for host, state in survey.items() for problem in state.list_problems()]


def parse_backends(output: str) -> tuple[BackendState, ...]:
    """Parse the output of `show stat; show servers state`: CSV, an empty line, a table (management guide 9.1, 9.3)."""
    table, _, states = output.lstrip().partition("\n\n")
    admin = {(row["be_name"], row["srv_name"]): int(row["srv_admin_state"]) for row in parse_states(states)}
    rows = csv.DictReader(table.removeprefix("# ").splitlines())
    return tuple(
        BackendState(
            listener=row["pxname"],
            name=row["svname"],
            address=row["addr"],
            status=row["status"],
            state=admin_state(admin.get((row["pxname"], row["svname"]), 0), row["status"]),
            weight=int(row["weight"] or 0),
            backup=row["bck"] == "1",
            check_result=_check_result(row),
            sessions=int(row["scur"] or 0),
            total_sessions=int(row["stot"] or 0),
            id=int(row.get("sid") or 0),
        )
        for row in rows
        if row["type"] == "2"
    )


def admin_state(admin: int, status: str) -> AdminState:
    """Return the state that an operator or the configuration set."""
    if admin & _MAINT or status.startswith("MAINT"):
        return "maint"
    return "drain" if admin & _DRAIN else "ready"


def _check_result(row: dict[str, str]) -> str:
    text = row.get("last_chk") or row.get("check_desc") or ""
    status = row.get("check_status", "").lstrip("* ")
    code = row.get("check_code", "").lstrip("0")  # 0 while the next check runs
    return " ".join(filter(None, [status, code, text])).strip()


def read_socket(node: Node, mine: LoadBalancer, line: str, *, ignore_pending: bool = False) -> str | None:
    """Send a read-only command to HAProxy. Return None if HAProxy does not run."""
    return node.gate.read(f"haproxy: {line}", lambda: query_socket(node, mine, line), ignore_pending=ignore_pending)


def change_state(node: Node, mine: LoadBalancer, lines: Iterable[str], *, diff: str) -> None:
    """Send commands that change HAProxy's state.

    Raises:
        RefusedError: HAProxy rejects a command. The error has HAProxy's message.
    """

    def send() -> None:
        for line in lines:
            answer = query_socket(node, mine, line)
            if answer is None or answer.strip():
                raise RefusedError(f"{node.name}: HAProxy rejects '{line}': {(answer or 'no answer').strip()}")

    node.gate.change("haproxy: " + "; ".join(lines), send, diff=diff, idempotent=True)


def query_socket(node: Node, mine: LoadBalancer, line: str) -> str | None:
    """Send one line to the statistics socket, without the change gate. Return None if the socket is closed."""
    try:
        link = node.connection.open_socket(mine.stats_socket)
    except ConnectError as error:
        if not node.connection.alive or error.reason is not ConnectReason.CLOSED:  # HAProxy may run
            raise
        return None
    with link:
        link.settimeout(_ANSWER_SECONDS)
        link.sendall(f"{line}\n".encode())
        answer = b""
        while piece := link.recv(1 << 16):
            answer += piece
    return answer.decode("utf-8", "replace")
