"""A persistent shell: after any command, the next command works."""

from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import threading
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import pytest

from nornir_stack.commands import Command, command, sh
from nornir_stack.connections.event_loop import get_loop
from nornir_stack.connections.local import LocalTransport
from nornir_stack.connections.shell import locks
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.shell.protocol import INLINE_STDIN, Reply
from nornir_stack.connections.shell.session import PendingReply, Session, Sudo
from nornir_stack.errors import (
    AuthenticationError,
    CancelledError,
    ConnectError,
    ConnectionLostError,
    ConnectReason,
    OutputTooLongError,
    SecretError,
    TimedOutError,
)
from nornir_stack.lock_held_error import LockedError
from nornir_stack.secret import Secret
from tests.unit.shells import KINDS, runs, shell_by, until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.connections.local import LocalProcess


@pytest.fixture(scope="module", params=KINDS)
def shell(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ShellConnection]:
    with shell_by(request.param, tmp_path_factory.mktemp("ssh")) as opened:
        yield opened


@contextmanager
def time_limit_after(shell: ShellConnection, file: Path) -> Iterator[None]:
    """Let the time limit of the next command begin when this file has content. A slow machine then cannot end it too early."""
    assert answers(shell)  # after an earlier test, the next exchange could be the start of a new shell
    exchange = Session.exchange

    def begin(session: Session, *args: Any, **options: Any) -> tuple[PendingReply, Reply]:
        patch.undo()
        begun = exchange(session, *args, **options)
        until(lambda: file.exists() and file.read_text("utf-8"))
        return begun

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Session, "exchange", begin)
        yield


def answers(shell: ShellConnection) -> bool:
    """Check that the shell returns both streams, the exit code and its folder."""
    probe = shell.run(sh("printf out; printf err >&2; test $PWD = / && exit 3"), timeout=10)
    return (probe.out, probe.err, probe.exit_code) == (b"out", b"err", 3)


NASTY = {
    "exits": ("exit 7", 7),
    "replaces itself": ("exec true", 0),
    "leaves its folder": ("cd /tmp; unset PATH; set -e; umask 777; trap '' TERM", 0),
    "reads stdin to its end": ("cat; read x; head -c 10; true", 0),
    "kills itself": ("kill -KILL $$", 137),
    "kills its group": ("kill -TERM 0; sleep 10", 143),
    "outlives what it sends to its group": ("trap '' TERM; kill -TERM 0; kill -TERM 0; sleep 0.1; exit 5", 5),
    "does something else when its group is signalled": ("trap 'exit 8' USR1; kill -USR1 0; sleep 10", 8),
    "closes its streams": ("exec >&- 2>&- <&-; exit 4", 4),
    "leaves a quiet background process": ("sleep 3 >/dev/null 2>&1 &", 0),
    "leaves a loud background process": ("(sleep 0.05; echo late; echo late >&2; sleep 0.2; echo later) & exit 6", 6),
    "leaves a loud daemon in a session of its own": ("setsid sh -c 'sleep 0.05; echo late; sleep 0.2; echo later' & exit 6", 6),
    "leaves a process that floods": ("yes & exit 2", 2),
    "ignores all signals": ("trap '' HUP INT TERM PIPE; exit 9", 9),
    "looks for open files": ("echo exit >&0; echo exit >&3; true", 0),
}


@pytest.mark.parametrize("name", NASTY)
def test_a_command_cannot_damage_the_shell(shell: ShellConnection, name: str) -> None:
    """The command's exit code is returned, and the next commands work."""
    script, status = NASTY[name]
    assert shell.run(sh(script), timeout=10).exit_code == status
    for _ in range(3):
        assert answers(shell)


@pytest.mark.parametrize("stdin", [None, "few", "x" * (INLINE_STDIN + 1)], ids=["none", "inline", "streamed"])
@pytest.mark.parametrize("signal", ["TERM", "KILL", "SEGV"])
def test_the_shells_own_messages_are_not_output(shell: ShellConnection, signal: str, stdin: str | None) -> None:
    """The stderr of a killed command does not contain the shell's message `Killed`."""
    output = shell.run(sh('echo mine >&2; kill "-$1" $$', signal, stdin=stdin), timeout=10)
    assert (output.out, output.err, output.exit_code > 128) == (b"", b"mine\n", True)


