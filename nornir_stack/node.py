"""The object through which a task works on its host."""

from __future__ import annotations

import time
from dataclasses import replace
from functools import partial, wraps
from typing import TYPE_CHECKING, Any, cast, overload

from nornir.core.task import Result as NornirResult

from nornir_stack.arguments import Duration, check_texts, parses_arguments
from nornir_stack.changes import ChangeGate, RunState, change_log_of, join_diffs, overlay_of
from nornir_stack.command_log import send_logged
from nornir_stack.commands import Command, Output, command
from nornir_stack.connections import get_shell
from nornir_stack.dry_run_steps import plan_if_needed
from nornir_stack.errors import DryRunUnknownError, NornirStackError, RefusedError, TimedOutError, UsageError
from nornir_stack.host_files import CHANGE_SECONDS, READ_SECONDS, HostFiles
from nornir_stack.large_files import write_large
from nornir_stack.output_lines import OutputLines
from nornir_stack.peers import require_no_peers
from nornir_stack.remote_files import batches, files, ini
from nornir_stack.remote_files.attempts import plain_directory, plain_write
from nornir_stack.remote_files.plans import FileChange, plan_directory, plan_removal, plan_write
from nornir_stack.results import Result
from nornir_stack.rollback.lockout_commands import find_lockout_command
from nornir_stack.rollback.login import guard_folder, guard_logins
from nornir_stack.secret import Secret, reveal, trace_secrets
from nornir_stack.unfiltered import unfiltered
from nornir_stack.unfinished_writes import counts_as_changed
from nornir_stack.user_texts import has_reveal, trace_reveals

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Collection, Iterable, Mapping

    from nornir.core.task import Task

    from nornir_stack.connections.shell.connection import ShellConnection


_SHOWN_LINES = 10  # in an error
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

    def run(self, command: Command, *, timeout: float | None = None) -> Output:
        """Run a command as a part of a larger change. It is not in the report, and any exit code is accepted."""
        self._gate.require_watched("node.connection.run")
        return self._shell.run(command, timeout=timeout)

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        """Connect to a Unix socket (a path) or a TCP port (host, port) from the host. Raise ConnectError if nothing listens."""
        self._gate.require_watched("node.connection.open_socket")
        return self._shell.open_socket(target)


def _changes_a_file[M: Callable[..., bool]](method: M) -> M:
    """Add what all changes of one file share: the trial of a login, and the mark for a task that does not finish."""

    @wraps(method)
    def guarded(node: Node, /, path: str, *positional: object, **named: object) -> bool:
        with guard_logins(node, [path]):
            has_changed = method(node, path, *positional, **named)
        return counts_as_changed(node.task, path, has_changed=has_changed)

    return cast("M", guarded)


