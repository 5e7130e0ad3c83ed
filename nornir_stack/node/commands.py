"""The methods of `Node` that run commands and wait."""

import socket
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack.arguments import Duration, check_texts, parses_arguments
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.run_state import RunState
from nornir_stack.command_limits import CHANGE_SECONDS, READ_SECONDS
from nornir_stack.commands import Command, Output, command
from nornir_stack.connections import get_shell
from nornir_stack.connections.command_log import send_logged
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.shell.session import Account
from nornir_stack.errors import DryRunUnknownError, RefusedError, TimedOutError
from nornir_stack.node.file_access import HostFiles
from nornir_stack.node.output_lines import OutputLines
from nornir_stack.rollback.lockout_commands import find_lockout_command
from nornir_stack.secret import Secret
from nornir_stack.selection.peers import require_no_peers
from nornir_stack.selection.unfiltered import unfiltered

_UPTIME_PRECISION = 0.02  # seconds: /proc/uptime has hundredths, and two of them are compared


class PendingOutput(Output):
    """The output of a change that a dry run did not make. Reading it raises DryRunUnknownError."""

    def __getattribute__(self, name: str) -> object:
        if name in {"exit_code", "out", "err", "stdout", "stderr", "text", "lines", "ok"}:
            raise DryRunUnknownError("The output", object.__getattribute__(self, "command").line)
        return object.__getattribute__(self, name)


class WatchedShell:
    """The shell of a host. In a dry run or survey, it sends something only within `node.gate.read`, or for `only_reads`."""

    def __init__(self, shell: ShellConnection, gate: ChangeGate) -> None:
        self._shell = shell
        self._gate = gate

    @property
    def alive(self) -> bool:
        """False after the connection was lost."""
        return self._shell.alive

    @property
    def facts(self) -> dict[str, object]:
        """What `Node.cached` keeps."""
        return self._shell.facts

    @property
    def locks(self) -> dict[str, str]:
        """The lock that this connection has: path to owner."""
        return self._shell.locks

    @property
    def account(self) -> Account:
        """The name and the home of the login."""
        return self._shell.account

    @property
    def root(self) -> bool:
        """Whether commands run as root."""
        return self._shell.root

    def run(self, command: Command, *, timeout: float | None = None) -> Output:
        """Run a command as a part of a larger change. It is not in the report, and any exit code is accepted."""
        self._gate.require_watched("node.connection.run")
        return self._shell.run(command, timeout=timeout)

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        """Connect to a Unix socket (a path) or a TCP port (host, port) from the host. Raise ConnectError if nothing listens."""
        self._gate.require_watched("node.connection.open_socket")
        return self._shell.open_socket(target)


