"""Change the network of a host, and roll the change back unless the host can still be reached."""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from nornir_stack.commands import Command, Output, command, sh
from nornir_stack.connections import get_connection
from nornir_stack.connections.command_log import send_logged
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.errors import (
    ConnectError,
    NornirStackError,
    RefusedError,
    RollbackError,
    RolledBackError,
    TimedOutError,
    UsageError,
)
from nornir_stack.lock_held_error import LockedError
from nornir_stack.node import Node
from nornir_stack.node.commands import WatchedShell
from nornir_stack.paths import ROLLBACK_FOLDER
from nornir_stack.redaction.masking import redacted_end
from nornir_stack.remote_files.diffs import write_diff
from nornir_stack.remote_files.secret_modes import choose_mode
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import FileState
from nornir_stack.remote_files.user_texts import trace_reveals
from nornir_stack.rollback import scripts
from nornir_stack.rollback.losses import find_losses
from nornir_stack.rollback.snapshot import Snapshot, parse_snapshot
from nornir_stack.secret import Secret, reveal

NetworkCheck = Callable[[Node], Sequence[str]]

# All times are in seconds.
MIN_TIMEOUT = 3.0  # a login over a slow line takes that long
# The timeout of a login doubles if it was too short: over a line with 600 ms a login takes 7 s.
_LOGIN_TIMEOUT, _MAX_LOGIN_TIMEOUT = 5.0, 20.0
_ROLLBACK_TIMEOUT = 30.0  # for the rollback, before the host counts as unreachable
_SLOW_ROLLBACK_TIMEOUT = 120.0  # the limit for a host that had a long timeout for the change
_SAVES_PER_ROLLBACK = 20  # a rollback reads the state again and again, and takes at most that many times as long as saving it
_MAX_ROLLBACK_TIMEOUT = 240.0  # the limit while the host reports progress: its restore commands have two minutes
_SEND_TIMEOUT = 20.0
_MIN_PAUSE, _MAX_PAUSE = 0.2, 5.0


@dataclass(frozen=True)
class WriteFile:
    """A step that writes a file. The rollback restores the file, even if `Rollback.files` does not name it."""

    path: str
    content: str | bytes | Secret
    mode: str = ""


@dataclass(frozen=True)
class Rollback:
    """What a rollback restores besides links, addresses, routes, rules and packet filters.

    Attributes:
        files: Absolute paths of files and folders. If one did not exist, the rollback deletes it.
        restore: Commands that run after the files are restored, such as `command("networkctl", "reload")`. After a reboot
            they run when the network is up.
    """

    files: Sequence[str] = ()
    restore: Sequence[Command] = ()


