"""Hosts that answer from a script, for tests of the code that acts.

The engine, the chain and the task are real. Only the connections `ssh`, `local` and `mysql` are replaced, so nothing runs on this
machine, and a test can see which changes were sent, and in which order:

    def test_something(scripted: Script) -> None:
        site = scripted(fleet({"db": ["db1"]}))
        site["db1"].answer("timedatectl show", "UTC")
        report = site.run(bind(timezone, zone="Europe/Rome"))
        assert site.changes == ["db1: timedatectl set-timezone Europe/Rome"]

What a shell script does on a host is not proved here. Tests with the fixtures `nr` and `ssh_host`, and on real hosts, prove that.
"""

from __future__ import annotations

import re
import sys
import threading
import time
from collections.abc import Callable
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import lru_cache
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import pytest
from nornir.core import Nornir

from nornir_stack import Chain, Run, Selector, Stage, Survey, all_hosts, connections
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.run_state import SignalEvent
from nornir_stack.commands import Command, Output
from nornir_stack.connections.shell.session import Account
from nornir_stack.errors import ConnectError, ConnectReason
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.secret import reveal
from nornir_stack.tasks.system.facts import _PROBE as FACTS_PROBE

if TYPE_CHECKING:
    import socket
    from collections.abc import Iterator, Mapping

    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

    from nornir_stack.execution.chain_parts import BoundTask
    from nornir_stack.reports.report import Report

Rows = list[dict[str, Any]]
DEBIAN_13 = 'ID=debian\nVERSION_ID="13"\nVERSION_CODENAME=trixie\n'
# Each wait counts as this long, so that a check with a timeout of ten minutes fails in a moment.
_SECONDS_PER_WAIT = 10.0
_ROOT = Account("root", "/root")
_IS_CHANGE: ContextVar[bool] = ContextVar("is_change", default=False)


@dataclass(frozen=True)
class Reply:
    """What a command prints, and its exit code."""

    out: str | bytes = ""
    exit_code: int = 0
    err: str = ""


Answer = str | Reply | Callable[[Command], "str | Reply | None"]


