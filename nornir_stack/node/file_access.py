"""Read and change files through the gate of a task. A dry run notes each change, and later reads see it."""

import posixpath
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from nornir.core.task import Task

from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.log import Change
from nornir_stack.changes.run_state import overlay_of
from nornir_stack.command_limits import CHANGE_SECONDS, READ_SECONDS
from nornir_stack.commands import Command, CommandError, Output
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.shell.protocol import nonce
from nornir_stack.errors import RefusedError
from nornir_stack.remote_files.comparison import FileChange
from nornir_stack.remote_files.shell import attempts, file_commands
from nornir_stack.remote_files.shell.pieces_and_batches import Step, in_batches, run_together
from nornir_stack.remote_files.states import DIFF_BYTES, LINK, FileState, new_directory, require_regular
from nornir_stack.secret import reveal

_MAX_LINKS = 40  # path_resolution(7)

type Plan = Callable[[FileState | None], FileChange | None]
type Join = Callable[[Sequence[FileChange]], list[Step]]
type Describe = Callable[[Output], list[str]]


class HostFiles:
    """The files of a host, for `Node` and the file operations.

    Args:
        task: Names the host.
        gate: That of the Node.
        run: Sends a command with a time limit, and logs it.
        connect: Opens the connection.
    """

    def __init__(
        self,
        task: Task,
        gate: ChangeGate,
        *,
        run: Callable[[Command, float, Describe | None], Output],
        connect: Callable[[], ShellConnection],
    ) -> None:
        self._task, self._gate, self._run, self._connect = task, gate, run, connect
        self._host = task.host.name

    @property
    def overlay(self) -> dict[str, FileState | None]:
        """The files that this dry run would have changed. In a real run it is empty, and forgets what it gets."""
        return overlay_of(self._task) if self._gate.dry_run else {}

    def state(
        self,
        path: str,
        *,
        ignore_pending: bool = False,
        limit: int | None = DIFF_BYTES,
        checksum: bool = False,
        any_link: bool = False,
        timeout: float = READ_SECONDS,
    ) -> FileState | None:
        """Read the state of a file or link. For `limit`, `checksum` and `any_link` see `file_commands.read_command`."""
        states = self.states(
            [path], ignore_pending=ignore_pending, limit=limit, checksum=checksum, any_link=any_link, timeout=timeout
        )
        return states[0]

    def target_state(self, path: str, *, ignore_pending: bool = False) -> FileState | None:
        """Read the state of a file. A link that leads to nothing counts as no file."""
        now = self.state(path, ignore_pending=ignore_pending)
        return None if now is None or now.kind == LINK else now

    def regular_file(self, path: str, *, ignore_pending: bool, limit: int | None) -> FileState | None:
        """Read the state of a regular file, with its checksum. Raise UsageError for another kind of file."""
        now = self.state(path, ignore_pending=ignore_pending, limit=limit, checksum=True)
        return require_regular(self._host, path, now)

    def states(
        self,
        paths: Sequence[str],
        *,
        ignore_pending: bool = False,
        limit: int | None = DIFF_BYTES,
        checksum: bool = False,
        any_link: bool = False,
        timeout: float = READ_SECONDS,
    ) -> list[FileState | None]:
        """Read several files together, as `state` does."""
        found: dict[str, FileState | None] = {}
        reads: dict[str, Command] = {}
        real_paths = [self.behind_links(path, follow_last=not any_link) for path in paths]
        for path in real_paths:
            read = file_commands.read_command(path, limit, checksum=checksum, any_link=any_link)
            if self._is_known(path):
                noted = partial(_with_content, self.overlay[path], limit)
                found[path] = self._gate.read(read.line, noted, ignore_pending=ignore_pending)
            else:
                reads[path] = read
        for batch in in_batches(reads, lambda _: 0):
            commands = [reads[path] for path in batch]
            send = partial(self.send_together, commands, timeout, file_commands.describe_state if len(batch) == 1 else None)
            outputs = self._gate.read(commands[0].line, send, ignore_pending=ignore_pending)
            for path, output in zip(batch, outputs, strict=True):
                found[path] = self._after_pending(path, file_commands.parse_state(output.out, limit), limit)
        return [found[path] for path in real_paths]

    def compare(self, contents: Mapping[str, bytes], *, ignore_pending: bool) -> list[FileState | None]:
        """Read the files that shall get these contents. One that has its content already is not transferred."""
        limit = max([DIFF_BYTES, *map(len, contents.values())])
        if self._gate.dry_run or len(contents) == 1:  # later steps of a dry run need the records of the files
            return self.states(list(contents), ignore_pending=ignore_pending, limit=limit, checksum=True)
        states = []
        for batch in in_batches(contents, lambda _: 0):
            wanted, mark = {path: contents[path] for path in batch}, nonce()
            output = self.read(file_commands.compare_command(wanted, limit, mark))
            states += file_commands.parse_comparison(output.out, wanted, limit, mark)
        return states

    def behind_links(self, path: str, *, follow_last: bool = True) -> str:
        """Follow the links in a path that only this dry run has made."""
        overlay = self.overlay
        for _ in range(_MAX_LINKS if overlay else 0):
            link = path if follow_last else posixpath.dirname(path)
            while link.strip("/") and not ((noted := overlay.get(link)) and noted.target):
                link = posixpath.dirname(link)
            noted = overlay.get(link)
            if not (noted and noted.target):
                break
            target = posixpath.normpath(posixpath.join(posixpath.dirname(link), noted.target))
            path = target + path.removeprefix(link)
        return path

    def _is_known(self, path: str) -> bool:
        """Return whether the dry run can answer without the host. It cannot if it changed only the mode of a large file."""
        if path not in self.overlay:
            return False
        noted = self.overlay[path]
        return not (noted and noted.kind.startswith("regular") and noted.content is None and not noted.source)

    def _after_pending(self, path: str, now: FileState | None, limit: int | None) -> FileState | None:
        """Return the state that a file of the host would have after this dry run."""
        overlay = self.overlay
        if now is None:
            if any(state and at.startswith(f"{path}/") for at, state in overlay.items()):
                return new_directory(path, mode="", owner="")  # the dry run would have created it for a file in it
            return None
        changed = overlay.get(now.path, now)
        if changed and changed.content is None and not changed.source:
            return replace(changed, content=now.content, large=now.large)
        return _with_content(changed, limit)

    def read(self, command: Command, *, timeout: float = READ_SECONDS) -> Output:
        """Run a script for files that changes nothing. The caller considers the changes of a dry run."""
        return self._gate.read(command.line, lambda: self.send(command, timeout=timeout), ignore_pending=True)

    def send(self, command: Command, *, timeout: float = CHANGE_SECONDS) -> Output:
        """Run a script for files as a part of a change. Raise an error if it fails."""
        return file_commands.check_output(self._host, self._run(command, timeout, None))

    def send_together(
        self, commands: Sequence[Command], timeout: float = CHANGE_SECONDS, describe: Describe | None = None
    ) -> list[Output]:
        """Run several scripts as `send` does, in one command."""
        outputs = run_together(commands, lambda command: self._run(command, timeout, describe))
        return [file_commands.check_output(self._host, output) for output in outputs]

    def change(self, what: str, send: Callable[[], object], *, diff: str, path: str) -> None:
        """Make a change whose commands `send` runs. For the arguments see `ChangeGate.change`."""
        self._gate.change(what, send, connect=self._connect, diff=diff, idempotent=True, path=path)

    def apply(self, *changes: FileChange | None, join: Join | None = None) -> bool:
        """Make the planned changes, and many in one command. Return whether there were any.

        They keep their order, unless `join` returns other commands with the same effect.
        """
        planned = [change for change in changes if change]
        for batch in in_batches(planned, lambda change: len(reveal(change.command.stdin))):
            self._apply_batch(batch, join(batch) if join else [Step(change.command, [change.path]) for change in batch])
        return bool(planned)

    def _apply_batch(self, batch: Sequence[FileChange], steps: Sequence[Step]) -> None:
        unfinished = {change.path for change in batch}

        def send() -> None:
            outputs = run_together([step.command for step in steps], lambda command: self._run(command, CHANGE_SECONDS, None))
            for step, output in zip(steps, outputs, strict=False):
                file_commands.check_output(self._host, output)
                unfinished.difference_update(step.paths)

        earlier = len(self._gate.changes)
        try:
            for change in batch:  # each one passes the gate before anything is sent
                self.change(change.command.line, send if change is batch[-1] else _nothing, diff=change.diff, path=change.path)
                self.note(change.path, change.now, change.then)
        except CommandError, RefusedError:
            self._gate.note_failed(unfinished, since=earlier)
            raise

    def ensure(self, path: str, plan: Plan, plain: Command, *, ignore_pending: bool) -> bool:
        """Read a file, and make the change that `plan` returns for its state. Return whether there was one.

        Args:
            path: Absolute.
            plan: Gets the state.
            plain: The command that `plan` has for a missing file, and for an outdated one of this library. If the run has the lock
                of the host, the command travels with the read, which saves a round trip.
            ignore_pending: As for `state`.
        """
        if not (self._gate.allows_attempts and self._has_lock(plain.line)):
            return self.apply(plan(self.state(path, ignore_pending=ignore_pending, checksum=True)))
        output = self._attempt(path, plan, plain)
        if not output.ok:
            file_commands.check_output(self._host, attempts.without_content(output))
        return attempts.has_begun(output) or self.apply(plan(attempts.old_state(output)))

    def _has_lock(self, what: str) -> bool:
        self._gate.check(what)
        return bool(self._connect().locks)

    def _attempt(self, path: str, plan: Plan, plain: Command) -> Output:
        command = file_commands.attempt_command(path, plain)
        assumed = Change(plain.line, idempotent=True, path=path)
        outputs = []

        def send() -> Change | None:
            output = self._run(command, CHANGE_SECONDS, attempts.describe)
            outputs.append(replace(output, command=plain))
            if not attempts.has_begun(output):
                return None
            planned = plan(attempts.old_state(output)) if output.ok else None
            return replace(assumed, diff=planned.diff) if planned else assumed

        self._gate.attempt(assumed, send)
        return outputs[0]

    def note(self, path: str, now: FileState | None, then: FileState | None) -> None:
        """In a dry run, note the new state of a file under all its known names. If a link is removed, its target stays."""
        if not self._gate.dry_run:
            return
        overlay = self.overlay
        path = self.behind_links(path, follow_last=then is not None)
        target = now.path if now and (then or not now.link) else path
        for name in {path, target, *(name for name, other in overlay.items() if other and other.path == target)}:
            overlay[name] = replace(then, link=name != target) if then else None


def _with_content(state: FileState | None, limit: int | None) -> FileState | None:
    """Add the content to the state of a file that a dry run would have copied from this machine."""
    if state is None or not state.source.startswith("/") or (limit is not None and state.size > limit):
        return state
    return replace(state, content=Path(state.source).read_bytes())


def _nothing() -> None:
    """Send nothing. The last change of the batch does."""