class Node:
    """The host of a task. `read` and `change` run commands, other methods work on files, and `result` ends the task.

        def timezone(task: Task, *, zone: str) -> Result[str]:
            node = Node(task)
            if node.read("timedatectl", "show", "-p", "Timezone", "--value").text != zone:
                node.change("timedatectl", "set-timezone", zone)
            return node.result(zone)

    Pass the words of a command one by one: no shell interprets them. `sh()` creates a command that needs a shell. All times are in
    seconds.

    The methods for files follow links. They raise RefusedError if another user controls a link in the path, and that link leads to
    something that the user does not own. They change keys, sudoers and the settings of sshd as `checked_by_login` describes.
    If your task fails after it has changed a file, the same call returns True once more in its next run from this machine.

    Several methods have the parameter `ignore_pending`. In a dry run, a read raises DryRunUnknownError after a change that was
    not made, since the answer may depend on that change. With `ignore_pending=True` the caller states that it does not.
    """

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
    def dry_run(self) -> bool:
        return self.gate.dry_run

    @property
    def connection(self) -> WatchedShell:
        """The shell of the host, for sockets. It is opened on first use, and all tasks share it."""
        return WatchedShell(self._shell(), self.gate)

    def _shell(self) -> ShellConnection:
        return get_shell(self.host, self.task.nornir.config)

    # Commands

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
        turns.wait(self.name, self.gate)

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

    # Files

    @parses_arguments
    def file_state(self, path: str, *, ignore_pending: bool = False) -> files.FileState | None:
        """Read the state of a file, and the content if it has at most 1 MiB. In a dry run, earlier changes are included.

        Links are followed. The result is None if the file does not exist, or if a link leads to nothing.
        """
        now = self.host_files.state(path, ignore_pending=ignore_pending)
        return None if now is None or now.kind == files.LINK else now

    def would_change(self, path: str) -> bool:
        """Return whether this dry run has changed the file so far, or anything below the folder. In a real run: False."""
        return self.dry_run and any(f"{changed}/".startswith(f"{path.rstrip('/')}/") for changed in overlay_of(self.task))

    @parses_arguments
    def read_file(self, path: str, *, ignore_pending: bool = False) -> str | None:
        """Read a text file as UTF-8. Other bytes survive as surrogates. The result is None if the file does not exist."""
        now = self._regular_file(path, ignore_pending=ignore_pending, limit=None)
        return None if now is None else (now.content or b"").decode("utf-8", "surrogateescape")

    def _regular_file(self, path: str, *, ignore_pending: bool, limit: int | None) -> files.FileState | None:
        now = self.host_files.regular_file(path, ignore_pending=ignore_pending, limit=limit)
        if now and now.content is None and now.source and limit is None:
            raise DryRunUnknownError(f"read {path}", f"write {path}")
        return now

    @parses_arguments
    @_changes_a_file
    def write_file(
        self,
        path: str,
        content: str | bytes | Secret,
        *,
        mode: str = "",
        owner: str = "",
        backup: bool = False,
        ignore_pending: bool = False,
    ) -> bool:
        """Write a file, if its content, mode or owner differs. Return whether it did.

        The file is replaced atomically. If the disk is full, the old file survives. A link stays a link. The diff has no secrets.
        If others wrote the old file, or changed it since this library wrote it, the host keeps a copy, and the report names it.

        A file with a secret is never readable by all users. A new one gets the mode 0600, or 0640 if `owner` has a group. An old one
        loses the rights of others. If that would leave only root, the write is refused unless `mode` or `owner` is given.
        That includes a text that you have built with `reveal()`, in whatever spelling.

        Args:
            path: Absolute.
            content: The whole content.
            mode: Octal, such as `0640`. By default the mode of the old file, or 0644.
            owner: `USER` or `USER:GROUP`. By default the owner of the old file, or root.
            backup: Keep a copy also of a file that this library wrote.
            ignore_pending: See the class.
        """
        _require_content(path, content)
        size = len(reveal(content))
        if size > batches.PIECE_BYTES:
            return write_large(
                self.host_files,
                path,
                content,
                mode=mode,
                owner=owner,
                backup=backup,
                ignore_pending=ignore_pending,
                has_reveal=has_reveal(self.task, content),
            )
        is_traced = trace_reveals(self.task, content, None) is not content
        plain = None if backup or is_traced else plain_write(path, content, mode=mode, owner=owner)
        if plain:

            def plan(state: files.FileState | None) -> FileChange | None:
                return plan_write(path, files.require_regular(self.name, path, state), content, mode=mode, owner=owner)

            return self.host_files.ensure(path, plan, plain, ignore_pending=ignore_pending)
        now = self._regular_file(path, ignore_pending=ignore_pending, limit=max(size, files.DIFF_BYTES))
        content = trace_reveals(self.task, content, _content_of(now))
        return self.host_files.apply(plan_write(path, now, content, mode=mode, owner=owner, backup=backup))

    @parses_arguments
    def write_files(
        self, contents: Mapping[str, str | bytes | Secret], *, mode: str = "", owner: str = "", ignore_pending: bool = False
    ) -> list[str]:
        """Write several files as `write_file` does, but read and send them together. Return the paths that changed.

        This is much faster on a distant host. If one file is refused, none is written.

        Args:
            contents: The content for each absolute path.
            mode: As for `write_file`.
            owner: As for `write_file`.
            ignore_pending: See the class.
        """
        limit = files.DIFF_BYTES
        for path, content in contents.items():
            _require_content(path, content)
            limit = max(limit, len(reveal(content)))
        states = self.host_files.states(list(contents), ignore_pending=ignore_pending, limit=limit, checksum=True)
        changes = []
        for (path, content), state in zip(contents.items(), states, strict=True):
            now = files.require_regular(self.name, path, state)
            traced = trace_reveals(self.task, content, _content_of(now))
            if change := plan_write(path, now, traced, mode=mode, owner=owner):
                changes.append(change)
        with guard_logins(self, contents):
            self.host_files.apply(*changes)
        return [change.path for change in changes]

    def check_replaceable(self, path: str, content: str | bytes | Secret, *, header: str) -> None:
        """Refuse if others wrote a file and `write_file` would remove lines of theirs. For files that a task cannot merge.

        Args:
            path: Absolute.
            content: What the task is going to write.
            header: The text that marks the task's own files. They may be replaced even if somebody edited them.

        Raises:
            RefusedError: The error lists the lines.
        """
        now = self._regular_file(path, ignore_pending=True, limit=None)
        is_foreign = now is not None and now.is_foreign and header.encode() not in (now.content or b"")
        lost = files.lost_lines(now, reveal(content)) if now and is_foreign else []
        if lost:
            more = f" ... and {len(lost) - _SHOWN_LINES} more lines" if len(lost) > _SHOWN_LINES else ""
            raise RefusedError(
                f"{self.name}: others wrote {path}, and these lines would be lost: {' | '.join(lost[:_SHOWN_LINES])}{more}. If you do"
                " not need them, move the file away."
            )

    @parses_arguments
    def make_directory(self, path: str, *, mode: str = "", owner: str = "", ignore_pending: bool = False) -> bool:
        """Create a directory and its parents, or set its mode and owner. Return whether anything differed."""

        def plan(now: files.FileState | None) -> FileChange | None:
            if now is not None and now.kind != "directory":
                raise UsageError(f"{self.name}: {path} is not a directory but a {now.kind}.")
            return plan_directory(path, now, mode=mode, owner=owner)

        with guard_folder(self, path, mode=mode, owner=owner):
            return self.host_files.ensure(
                path, plan, plain_directory(path, mode=mode, owner=owner), ignore_pending=ignore_pending
            )

    @_changes_a_file
    def remove_file(self, path: str) -> bool:
        """Delete a file, or a link but not its target. Return whether it existed. A copy stays as for `write_file`."""
        now = self.host_files.state(path, checksum=True, any_link=True)
        if now is None:
            return False
        if now.kind == "directory" and not now.link:
            raise UsageError(f"{self.name}: {path} is not a file but a directory.")
        return self.host_files.apply(plan_removal(path, now))

    @parses_arguments
    def edit_lines(
        self,
        path: str,
        edit: Callable[[list[str]], list[str]],
        *,
        mode: str = "",
        owner: str = "",
        ignore_pending: bool = False,
    ) -> bool:
        """Edit the lines of a file with a function. Return whether they changed.

        Args:
            path: A file that does not exist has no lines. It is created if there are new ones.
            edit: Returns the new lines. Editing twice must be the same as once.
            mode: As for `write_file`.
            owner: As for `write_file`.
            ignore_pending: See the class.
        """
        return self._edit(path, lambda old: files.edit_lines(old, edit), mode=mode, owner=owner, ignore_pending=ignore_pending)

    @_changes_a_file
    def _edit(self, path: str, edit: Callable[[str], str], *, mode: str, owner: str, ignore_pending: bool) -> bool:
        now = self._regular_file(path, ignore_pending=ignore_pending, limit=None)
        new = edit((now.content or b"").decode("utf-8", "surrogateescape") if now else "")
        new = trace_reveals(self.task, new, _content_of(now), is_edit=True)
        return bool(now or new) and self.host_files.apply(plan_write(path, now, new, mode=mode, owner=owner))

    @parses_arguments
    def edit_ini(
        self,
        path: str,
        section: str,
        values: Mapping[str, str | Secret | None],
        *,
        mode: str = "",
        owner: str = "",
        ignore_pending: bool = False,
    ) -> bool:
        """Set keys in a section of an ini file. Comments and everything else stay. Return whether anything changed.

        `nornir_stack.remote_files.ini` reads such files.

        Args:
            path: A file that does not exist is created, unless there are only keys to remove.
            section: Without brackets.
            values: None removes a key. A secret makes the file private, as for `write_file`.
            mode: As for `write_file`.
            owner: As for `write_file`.
            ignore_pending: See the class.
        """

        def edit(old: str) -> str:
            wanted = {key: () if value is None else (str(value),) for key, value in values.items()}
            return ini.edit_ini(old, {section: wanted})

        return self._edit(
            path, lambda old: trace_secrets(lambda: edit(old)), mode=mode, owner=owner, ignore_pending=ignore_pending
        )

    # Results and other tasks

    def run_task[T](self, task: Callable[..., Result[T]], /, **arguments: Any) -> T | None:
        """Run another task as a step of this one, and return its value.

        If that task depends on a change that a dry run did not make, the dry run reports the whole task as one change, such as
        `service(unit=apache2.service, state=started), if needed`, and returns None.
        """
        check_texts(task, arguments)
        try:
            result: object = task(self.task, **arguments)
        except DryRunUnknownError:
            if not self.dry_run:
                raise
        else:
            return cast("T", self._value_of(result, task.__name__))
        plan_if_needed(self.gate, task, arguments)
        return None

    def _value_of(self, result: object, name: str) -> object:
        """Return the value of a step. The result of a plugin's task becomes that of a subtask, so that its change counts."""
        if isinstance(result, Result):
            return result.value
        if not isinstance(result, NornirResult):
            return result
        result.name = name
        self.task.results.append(result)
        if result.failed:
            raise NornirStackError(f"{self.name}: {name} failed: {result}")
        return result.result

    def cached[T](self, key: str, read: Callable[[], T]) -> T:
        """Return a fact that cannot change while the system runs. It is read once for each connection."""
        facts = self._shell().facts
        if key not in facts:
            facts[key] = read()
        return cast("T", facts[key])

    @overload
    def result[T](self, value: Callable[[], T]) -> Result[T]: ...
    @overload
    def result[T](self, value: T) -> Result[T]: ...
    @overload
    def result(self) -> Result[None]: ...
    def result(self, value: Any = None) -> Result[Any]:
        """Return the result of the task, with all changes that this Node made.

        Args:
            value: The value, or a function that reads it. In a dry run such a value may be unknown.
        """
        changes = self.gate.changes
        unknown = ""
        if callable(value):
            try:
                value = value()
            except DryRunUnknownError as why:
                value, unknown = None, str(why)
        return Result(self.host, value, changed=bool(changes), diff=join_diffs(changes), unknown=unknown)

    def explain(self, lines: Iterable[str]) -> None:
        """Tell the operator something that is not a problem. A chain shows each line once, however many hosts give it."""
        notes = change_log_of(self.task).notes
        notes += [line for line in lines if line not in notes]

    def skipped(self, why: str) -> Result[None]:
        """Return the result of a task that has nothing to do on this host."""
        return Result(self.host, None, skipped=why)


def _content_of(state: files.FileState | None) -> bytes | None:
    return None if state is None else state.content or b""


def _require_content(path: str, content: object) -> None:
    if not isinstance(content, (str, bytes, Secret)):
        raise UsageError(f"{path}: the content must be text or bytes, not {type(content).__name__}.")


def _to_command(argv: tuple[str | Command, ...], stdin: str | bytes | Secret | None) -> Command:
    if len(argv) == 1 and isinstance(argv[0], Command):
        return argv[0] if stdin is None else replace(argv[0], stdin=stdin)
    words = [word for word in argv if isinstance(word, str)]
    if others := [type(word).__name__ for word in argv if not isinstance(word, str)]:
        raise TypeError(f"pass either one Command or the words of a command as str, not {others[0]}")
    return command(*words, stdin=stdin)


def _checked(output: Output, exit_codes: Collection[int] | None) -> Output:
    return output if exit_codes is None else output.check(*exit_codes)