class BaseNode:
    """The part of `Node` that runs commands. Its methods for files build on this."""

    def __init__(self, task: Task) -> None:
        check_texts(task.task, task.params)  # `task.run` and Nornir's own runners have no other place for this
        self.task = task
        self.host = task.host
        self.gate = ChangeGate(task)
        self.host_files = HostFiles(task, self.gate, run=self._run, connect=self._shell)

    @property
    def name(self) -> str:
        return self.host.name

    @property
    def inventory(self) -> Inventory:
        """The inventory, as Nornir gives it to the task."""
        return self.task.nornir.inventory

    @property
    def dry_run(self) -> bool:
        return self.gate.dry_run

    @property
    def connection(self) -> WatchedShell:
        """The shell of the host, for sockets. It is opened on first use, and all tasks share it."""
        return WatchedShell(self._shell(), self.gate)

    def _shell(self) -> ShellConnection:
        return get_shell(self.host, self.task.nornir.config)

    @parses_arguments
    def read(
        self,
        *argv: str | Command,
        exit_codes: Collection[int] | None = (0,),
        stdin: str | bytes | Secret | None = None,
        timeout: Duration = READ_SECONDS,
        ignore_pending: bool = False,
        on_line: Callable[[str], object] | None = None,
    ) -> Output:
        """Run a command that changes nothing. A dry run runs it, too.

        Args:
            argv: The words of the command, or one Command.
            exit_codes: The allowed exit codes, or None for any.
            stdin: For the command.
            timeout: Seconds.
            ignore_pending: See the class. After a change of a file, only commands that name the file depend on it.
            on_line: Gets each line of stdout and stderr as it arrives, without secrets. The output then has no limit, and the
                result has only its last lines.

        Raises:
            CommandError: The exit code is not allowed.
        """
        wanted = _to_command(argv, stdin)
        if not ignore_pending and (change := self.gate.pending_change_of(wanted.argv)):
            raise DryRunUnknownError(wanted.line, change.description)
        output = self.gate.read(wanted.line, lambda: self._run(wanted, timeout, on_line=on_line), ignore_pending=ignore_pending)
        return _checked(output, exit_codes)

    @parses_arguments
    def change(
        self,
        *argv: str | Command,
        exit_codes: Collection[int] | None = (0,),
        stdin: str | bytes | Secret | None = None,
        timeout: Duration = CHANGE_SECONDS,
        description: str = "",
        diff: str = "",
        idempotent: bool = False,
        keeps_connection: bool = False,
        on_line: Callable[[str], object] | None = None,
    ) -> Output:
        """Run a command that changes the host. A dry run only reports it.

        Args:
            argv: The words of the command, or one Command.
            exit_codes: The allowed exit codes, or None for any.
            stdin: For the command.
            timeout: Seconds.
            description: For reports, instead of the command.
            diff: For reports.
            idempotent: Running the command twice is the same as once, so a retry may repeat it.
            keeps_connection: The command cannot cut the connection to the host, although it looks like one that can.
            on_line: As for `read`.

        Raises:
            CommandError: The exit code is not allowed.
            RefusedError: The command can cut the connection to the host (`ip`, `nft`, `nmcli`, ...).
        """
        wanted = _to_command(argv, stdin)
        if not keeps_connection and (words := find_lockout_command(wanted)):
            step = f"command({', '.join(map(repr, wanted.argv))})" if wanted.argv[:2] != ("sh", "-c") else "sh(...)"
            raise RefusedError(
                f"{self.name}: `{words}` can cut the connection to the host. Make the change with a rollback:\n"
                "    from nornir_stack import apply_with_rollback, command, sh\n"
                f"    apply_with_rollback(node, [{step}])\n"
                "If the command cannot cut the connection, call node.change(..., keeps_connection=True)."
            )
        if description and "\n" in wanted.line:  # errors then show one line instead of the whole script
            wanted = replace(wanted, label=description)
        output = self.gate.change(
            description or wanted.line,
            lambda: _checked(self._run(wanted, timeout, on_line=on_line), exit_codes),
            connect=self._shell,
            diff=diff,
            idempotent=idempotent,
        )
        return PendingOutput(wanted, 0, b"", b"", 0.0) if output is None else output

    @parses_arguments
    def wait_until[T](
        self,
        what: str,
        read: Callable[[], T],
        is_done: Callable[[T], object] = bool,
        *,
        timeout: Duration,
        pause: Duration = 1.0,
        check: bool = True,
    ) -> T:
        """Call `read` until its answer is good, and return the last answer. A dry run calls it once, since nothing would happen.

            node.wait_until("the port is open", lambda: node.read("ss", "-Hltn", "sport = :80").text, timeout=30)

        Args:
            what: The condition, for errors.
            read: Reads the host, and returns the answer.
            is_done: Says whether an answer is good. By default, any true value is.
            timeout: Seconds.
            pause: Seconds between two reads.
            check: Raise an error after `timeout`. With False, the caller must look at the answer.

        Raises:
            TimedOutError: The answer is still not good, or the time limit of the task has passed.
            CancelledError: The run was aborted.
        """
        end = time.monotonic() + timeout
        answer = read()
        while not (is_done(answer) or self.dry_run):
            if time.monotonic() > end:
                if check:
                    raise TimedOutError(f"{self.name}: waited {timeout:.0f} s in vain until {what}.")
                break
            self.gate.wait(pause, f"wait until {what}")
            answer = read()
        return answer

    def wait_for_turn(self, *, active_since: float = 0.0) -> None:
        """Wait until this host may stop or restart a running service. Call this before the change.

        Hosts that share a group then do so one after the other, and the guards of their roles are asked before each. All
        other work stays parallel. A service that started during this stage has no clients yet, so it does not wait.

        Args:
            active_since: When the service started, in seconds after boot.

        Raises:
            RefusedError: A guard found a problem, an earlier host failed, or the runner of `nr.run` cannot give turns.
        """
        state = self.task.nornir.data
        if self.dry_run:
            return
        if not isinstance(state, RunState):
            require_no_peers(self.host, unfiltered(self.task.nornir).inventory)
            return
        turns = state.turns
        if turns is None:
            return
        if active_since:
            uptime = float(self.read("cat", "/proc/uptime").text.split()[0])
            # In some containers, /proc/uptime has another origin than systemd. The age is then negative.
            if 0 <= uptime - active_since < time.monotonic() - turns.started + _UPTIME_PRECISION:
                return
        turns.wait(self.name, self.gate.wait)

    def _run(
        self,
        wanted: Command,
        timeout: float,
        describe: Callable[[Output], list[str]] | None = None,
        *,
        on_line: Callable[[str], object] | None = None,
    ) -> Output:
        shell = self._shell()  # first, since the deadline may pass while the connection opens

        def send() -> Output:
            run = partial(shell.run, wanted, timeout=self.gate.remaining(timeout), before=lambda: self.gate.check(wanted.line))
            if on_line is None:
                return run()
            lines = OutputLines(on_line)
            return lines.finish(run(receive=lines.add))

        return send_logged(self.name, wanted.line, send, describe)


def _to_command(argv: tuple[str | Command, ...], stdin: str | bytes | Secret | None) -> Command:
    if len(argv) == 1 and isinstance(argv[0], Command):
        return argv[0] if stdin is None else replace(argv[0], stdin=stdin)
    words = [word for word in argv if isinstance(word, str)]
    if others := [type(word).__name__ for word in argv if not isinstance(word, str)]:
        raise TypeError(f"pass either one Command or the words of a command as str, not {others[0]}")
    return command(*words, stdin=stdin)


def _checked(output: Output, exit_codes: Collection[int] | None) -> Output:
    return output if exit_codes is None else output.check(*exit_codes)