def apply_with_rollback(
    node: Node,
    steps: Sequence[Command | WriteFile],
    *,
    rollback: Rollback = Rollback(),
    check: NetworkCheck | None = None,
    timeout: float = 60,
    why: Sequence[str] = (),
    allow_losses: bool = False,
) -> str:
    """Change the network of a host, and roll back if the host cannot be reached afterwards.

        apply_with_rollback(node, [command("ip", "link", "set", "eth1", "mtu", "9000")])

    The host saves its state, starts a timer, and runs the steps apart from the connection, which they may cut. After the last
    step a new connection is opened, and `check` runs until it finds no problem. Then the timer is stopped. If a step fails,
    the rollback starts immediately. If the host reboots before the confirmation, it rolls back while it boots.

    The change is also rolled back if the host loses something that neither the steps nor `why` name: an address, a route or its
    place before another one, a policy rule, a port of a bridge, its MTU, forwarding, proxy ARP, or a table of a packet filter.

    A dry run sends nothing. It reports the steps and the diffs of the files.

    Args:
        node: The host.
        steps: Commands and files, in order.
        rollback: Files to restore, and commands to run after that.
        check: Returns the problems of the new network, as sentences.
        timeout: Seconds until the rollback, unless the change is confirmed before.
        why: Sentences for the diff: what differs from the declared state, and what goes away.
        allow_losses: Keep the change whatever it removes. This is for steps whose effect is unknown, such as a user's script.

    Returns:
        What the steps have printed.

    Raises:
        RolledBackError: The host has its former network again.
        RollbackError: The host could not restore everything.
        ConnectError: The host does not answer, so its state is unknown.
        RefusedError: Another change is pending, or the host does not run systemd. Nothing was changed.
    """
    if timeout < MIN_TIMEOUT:
        raise UsageError(f"timeout={timeout:g} is too short for a new login. Use at least {MIN_TIMEOUT:g} seconds.")
    paths = [*rollback.files, *(step.path for step in steps if isinstance(step, WriteFile))]
    if wrong := [path for path in paths if not path.startswith("/") or path.rstrip("/") == "" or "\n" in path]:
        raise UsageError(f"{wrong[0]!r} is not the absolute path of a file or folder.")
    now = {step.path: node.file_state(step.path) for step in steps if isinstance(step, WriteFile)}
    steps = [_trace(node, step, now[step.path]) if isinstance(step, WriteFile) else step for step in steps]
    change = scripts.NetworkChange(
        steps=[_write_command(step, now[step.path]) if isinstance(step, WriteFile) else step for step in steps],
        files=list(dict.fromkeys(path.rstrip("/") for path in paths)),
        restore=rollback.restore,
        timeout=timeout,
        owner=f"a network change on {node.name}, which is rolled back after {timeout:g} s unless it is confirmed",
    )
    announcement = None if allow_losses else [*why, *(step.line for step in steps if isinstance(step, Command))]
    confirmation = _Confirmation(node, change, check, announcement)
    node.gate.change(
        f"with a rollback after {timeout:g} s: " + "; ".join(step.line for step in change.steps),
        confirmation.run,
        connect=lambda: node.connection,
        diff=_diff(steps, now, why),
    )
    return confirmation.output


def _trace(node: Node, step: WriteFile, now: FileState | None) -> WriteFile:
    return WriteFile(step.path, trace_reveals(node.task, step.content, now.content if now else None), step.mode)


def _write_command(step: WriteFile, now: FileState | None) -> Command:
    mode = choose_mode(step.path, step.content, now, mode=step.mode, owner="")
    return file_commands.write_command(step.path, reveal(step.content), mode=mode, now=now)


def _diff(steps: Sequence[Command | WriteFile], now: Mapping[str, FileState | None], why: Sequence[str]) -> str:
    parts = []
    for step in steps:
        if isinstance(step, WriteFile):
            content = step.content if isinstance(step.content, str) else reveal(step.content)
            parts.append(write_diff(step.path, now[step.path], content))
    lines = [f"-{sentence}\n" for sentence in why] + [f"+{step.line}\n" for step in steps if isinstance(step, Command)]
    if lines:
        parts += ["--- network\n+++ network\n", *lines]
    return "".join(parts)


@dataclass(frozen=True)
class _RollbackState:
    """The output of read_state.sh.

    Attributes:
        word: The state of the change, such as `pending`.
        exit_code: That of the steps, '' until they end.
        trigger: `timer`, or `late` after a reboot.
        problems: What the rollback could not restore.
        output: That of the steps.
    """

    word: str
    exit_code: str
    trigger: str
    problems: str
    output: str