def test_late_output_of_a_background_process_is_dropped(shell: ShellConnection) -> None:
    """The late output belongs neither to this command nor to the next one."""
    output = shell.run(sh("(sleep 0.05; echo late) & echo now"), timeout=10)
    assert (output.out, output.exit_code) == (b"now\n", 0)


def test_a_background_process_is_not_killed(shell: ShellConnection) -> None:
    """A daemon that a command started keeps running during the next commands."""
    pid = int(shell.run(sh("sleep 30 >/dev/null 2>&1 & echo $!"), timeout=10).text)
    assert answers(shell)
    assert runs(pid)
    shell.run(command("kill", str(pid)), timeout=10)


@pytest.mark.parametrize("stdin", [None, "few"], ids=["none", "inline"])
def test_a_command_that_signals_its_group_does_not_end_the_shell(shell: ShellConnection, stdin: str | None) -> None:
    """The signal ends only the command, and the shell stays the same. HUP is not tested, because nohup disables it."""
    same = shell.run(sh("echo $PPID"), timeout=10).text
    for number in (signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGTERM):
        assert shell.run(sh('kill "-$1" 0; sleep 10', str(int(number)), stdin=stdin), timeout=10).exit_code == 128 + number
        assert shell.run(sh("echo $PPID"), timeout=10).text == same


def test_ending_a_command_spares_older_processes(shell: ShellConnection, tmp_path: Path) -> None:
    """A daemon of an earlier command keeps running, and so do the processes that it starts."""
    script = """
        cd "$1"
        { >up; until [ -e flag ]; do sleep 0.05; done; echo x >began; sleep 600; :; } >/dev/null 2>&1 &
        until [ -e up ]; do sleep 0.05; done
        echo $! $PPID
    """
    pid, same = map(int, shell.run(sh(script, str(tmp_path)), timeout=10).text.split())
    assert int(shell.run(sh("echo $PPID"), timeout=10).text) == same
    with time_limit_after(shell, tmp_path / "began"), pytest.raises(TimedOutError, match="and was ended"):
        shell.run(sh('cd "$1"; >flag; sleep 60 & sleep 61', str(tmp_path)), timeout=0.3)
    with pytest.raises(TimedOutError, match="and was ended"):
        shell.run(sh("sleep 60", stdin="x" * (INLINE_STDIN + 1)), timeout=0.2)
    assert runs(pid)
    shell.run(command("pkill", "-P", str(pid)), timeout=10)


def test_arguments_are_passed_unchanged(shell: ShellConnection) -> None:
    """No shell expands quotes, newlines, globs, empty arguments or bytes that are not UTF-8."""
    words = ("", " ", "'", '"', "$HOME", "*", "a\nb", "\\n", "-n", "\udcff\udc80", "ä", "!x", "`id`")
    output = shell.run(command("printf", "%s\\0", *words), timeout=10)
    assert output.out.split(b"\0")[:-1] == [word.encode("utf-8", "surrogateescape") for word in words]


def test_an_unknown_command_has_exit_code_127(shell: ShellConnection) -> None:
    """This is the exit code of all shells."""
    assert shell.run(command("no-such-command"), timeout=10).exit_code == 127