@dataclass
class ScriptedHost:
    """One host. A change without an answer succeeds and prints nothing. A read without an answer fails the test.

    Attributes:
        files: Path to content. The file methods of `Node` read and change it.
        attributes: Path to the mode and the owner of a file that was written with them.
        folders: The folders that exist, apart from those above `files`.
        sockets: Path, or address and port, to a function that returns a connected socket. Nothing listens elsewhere.
        reachable: With False, no connection opens.
        account: The login.
        sent: All commands in order, also those that only read.
        statements: All SQL statements that change something, with their values.
    """

    name: str
    unanswered: list[str]
    files: dict[str, str] = field(default_factory=dict)
    attributes: dict[str, tuple[str, str]] = field(default_factory=dict)
    folders: set[str] = field(default_factory=set)
    sockets: dict[str | tuple[str, int], Callable[[], socket.socket]] = field(default_factory=dict)
    reachable: bool = True
    account: Account = _ROOT
    sent: list[Command] = field(default_factory=list)
    statements: list[tuple[str, Any]] = field(default_factory=list)
    _answers: list[tuple[str, Answer]] = field(default_factory=list)
    _rows: list[tuple[str, Rows | Callable[[str], Rows | None]]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.files["/etc/os-release"] = DEBIAN_13
        self.answer(FACTS_PROBE, self._facts)
        self.answer("and the times of its files")  # no unit is older than its files
        self.answer("note the reload of")
        self.answer("read the time service", "service chrony")
        self.answer("date +%s.%N", lambda _: str(time.time()))
        self.answer(file_commands._READ_STATE, self._read_file)
        self.answer(file_commands._WRITE, self._write_file)
        self.answer(file_commands._REMOVE, self._remove_file)
        self.answer(file_commands._MAKE_DIRECTORY, lambda command: self.folders.add(command.argv[4]))

    def answer(self, text: str, answer: Answer = "") -> None:
        """Answer each command that has `text` in its label, its script or its words. The newest matching answer counts.

        A function gets the command. It can also change the state of a test's host, or raise an error of the connection.
        """
        self._answers.append((text, answer))

    def answer_sql(self, text: str, rows: Rows | Callable[[str], Rows | None]) -> None:
        """Answer each SQL statement that contains `text`. The newest matching answer counts."""
        self._rows.append((text, rows))

    def commands(self, text: str) -> list[Command]:
        """Return the sent commands that have `text` in their label, script or words."""
        return [command for command in self.sent if text in _texts_of(command)]

    def run(self, command: Command) -> Output:
        self.sent.append(command)
        texts = _texts_of(command)
        answers = [answer for text, answer in self._answers if text in texts]
        if not answers and command.argv[0] == "sleep":
            _CLOCK.sleep(0)
        elif not answers:
            self._require_change(command.line)
        answer = answers[-1] if answers else ""
        reply = answer(command) if callable(answer) else answer
        if not isinstance(reply, Reply):
            reply = Reply(reply or "")
        return Output(command, reply.exit_code, reveal(reply.out), reply.err.encode(), 0.0)

    def query(self, sql: str) -> Rows:
        answers = [rows for text, rows in self._rows if text in sql]
        if not answers:
            self._require_change(sql)
            return []
        rows = answers[-1]
        return (rows(sql) or []) if callable(rows) else rows

    def _require_change(self, line: str) -> None:
        # The engine turns the error into a failed task, which a test could take for a refusal. So it is also noted.
        if not _IS_CHANGE.get():
            self.unanswered.append(f"{self.name}: {line}")
            raise LookupError(f"The test has no answer for: {line}")

    def _facts(self, _: Command) -> str:
        sections = {
            "os": self.files["/etc/os-release"],
            "architecture": "x86_64",
            "kernel": "6.12.0",
            "hostname": self.name,
            "init": "systemd",
            "cpus": "4",
            "memory": "MemTotal: 16777216 kB",
            "limit": "",
            "addresses": "",
            "mounts": f'TARGET="/" SOURCE="/dev/vda" FSTYPE="ext4" SIZE="{200 << 30}" AVAIL="{100 << 30}" UUID="1"',
            "selinux": "",
            "virtualization": "none",
            "machine-id": self.name,
            "boot-id": "1",
        }
        return "".join(f"\x1e{name}\n{text}\n" for name, text in sections.items())

    def _read_file(self, command: Command) -> str:
        path = command.argv[4]
        rest = f"||/var/lib/nornir-stack/files|||{path}\n"
        if path in self.files:
            content = self.files[path]
            mode, owner = self.attributes.get(path, _packaged_attributes(path))
            user, _, group = owner.partition(":")
            return f"regular file|{mode.lstrip('0')}|{user}:0|{group or 'root'}:0|{len(reveal(content))}{rest}{content}"
        if path in self.folders or any(name.startswith(f"{path}/") for name in self.files):
            return f"directory|755|root:0|root:0|4096{rest}"
        return ""

    def _write_file(self, command: Command) -> None:
        path, mode, owner = command.argv[4:7]
        self.files[path] = reveal(command.stdin).decode("utf-8", "surrogateescape")
        if mode and owner:
            self.attributes[path] = (mode, owner)

    def _remove_file(self, command: Command) -> None:
        del self.files[command.argv[4]]


def _packaged_attributes(path: str) -> tuple[str, str]:
    """Return the mode and the owner of a file that a test has given to a host. Debian closes the files of most services."""
    service = re.match(r"/etc/(keystone|glance|placement|nova|neutron|cinder|gnocchi|ceilometer|octavia)/", path)
    return ("0640", f"root:{service[1]}") if service else ("0644", "root:root")


def _texts_of(command: Command) -> str:
    words = " ".join(command.argv)
    return words if words == command.line else f"{command.line}\0{words}"


class _Shell:
    """Has the methods of `ShellConnection` that tasks and the engine use."""

    root, by_sudo = True, False

    def __init__(self, host: ScriptedHost) -> None:
        self._host = host
        self.facts: dict[str, object] = {}
        self.locks: dict[str, str] = {}
        self.account = host.account

    @property
    def alive(self) -> bool:
        return self._host.reachable

    def run(self, command: Command, *, before: Callable[[], None] = lambda: None, **_: object) -> Output:
        before()
        return self._host.run(command)

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        if target not in self._host.sockets:
            raise ConnectError(f"{self._host.name}: no answer at {target}", ConnectReason.CLOSED)
        return self._host.sockets[target]()

    def lock(self, *_: str) -> None:
        """Do nothing. No other run uses this host."""

    unlock = interrupt = close = lock


class _Database:
    """Has the methods of `MySqlConnection`."""

    def __init__(self, host: ScriptedHost) -> None:
        self._host = host

    def read(self, sql: str, *_: object, **__: object) -> Rows:
        return self._host.query(sql)

    def change(self, sql: str, args: object = None, **_: object) -> int:
        self._host.statements.append((sql, args))
        return len(self._host.query(sql))


class Site:
    """The scripted hosts of an inventory: `site["db1"]`.

    Attributes:
        nr: The inventory.
        changes: `HOST: DESCRIPTION` of each change that was really sent, over any kind of connection, in order.
    """

    def __init__(self, nr: Nornir) -> None:
        self.nr = nr
        self.changes: list[str] = []
        self.unanswered: list[str] = []
        self._hosts = {name: ScriptedHost(name, self.unanswered) for name in nr.inventory.hosts}

    def __getitem__(self, name: str) -> ScriptedHost:
        return self._hosts[name]

    def run(self, work: Chain | BoundTask | Callable[..., Any], *, on: Any = all_hosts, **options: Any) -> Report:
        """Run a chain, or a task on the hosts `on`. `options` are those of `Chain.run`."""
        chain = work if isinstance(work, Chain) else Chain("test", Stage("run", [work], on))
        report = chain.run(self.nr, **options)
        assert not self.unanswered, f"Add an answer for these reads: {self.unanswered}"
        return report

    def refusal(self, work: Chain | BoundTask | Callable[..., Any], **options: Any) -> str:
        """Run a chain or a task, and assert that it fails before its first change. Return the reasons."""
        before = len(self.changes)
        report = self.run(work, **options)
        assert self.changes[before:] == []
        assert report.exit_code == 1
        return reasons(report)


Script = Callable[[Nornir], Site]


def lose_answer(monkeypatch: pytest.MonkeyPatch, step: str, host: str) -> str:
    """Let a host miss the read of a chain with this name, although it answers before and after. Return the sentence about it."""
    read = Run.read

    def without_host(run: Run, task: Any, selector: Selector, *, name: str = "", **options: Any) -> Survey[Any]:
        survey = read(run, task, selector, name=name, **options)
        if (name or task.__name__) != step:
            return survey
        answers = {other: answer for other, answer in survey.items() if other != host}
        return replace(survey, answers=answers, missing={**survey.missing, host: "lost"})

    monkeypatch.setattr(Run, "read", without_host)
    return f"No answer from {host}: lost"


def reasons(report: Report) -> str:
    """Return all errors and problems of a run, one in a line."""
    lines = [report.error]
    for stage in report.stages:
        lines += stage.problems
        lines += [host.error for host in stage.hosts]
    return "\n".join(line for line in lines if line)


class _Clock(threading.local):
    """Replaces the module `time` in tasks and checks. A wait returns immediately, and moves the clock of its thread."""

    skipped = 0.0

    def monotonic(self) -> float:
        return time.monotonic() + self.skipped

    def sleep(self, seconds: float) -> None:
        self.skipped += max(seconds, _SECONDS_PER_WAIT)
        time.sleep(0.0005)  # so that other threads run

    def __getattr__(self, name: str) -> Any:
        return getattr(time, name)


_CLOCK = _Clock()
_WAITING_MODULES = (
    "nornir_stack.tasks.",
    *(f"nornir_stack.execution.{name}" for name in ("chain_run", "stage_run", "stage_checks", "run_context")),
    "nornir_stack.node.commands",
)


def skip_waits(patch: pytest.MonkeyPatch) -> None:
    """Let the pauses of tasks and checks take no time."""

    def wait(event: SignalEvent, timeout: float) -> bool:
        _CLOCK.sleep(timeout)
        return event.is_set()

    patch.setattr(SignalEvent, "wait", wait)
    for name in _list_waiting_modules(len(sys.modules)):
        if getattr(sys.modules[name], "time", None) is time:
            patch.setattr(sys.modules[name], "time", _CLOCK)


@lru_cache(maxsize=1)
def _list_waiting_modules(imported: int) -> list[str]:
    """Search the thousands of imported modules again only if their number has changed."""
    return [name for name, module in list(sys.modules.items()) if name.startswith(_WAITING_MODULES) and "time" in vars(module)]


@contextmanager
def scripting(nr: Nornir) -> Iterator[Site]:
    """Replace the connections of all hosts. Tests use the fixture `scripted`."""
    site = Site(nr)
    real_connect, real_change = connections._connect, ChangeGate.change

    def connect(host: Host, name: str, config: Config, extras: Mapping[str, Any], lock: tuple[str, str]) -> Any:
        if name not in {"ssh", "local", "mysql", connections._JUMP, connections._TRIAL}:
            return real_connect(host, name, config, extras, lock)
        if not site[host.name].reachable:
            raise ConnectError(f"{host.name}: no answer", ConnectReason.TIMEOUT)
        connection = _Database(site[host.name]) if name == "mysql" else _Shell(site[host.name])
        host.connections[name] = cast("Any", SimpleNamespace(connection=connection, close=lambda: None))
        return connection

    def change(gate: ChangeGate, what: str, send: Callable[[], Any], **options: Any) -> Any:
        def noted() -> Any:
            site.changes.append(f"{gate._host}: {what}")
            token = _IS_CHANGE.set(True)
            try:
                return send()
            finally:
                _IS_CHANGE.reset(token)

        return real_change(gate, what, noted, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(connections, "_connect", connect)
        patch.setattr(ChangeGate, "change", change)
        skip_waits(patch)
        yield site
        nr.close_connections(on_failed=True)