class _Confirmation:
    """One network change, from its start to its confirmation or rollback.

    Times are those of this machine's monotonic clock. The timer of the host starts after ours.
    """

    def __init__(
        self, node: Node, change: scripts.NetworkChange, check: NetworkCheck | None, announcement: Sequence[str] | None
    ) -> None:
        self._node, self._change, self._check = node, change, check
        self.output = ""  # of the steps
        self._announcement = announcement  # None: any loss is allowed
        self._before = Snapshot()
        self._what = f"confirm the network change on {node.name}, which is rolled back after {change.timeout:g} s"
        self._end = 0.0
        self._saving = 0.0  # how long the host took to save its state
        self._login = _LOGIN_TIMEOUT
        self._problem = ""  # the last one
        self._sent = False  # the confirmation. If its answer is lost, the state on the host tells whether it arrived

    def run(self) -> None:
        locks = self._start()
        try:
            self._wait_for_steps(locks)
            shell = self._reconnect(locks)  # only a login after the last step proves that the host can be reached
            self._problem = ""
            if not self._wait_for_check(shell):
                self._run_script(shell, scripts.ROLL_BACK_NOW)
            else:
                self._sent = True
                if self._run_script(shell, scripts.CONFIRM).exit_code == 0:
                    shell.run(command("true"))  # takes the lock back, which hold_lock.sh kept for this run
                    return
                self._problem = "The timeout ended just before the confirmation."
        except ConnectError as error:
            self._problem = self._problem or str(error)
        self._raise_outcome(locks)

    def _start(self) -> dict[str, str]:
        """Start the change. Return the locks that the old connection has."""
        shell = self._node.gate.checked(self._node.connection, self._what)
        locks = shell.locks
        if self._announcement is not None:
            self._before = self._read_snapshot(shell)
        start = command("sh", stdin=scripts.start_script(self._change))
        began = time.monotonic()
        self._end = began + self._change.timeout
        try:
            output = send_logged(
                self._node.name,
                "; ".join(step.line for step in self._change.steps),
                lambda: shell.run(start, timeout=self._node.gate.remaining(max(_SEND_TIMEOUT, self._change.timeout))),
            )
        except (ConnectError, TimedOutError) as error:  # the change may have started: the state on the host tells
            self._problem = str(error)
            return locks
        self._saving = time.monotonic() - began
        name = self._node.name
        if output.exit_code == scripts.LATER_FORMAT:
            scripts.STATE_FORMAT.check_version(int(output.text), where=f"{name}:{ROLLBACK_FOLDER}")
        if output.exit_code == scripts.PENDING:
            raise RefusedError(f"{name}: another network change is pending: {output.text}. Try again later.")
        if output.exit_code == scripts.NO_SYSTEMD:
            raise RefusedError(f"{name}: a rollback needs systemd, which does not run. Change the network at the console.")
        if not output.ok:
            raise RefusedError(f"{name}: cannot save the network state, so nothing was changed: {output.stderr.strip()}")
        return locks

    def _wait_for_steps(self, locks: dict[str, str]) -> None:
        """Wait until the steps have ended, on any connection. Raise ConnectError after the timeout."""
        shell = self._reconnect(locks)
        while True:
            began = time.monotonic()
            now = self._read_state(shell)
            if now.word not in {"pending", "starting"}:
                raise ConnectError("The change was not confirmed in time.")
            if now.exit_code:
                self.output = now.output
                return
            self._problem = f"The steps did not end within {self._change.timeout:g} s."
            if time.monotonic() + _MIN_PAUSE > self._end:
                raise ConnectError(self._problem)
            self._pause(began)
            if not shell.alive:
                shell = self._reconnect(locks)

    def _reconnect(self, locks: dict[str, str]) -> ShellConnection:
        """Open a new connection with the locks of the old one. Raise ConnectError after the timeout."""
        host, config = self._node.host, self._node.task.nornir.config
        name = "local" if host.get("connection") == "local" else "ssh"
        with suppress(KeyError, NornirStackError):
            host.connections[name].connection.close()
        while True:
            began = time.monotonic()
            wait = {"connect_timeout": max(min(self._login, self._end - began), 0.5)} if name == "ssh" else {}
            try:
                shell: ShellConnection = get_connection(host, name, config, **wait)
                for path, owner in locks.items():
                    shell.lock(path, owner)
            except ConnectError as error:
                if time.monotonic() + _MIN_PAUSE > self._end:
                    raise
                self._problem = f"No new login was possible: {error}"
                if time.monotonic() - began >= self._login:
                    self._login = min(2 * self._login, _MAX_LOGIN_TIMEOUT)
                self._pause(time.monotonic())
            else:
                return shell

    def _wait_for_check(self, shell: ShellConnection) -> bool:
        """Return whether the check finds no problem, and nothing is lost, before the timeout."""
        while True:
            began = time.monotonic()
            try:
                problems = list(self._check(self._node)) if self._check else []
            except NornirStackError as error:
                problems = [str(error)]
            problems = problems or self._loss_problems(shell)
            if not problems:
                return True
            self._problem = "; ".join(problems)
            if time.monotonic() + _MIN_PAUSE > self._end:
                return False
            self._pause(began)

    def _loss_problems(self, shell: ShellConnection) -> list[str]:
        if self._announcement is None:
            return []
        losses = find_losses(self._before, self._read_snapshot(shell), self._announcement)
        if not losses:
            return []
        remedy = "Declare what must stay, or remove it by hand first."
        return [f"It removed what its dry run did not announce: {'; '.join(losses)}. {remedy}"]

    def _read_snapshot(self, shell: ShellConnection | WatchedShell) -> Snapshot:
        return parse_snapshot(self._run_script(shell, scripts.SNAPSHOT).stdout)

    def _pause(self, began: float) -> None:
        """Wait as long as the last read took: a slow host needs its time for the change, too."""
        self._node.gate.wait(min(max(_MIN_PAUSE, time.monotonic() - began), _MAX_PAUSE), self._what)

    def _run_script(self, shell: ShellConnection | WatchedShell, script: str) -> Output:
        try:
            return shell.run(sh(script, label="check the network change"), timeout=_SEND_TIMEOUT)
        except TimedOutError as error:  # _pause enforces the deadline of the task
            raise ConnectError(str(error)) from None

    def _read_state(self, shell: ShellConnection) -> _RollbackState:
        first, _, output = self._run_script(shell, scripts.READ_STATE).stdout.partition("\n")
        word, exit_code, trigger, problems = [*first.split(None, 3), "", "", "", ""][:4]
        return _RollbackState(word, exit_code.strip("-"), trigger, problems.strip("; "), output)

    def _raise_outcome(self, locks: dict[str, str]) -> None:
        """Wait for the end of the rollback, and raise an error with its reason. Return if the change was confirmed after all."""
        # A host that is slow to change is slow to roll back.
        seconds = min(max(_ROLLBACK_TIMEOUT, self._change.timeout), _SLOW_ROLLBACK_TIMEOUT)
        seconds = max(seconds, min(_SAVES_PER_ROLLBACK * self._saving, _MAX_ROLLBACK_TIMEOUT))
        seconds += 2 * (self._login - _LOGIN_TIMEOUT)  # if a login is slow or fails, there is time for a third
        self._end = max(self._end, time.monotonic()) + seconds
        last = self._end + _MAX_ROLLBACK_TIMEOUT
        name, why, word = self._node.name, self._problem, ""
        while time.monotonic() < self._end:
            began = time.monotonic()
            with suppress(ConnectError):
                try:
                    shell = self._reconnect(locks)
                except LockedError as error:  # by another run. So this change has ended, one way or the other
                    holder = f"{error.holder}. The result of the network change before is unknown"
                    raise LockedError(error.where, holder) from None
                now = self._read_state(shell)
                word = now.word
                if word == "rolling-back":
                    self._end = min(time.monotonic() + _ROLLBACK_TIMEOUT, last)
                if self._sent and word == "confirmed":
                    self._run_script(shell, scripts.CONFIRM)  # deletes the state
                if self._sent and word in {"confirmed", "none"}:
                    return
                if word == "none":
                    raise RolledBackError(f"{name}: the network change did not start, and nothing was changed. {why}")
                if word == "rolled-back":
                    self._raise_rolled_back(shell, now, why)
            self._pause(began)
        state = {"pending": "The change is still pending.", "rolling-back": "The rollback did not end."}.get(
            word, "It is unknown whether the host rolled back."
        )
        raise ConnectError(
            f"{name}: the rollback of the network change did not end within {seconds:g} s. {state}"
            f" Look at {ROLLBACK_FOLDER} at the console of the host. The problem before: {why}"
        )

    def _raise_rolled_back(self, shell: ShellConnection, now: _RollbackState, why: str) -> None:
        if now.exit_code not in {"", "0"}:
            why = f"A step ended with exit code {now.exit_code}: {redacted_end(now.output, 800)}"
        elif now.trigger == "late":
            why = "The host rebooted before the confirmation."
        if now.problems:
            raise RollbackError(
                f"{self._node.name}: the network change was not rolled back completely: {now.problems}."
                f" See {scripts.RECORD}/log on the host. Reason for the rollback: {why}"
            )
        self._run_script(shell, scripts.DELETE_RECORD)
        raise RolledBackError(f"{self._node.name}: the network change was rolled back. {why}")