@pytest.mark.parametrize("size", [1, INLINE_STDIN, INLINE_STDIN + 1, 20_000_000])
def test_stdin_arrives_byte_for_byte(shell: ShellConnection, size: int) -> None:
    """All byte values arrive, in any amount."""
    data = (bytes(range(256)) * (size // 256 + 1))[:size]
    output = shell.run(Command(("cat",), data), timeout=60)
    assert output.out == data
    assert answers(shell)


@pytest.mark.parametrize("size", [100, INLINE_STDIN + 1, 5_000_000])
def test_stdin_that_is_not_read_does_not_reach_the_shell(shell: ShellConnection, size: int, tmp_path: Path) -> None:
    """The shell would run it as commands."""
    line = f"touch {tmp_path}/poisoned; exit\n".encode()
    assert shell.run(Command(("true",), line * (size // len(line) + 1)), timeout=60).exit_code == 0
    assert shell.run(sh("head -c 3; exit 5", stdin=b"abcdef" * size), timeout=60).out == b"abc"
    assert answers(shell)
    assert not (tmp_path / "poisoned").exists()


def test_the_shell_survives_a_piece(shell: ShellConnection) -> None:
    """The command may read all of the piece, fail before its end, or be ended."""
    piece = bytes(range(256)) * 4001
    assert shell.run(Command(("head", "-c", str(len(piece))), piece, is_piece=True), timeout=60).out == piece
    assert shell.run(Command(("false",), piece, is_piece=True), timeout=60).exit_code == 1
    with pytest.raises(TimedOutError, match="was ended"):
        shell.run(Command(("sleep", "60"), piece, is_piece=True), timeout=0.2)
    assert answers(shell)


def test_a_secret_in_stdin_is_in_no_process_list(shell: ShellConnection) -> None:
    """Neither the arguments nor the environment of a process contain the secret."""
    secret = Secret(literal="tr0ub4dor" + "x")
    script = """
        read -r s
        all=$(cat /proc/[0-9]*/cmdline /proc/self/environ /proc/$PPID/environ 2>/dev/null | tr '\\0' ' ')
        case $all in *"$s"*) echo seen ;; *) echo "hidden $s" ;; esac
    """
    assert shell.run(sh(script, stdin=secret), timeout=20).text == "hidden tr0ub4dorx"


def test_a_command_cannot_see_the_mark(shell: ShellConnection) -> None:
    """The mark is neither in the arguments nor in the environment of the command or the shell."""
    output = shell.run(sh("cat /proc/$$/cmdline /proc/$$/environ /proc/$PPID/environ | tr '\\0' '\\n'"), timeout=10)
    assert not [line for line in output.lines if len(line) >= 32 and set(line) <= set("0123456789abcdef")]


def test_fifty_megabytes_with_both_streams(shell: ShellConnection) -> None:
    """A long output is complete, and the two streams do not block each other."""
    output = shell.run(sh("head -c 50000000 /dev/zero & head -c 3000000 /dev/zero >&2; wait"), timeout=60)
    assert (len(output.out), len(output.err)) == (50_000_000, 3_000_000)
    assert answers(shell)


@pytest.mark.parametrize("script", ["yes", "yes >&2", "head -c 100001 /dev/zero"])
def test_too_much_output_ends_the_command_and_not_the_connection(shell, script):
    with pytest.raises(OutputTooLongError, match=r"printed more than 98K\. The command was ended"):
        shell.run(Command(("sh", "-c", script), max_output=100_000), timeout=60)
    assert len(shell.run(Command(("head", "-c", "100000", "/dev/zero"), max_output=100_000)).out) == 100_000


def test_the_environment_does_not_depend_on_the_login(monkeypatch: pytest.MonkeyPatch) -> None:
    """The locale is C with UTF-8, PATH contains sbin, and the folder is /."""
    for name in ("LC_ALL", "LC_MESSAGES", "LC_NUMERIC", "LANG", "LANGUAGE"):
        monkeypatch.setenv(name, "de_DE.UTF-8")
    shell = ShellConnection(LocalTransport())
    output = shell.run(sh('echo "$PWD ${DEBIAN_FRONTEND-unset}"; echo "$PATH"; env | grep -E "^(LANG|LC_)" | sort'), timeout=10)
    shell.close()
    assert output.lines[0] == "/ unset"
    assert "/usr/sbin" in output.lines[1].split(":")
    assert output.lines[2:] in (["LANG=C", "LC_CTYPE=C.UTF-8"], ["LANG=C", "LC_CTYPE=C"])


@pytest.mark.parametrize(
    "script",
    [
        "sleep 60",
        "sleep 60 & sleep 61",
        "kill -STOP $$; sleep 60",
        "kill -STOP 0; sleep 60",
        "trap '' TERM; sleep 60 & wait; wait; sleep 60",
    ],
)
def test_timeout_ends_the_command_and_not_the_connection(shell: ShellConnection, tmp_path: Path, script: str) -> None:
    """The error names the command. All of its processes have ended."""
    pids = tmp_path / "pids"
    with time_limit_after(shell, pids), pytest.raises(TimedOutError, match="sleep 60"):
        shell.run(sh(f"echo $$ >{pids}; {script}"), timeout=0.3)
    assert not runs(int(pids.read_text("utf-8")))
    assert answers(shell)
    assert shell.alive


def test_a_timeout_ends_other_process_groups_too(shell: ShellConnection, tmp_path: Path) -> None:
    """A process that left the group but not the session is ended."""
    pid = tmp_path / "pid"
    with time_limit_after(shell, pid), pytest.raises(TimedOutError):
        shell.run(sh(f"set -m; sleep 60 & echo $! >{pid}; wait"), timeout=0.3)
    assert not runs(int(pid.read_text("utf-8")))
    assert answers(shell)


def test_timeout_while_stdin_is_not_read(shell: ShellConnection) -> None:
    """A command that hangs before it reads its stdin is ended too."""
    with pytest.raises(TimedOutError):
        shell.run(Command(("sleep", "60"), b"x" * 1_000_000), timeout=0.3)
    assert answers(shell)


def test_timeout_does_not_show_stdin(shell: ShellConnection) -> None:
    """The error contains the command line, but not the stdin."""
    with pytest.raises(TimedOutError) as caught:
        shell.run(Command(("sleep", "60"), b"hunter22"), timeout=0.2)
    assert "hunter22" not in str(caught.value)


def test_interrupt_ends_the_command(shell: ShellConnection, tmp_path: Path) -> None:
    """`run` raises CancelledError, and the next command works. Without a running command, an interrupt does nothing."""
    pid = tmp_path / "pid"
    shell.interrupt()

    def interrupt() -> None:
        until(lambda: pid.exists() and pid.read_text("utf-8"))
        shell.interrupt()

    thread = threading.Thread(target=interrupt)
    thread.start()
    with pytest.raises(CancelledError):
        shell.run(sh(f"echo $$ >{pid}; exec sleep 60"), timeout=30)
    thread.join()
    assert not runs(int(pid.read_text("utf-8")))
    assert answers(shell)


def test_an_interrupt_directly_after_sending(shell: ShellConnection, monkeypatch: pytest.MonkeyPatch) -> None:
    """The interrupt ends this command, not the next one."""
    send = Session.exchange

    def sent(session: Session, *args: Any, **options: Any) -> tuple[PendingReply, Reply]:
        exchange = send(session, *args, **options)
        monkeypatch.undo()
        shell.interrupt()
        return exchange

    monkeypatch.setattr(Session, "exchange", sent)
    with pytest.raises(CancelledError):
        shell.run(sh("exec sleep 60"), timeout=30)
    assert answers(shell)


def test_a_killed_shell_is_replaced(shell: ShellConnection) -> None:
    """The running command raises ConnectionLostError and may still run. The next command gets a new shell."""
    with pytest.raises(ConnectionLostError, match="may still run"):
        shell.run(sh("kill -KILL $PPID; sleep 0.1"), timeout=10)
    assert answers(shell)


def test_threads_take_turns(shell: ShellConnection) -> None:
    """Each thread gets the output of its own command."""
    found: dict[int, str] = {}

    def ask(number: int) -> None:
        found[number] = shell.run(command("echo", str(number)), timeout=30).text

    threads = [threading.Thread(target=ask, args=(number,)) for number in range(20)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert found == {number: str(number) for number in range(20)}


def test_waiting_for_a_turn_is_part_of_the_timeout(shell: ShellConnection, tmp_path: Path) -> None:
    """A busy connection does not delay a caller beyond its time limit."""
    begun, go = tmp_path / "begun", tmp_path / "go"
    busy = sh(f"echo x >{begun}; until [ -e {go} ]; do sleep 0.05; done")
    thread = threading.Thread(target=lambda: shell.run(busy, timeout=60))
    thread.start()
    until(begun.exists)
    with pytest.raises(TimedOutError, match="did not start within"):
        shell.run(command("true"), timeout=0.1)
    assert thread.is_alive()
    go.touch()
    thread.join()


# login as root with sudo

SUDO = """#!/bin/sh
# asks as sudo -S does, for: sudo -S -p PROMPT -- COMMAND...
[ "$1" = -n ] && { echo "sudo: a password is required" >&2; exit 1; }
for try in 1 2 3; do
    printf %s "$3" >&2
    read -r given
    [ "$given" = swordfish ] && { shift 4; exec "$@"; }
    echo "Sorry, try again." >&2
done
exit 1
"""


@pytest.fixture
def sudo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = tmp_path / "sudo"
    program.write_text(SUDO, "utf-8")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


@pytest.mark.usefixtures("sudo")
def test_sudo_gets_its_password_when_it_asks() -> None:
    """After the login by sudo, the shell works like any other."""
    shell = ShellConnection(LocalTransport(), Sudo("swordfish"))
    assert answers(shell)
    shell.close()


@pytest.mark.usefixtures("sudo")
@pytest.mark.parametrize(("password", "why"), [("trout5", "refused the password"), (None, "needs a password")])
def test_a_refusal_of_sudo_is_an_authentication_error(password: str | None, why: str) -> None:
    """A wrong password is sent only once. The error does not contain the password."""
    with pytest.raises(AuthenticationError, match=why) as caught:
        ShellConnection(LocalTransport(), Sudo(password))
    assert "trout5" not in str(caught.value)


@pytest.mark.parametrize("startup", ["exit 0", "read -r answer", "echo Welcome; exec true"])
@pytest.mark.parametrize("sudo", [None, Sudo("swordfish")])
def test_startup_files_that_prevent_commands(monkeypatch: pytest.MonkeyPatch, startup: str, sudo: Sudo | None) -> None:
    """A .bashrc that exits or reads input is not a refusal of sudo. The error names the file.

    Source: https://github.com/hierynomus/sshj/issues/863
    """

    class Login(LocalTransport):
        def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
            return super().start(f"{startup}\n{line}", received, ended)

    monkeypatch.setattr("nornir_stack.connections.shell.session.OPEN_SECONDS", 0.5)
    with pytest.raises(ConnectError, match=r"~/\.bashrc") as caught:
        ShellConnection(Login(), sudo)
    assert caught.value.reason is ConnectReason.NO_SHELL
    assert "ForceCommand" in str(caught.value)  # a client cannot tell it from a startup file


def test_a_new_shell_needs_no_exchange_and_drops_the_output_of_the_login(monkeypatch: pytest.MonkeyPatch) -> None:
    """The two streams are independent, so a warning of the login can arrive after the shell's first line."""

    class Login(LocalTransport):
        def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
            def late(data: bytes, stderr: bool) -> None:
                if stderr:
                    held.extend(data)
                    get_loop().call_later(0.2, deliver)
                else:
                    received(data, stderr)

            def deliver() -> None:
                received(bytes(held), True)
                held.clear()

            held = bytearray()
            return super().start(f"echo Welcome; echo Warning >&2; {line}", late, ended)

    with monkeypatch.context() as patch:
        patch.delattr(Session, "exchange")
        shell = ShellConnection(Login())
    with closing(shell):
        assert answers(shell)


def test_the_password_is_sent_only_to_sudos_prompt(sudo: None, tmp_path: Path) -> None:
    """If sudo needs no password, the shell would run it as a command."""
    (tmp_path / "sudo").write_text('#!/bin/sh\nshift 4; exec "$@"\n', "utf-8")
    shell = ShellConnection(LocalTransport(), Sudo("echo poisoned >&2"))
    assert answers(shell)
    shell.close()


@pytest.mark.parametrize("kind", ["timeout", "interrupt"])
def test_a_command_that_could_not_be_ended_may_still_run(monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    """The error says so if the second shell, which ends commands, does not start."""
    shell = ShellConnection(LocalTransport())

    def none(*_: object) -> Session:
        raise ConnectError("no second shell")

    monkeypatch.setattr("nornir_stack.connections.shell.connection.Session", none)
    monkeypatch.setattr("nornir_stack.connections.shell.connection._LAST_OUTPUT_SECONDS", 0.1)
    before = shell.interrupt if kind == "interrupt" else None
    kinds = {"timeout": TimedOutError, "interrupt": CancelledError}
    with pytest.raises(kinds[kind], match="could not be ended and may still run on the host"):
        shell.run(command("sleep", "30"), timeout=0.1 if kind == "timeout" else 60, before=before)
    shell.close()


@pytest.mark.parametrize(("error", "told"), [(SecretError, TimedOutError), (KeyboardInterrupt, KeyboardInterrupt)])
def test_late_output_of_a_timed_out_command_is_dropped(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, error: type[BaseException], told: type[BaseException]
) -> None:
    """The output is also dropped if sudo's password cannot be read again, and after a second Ctrl-C."""
    shell = ShellConnection(LocalTransport())

    def none(*_: object) -> Session:
        raise error

    first = f"cd {tmp_path}; echo x >begun; trap '' PIPE; until [ -e go ]; do sleep 0.05; done; echo first; >printed"
    with monkeypatch.context() as broken:
        broken.setattr("nornir_stack.connections.shell.connection.Session", none)
        broken.setattr("nornir_stack.connections.shell.connection._LAST_OUTPUT_SECONDS", 0.1)
        with time_limit_after(shell, tmp_path / "begun"), pytest.raises(told):
            shell.run(sh(first), timeout=0.1)
    second = f"cd {tmp_path}; >go; until [ -e printed ]; do sleep 0.05; done; echo second"
    assert shell.run(sh(second), timeout=60).out == b"second\n"
    shell.close()


# locks


class UserTransport(LocalTransport):
    """Starts a shell as another user."""

    def __init__(self, uid: int) -> None:
        self._uid = uid

    def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
        return super().start(line.replace("exec sh -c", f"exec setpriv --reuid {self._uid} sh -c"), received, ended)


@pytest.fixture
def lock_name() -> Iterator[str]:
    """Return a name that no other run uses, and delete the folders that shells create for it in /tmp."""
    name = f"nornir-stack-test-{uuid4().hex}"
    yield name
    subprocess.run(["rm", "-rf", f"/tmp/{name}-1001", f"/tmp/{name}-1002"], check=True)  # noqa: S108  the shell's folders


@pytest.mark.heavy
def test_another_user_cannot_hold_the_lock_of_root(tmp_path: Path) -> None:
    """That user has created the file first."""
    path = tmp_path / "lock"
    shell = ShellConnection(UserTransport(0))
    with path.open("w") as planted:
        fcntl.flock(planted, fcntl.LOCK_EX)
        os.chown(path, 1001, 1001)
        shell.lock(str(path), "ann")
    assert (path.stat().st_uid, path.read_text()) == (0, "ann\n")
    shell.close()


@pytest.mark.heavy
def test_each_unprivileged_user_has_another_lock_file(lock_name: str) -> None:
    """One user's shells exclude each other. The file of one user does not lock out the next one."""
    path = f"/run/lock/{lock_name}"
    ann, again, bob = (ShellConnection(UserTransport(uid)) for uid in (1001, 1001, 1002))
    ann.lock(path, "ann")
    with pytest.raises(LockedError, match="ann"):
        again.lock(path, "ann's cron")
    ann.unlock(path)
    bob.lock(path, "bob")
    for shell, holder in ((ann, ""), (bob, "bob")):
        assert shell.break_lock(path) == holder
    for shell in (ann, again, bob):
        shell.close()


@pytest.mark.parametrize("kind", ["link", "other owner", "writable"])
@pytest.mark.heavy
def test_the_lock_of_a_user_is_in_a_private_folder(tmp_path: Path, lock_name: str, kind: str) -> None:
    """Another user could put a link at the path in /tmp. Then the lock would overwrite, and `lock break` delete, its target."""
    target = tmp_path / "target"
    target.mkdir()
    (target / "lock").write_text("precious")
    for path in (target, target / "lock"):
        os.chown(path, 1001, 1001)
    folder = Path("/tmp") / f"{lock_name}-1001"  # noqa: S108  the folder that the shell uses
    if kind == "link":
        folder.symlink_to(target)
    else:
        folder.mkdir(mode=0o700)
        os.chown(folder, 1002 if kind == "other owner" else 1001, 1001)
        folder.chmod(0o777)
    shell = ShellConnection(UserTransport(1001))
    with pytest.raises(ConnectError, match="not a folder that only this user can write"):
        shell.lock(f"/run/lock/{lock_name}", "ann")
    assert shell.break_lock(f"/run/lock/{lock_name}") == ""
    assert (target / "lock").read_text() == "precious"
    shell.close()


@pytest.fixture
def other() -> Iterator[ShellConnection]:
    opened = ShellConnection(LocalTransport())
    yield opened
    opened.close()


def test_a_lock_excludes_others_until_its_release(shell: ShellConnection, other: ShellConnection, tmp_path: Path) -> None:
    """The error names the owner."""
    path = str(tmp_path / "lock")
    shell.lock(path, "ann for run 1")
    shell.lock(path, "ann for run 1")
    with pytest.raises(LockedError, match="ann for run 1"):
        other.lock(path, "bob for run 2")
    with pytest.raises(LockedError, match="ann for run 1"):
        shell.lock(path, "ann for run 3")
    shell.unlock(path)
    other.lock(path, "bob for run 2")
    assert Path(path).read_text("utf-8") == "bob for run 2\n"
    other.unlock(path)


def test_a_lock_survives_its_connection_while_a_command_runs(shell: ShellConnection, tmp_path: Path) -> None:
    """After the command has ended, the lock is free."""
    path = str(tmp_path / "lock")
    killed = ShellConnection(LocalTransport())
    killed.lock(path, "ann")
    pid = int(killed.run(sh("sleep 60 >/dev/null 2>&1 & echo $!"), timeout=10).text)
    killed.close()
    with pytest.raises(LockedError, match="ann"):
        shell.lock(path, "bob")
    shell.run(command("kill", str(pid)), timeout=10)
    until(lambda: not runs(pid))
    shell.lock(path, "bob")
    shell.unlock(path)


def test_a_background_process_does_not_keep_a_released_lock(
    shell: ShellConnection, other: ShellConnection, tmp_path: Path
) -> None:
    """A daemon that a command started has the lock's descriptor too."""
    path = str(tmp_path / "lock")
    shell.lock(path, "ann")
    pid = shell.run(sh("sleep 60 >/dev/null 2>&1 & echo $!"), timeout=10).text
    shell.unlock(path)
    other.lock(path, "bob")
    other.unlock(path)
    shell.run(command("kill", pid), timeout=10)


def test_a_new_shell_acquires_the_lock_again(shell: ShellConnection, other: ShellConnection, tmp_path: Path) -> None:
    """While a background process of the old shell has the lock, it still belongs to this connection."""
    path = str(tmp_path / "lock")
    shell.lock(path, "ann")
    pid = int(shell.run(sh("sleep 60 & echo $!"), timeout=10).text)
    with pytest.raises(LockedError, match="ann"):
        other.lock(path, "bob")
    shell.run(command("kill", str(pid)), timeout=10)
    until(lambda: not runs(pid))
    assert answers(shell)
    with pytest.raises(LockedError, match="ann"):
        other.lock(path, "bob")
    shell.unlock(path)


def test_without_its_lock_a_connection_runs_nothing(shell: ShellConnection, other: ShellConnection, tmp_path: Path) -> None:
    """Another run acquired the lock while the shell was gone."""
    path = str(tmp_path / "lock")
    shell.lock(path, "ann")
    with pytest.raises(ConnectionLostError):
        shell.run(sh("kill -KILL $PPID; exec 9>&- 8>&-"), timeout=10)
    until(lambda: _locked(other, path))
    for _ in range(2):
        with pytest.raises(LockedError, match="bob"):
            shell.run(command("true"), timeout=10)
    other.unlock(path)
    assert answers(shell)
    shell.unlock(path)


def _locked(shell: ShellConnection, path: str) -> bool:
    try:
        shell.lock(path, "bob")
    except LockedError:
        return False
    return True


def test_a_lock_is_broken_by_name(shell: ShellConnection, other: ShellConnection, tmp_path: Path) -> None:
    """`break_lock` returns the owner. The old owner's `unlock` does not release the new lock."""
    path = str(tmp_path / "lock")
    other.lock(path, "bob")
    assert shell.break_lock(path) == "bob"
    shell.lock(path, "ann")
    other.unlock(path)
    assert Path(path).read_text("utf-8") == "ann\n"
    shell.unlock(path)


def test_the_name_of_a_dead_run_is_not_reported(
    shell: ShellConnection, other: ShellConnection, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The winner writes its name a moment after it has the lock. A fast loser reads the old name first."""
    path = tmp_path / "lock"
    other.lock(str(path), "bob")
    path.write_text("dead\n", "utf-8")
    monkeypatch.setattr(locks, "_ACQUIRE", locks._ACQUIRE.replace("sleep 0.05", 'echo bob >"$1"'))
    with pytest.raises(LockedError, match="is locked by bob"):
        shell.lock(str(path), "ann")
    other.unlock(str(path))


def test_unlock_does_not_release_another_runs_lock(shell: ShellConnection, other: ShellConnection, tmp_path: Path) -> None:
    """Only a background process had our lock. Another run broke it and acquired its own."""
    path = str(tmp_path / "lock")
    shell.lock(path, "ann")
    pid = shell.run(sh("sleep 60 & echo $!"), timeout=10).text  # it keeps stdout open, so the shell is replaced
    other.break_lock(path)
    other.lock(path, "bob")
    shell.unlock(path)
    assert Path(path).read_text("utf-8") == "bob\n"
    with pytest.raises(LockedError, match="bob"):
        shell.lock(path, "ann")
    other.unlock(path)
    shell.run(command("kill", pid), timeout=10)


def test_unlock_releases_the_lock_of_a_background_process(
    shell: ShellConnection, other: ShellConnection, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Exception: the host itself has the lock while a network change waits for its confirmation."""
    waiting = tmp_path / "undo"
    monkeypatch.setattr("nornir_stack.connections.shell.locks.ROLLBACK_FOLDER", str(waiting))
    path = str(tmp_path / "lock")
    for held in (True, False):
        waiting.mkdir() if held else waiting.rmdir()
        shell.lock(path, "ann")
        pid = shell.run(sh("sleep 60 & echo $!"), timeout=10).text
        shell.unlock(path)
        assert _locked(other, path) is not held
        other.unlock(path)
        shell.run(command("kill", pid), timeout=10)
        until(lambda: not runs(int(pid)))  # noqa: B023  until() calls it immediately


def test_an_expired_password_is_named() -> None:
    """sshd ends the session before a startup file runs.

    Source: https://github.com/Gamocosm/Gamocosm/issues/121
    """

    class Login(LocalTransport):
        def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
            return super().start(f"echo 'WARNING: Your password has expired.' >&2; exit 1\n{line}", received, ended)

    with pytest.raises(ConnectError, match="Change it with `passwd`"):
        ShellConnection(Login(), None)


@pytest.mark.usefixtures("sudo")
def test_requiretty_is_named(tmp_path: Path) -> None:
    """A password does not help against this setting of sudo.

    Source: https://github.com/RexOps/Rex/issues/80
    """
    (tmp_path / "sudo").write_text("#!/bin/sh\necho 'sudo: sorry, you must have a tty to run sudo' >&2; exit 1\n", "utf-8")
    with pytest.raises(AuthenticationError, match="!requiretty"):
        ShellConnection(LocalTransport(), Sudo(None))


def test_the_shell_knows_the_name_and_the_home_of_its_login(monkeypatch):
    monkeypatch.setenv("USER", r"CORP\new user")
    monkeypatch.setenv("HOME", "/srv/my app")
    with closing(ShellConnection(LocalTransport())) as shell:
        assert shell.account == (r"CORP\new user", "/srv/my app")
