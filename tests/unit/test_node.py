"""`Node` on this machine: reads, changes, files, dry runs and results."""

from __future__ import annotations

import re
import time
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.changes.deadlines import Deadline, deadline_of, set_deadline
from nornir_stack.commands import CommandError, command, sh
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell.session import Session
from nornir_stack.errors import SecretError, UsageError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.execution.history import read_events
from nornir_stack.node import Node
from nornir_stack.redaction.masking import MASK
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.rollback.apply import Rollback, apply_with_rollback
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import all_hosts
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.connections.local import LocalTransport
    from nornir_stack.connections.shell.session import Sudo
    from nornir_stack.results.report_data import TaskReport

    Run = Callable[..., TaskReport]


@pytest.fixture
def run(nr: Nornir, both_runners: None) -> Run:
    def call(task: Callable[..., Any], *, dry_run: bool = False, **arguments: Any) -> TaskReport:
        report = Chain("c", Stage("s", [bind(task, **arguments)], all_hosts)).run(nr, dry_run=dry_run)
        return report.stage("s").host("one").tasks[0]

    return call


def put(task: Task, *, path: str, text: str) -> Result[bool]:
    node = Node(task)
    return node.result(node.write_file(path, text, mode="0600"))


def test_read_runs_in_a_dry_run_and_change_does_not(run: Run, tmp_path: Path) -> None:
    """A dry run executes `read`, and only reports `change`."""
    made = tmp_path / "made"

    def touch(task: Task) -> Result[str]:
        node = Node(task)
        seen = node.read("ls", str(tmp_path)).stdout
        node.change("touch", str(made))
        return node.result(seen)

    dry = run(touch, dry_run=True)
    assert (dry.status, dry.changes, made.exists()) == (Status.CHANGED, (f"touch {made}",), False)
    assert run(touch).status is Status.CHANGED
    assert made.exists()


def test_what_a_change_prints_is_not_known_in_a_dry_run(run: Run) -> None:
    """A task that needs the output of a pending change stops there. The reason names the change."""

    def greedy(task: Task) -> Result[str]:
        return Node(task).result(Node(task).change("echo", "hello").text)

    dry = run(greedy, dry_run=True)
    assert dry.status is Status.CHANGED
    assert dry.reason == "The output: known only after: echo hello"
    assert run(greedy).value == "hello"


def test_writing_a_file_twice_changes_it_once(run: Run, tmp_path: Path) -> None:
    """A second write of the same content changes nothing. The dry run has the same diff as the real run."""
    path = tmp_path / "file"
    dry = run(put, dry_run=True, path=str(path), text="a\nb\n")
    assert not path.exists()
    real = run(put, path=str(path), text="a\nb\n")
    assert (dry.diff, dry.changed) == (real.diff, real.changed)
    assert real.diff.splitlines()[-2:] == ["+a", "+b"]
    assert path.stat().st_mode & 0o777 == 0o600
    assert run(put, path=str(path), text="a\nb\n").status is Status.OK


def test_edits_of_one_file_compose_in_a_dry_run(run: Run, tmp_path: Path) -> None:
    """In a dry run, the second edit of a file includes the first one."""
    path = tmp_path / "ini"
    path.write_text("[a]\nx = 1\n")

    def edit(task: Task) -> Result[str | None]:
        node = Node(task)
        node.edit_ini(str(path), "a", {"x": "2"})
        node.edit_ini(str(path), "a", {"y": "3"})
        return node.result(node.read_file(str(path)))

    dry = run(edit, dry_run=True)
    assert dry.value == "[a]\nx = 2\ny = 3\n"
    assert path.read_text() == "[a]\nx = 1\n"
    assert run(edit).value == dry.value
    assert run(edit).status is Status.OK


def test_a_mode_alone_is_a_change_of_its_own(run: Run, tmp_path: Path) -> None:
    """If only the mode differs, only the mode changes, and the diff shows it."""
    path = tmp_path / "file"
    path.write_text("x")
    path.chmod(0o644)
    report = run(put, path=str(path), text="x")
    assert "mode 0600" in report.diff
    assert path.stat().st_mode & 0o777 == 0o600


def test_removing_a_file_shows_what_goes(run: Run, tmp_path: Path) -> None:
    """The diff has the removed content. A second removal changes nothing."""
    path = tmp_path / "file"
    path.write_text("precious\n")

    def remove(task: Task) -> Result[bool]:
        node = Node(task)
        return node.result(node.remove_file(str(path)))

    assert "-precious" in run(remove, dry_run=True).diff
    assert path.exists()
    assert run(remove).changed
    assert not path.exists()
    assert run(remove).status is Status.OK


def test_a_failed_command_says_what_it_said(run: Run) -> None:
    """The error has the command, its exit code and the end of its stderr."""

    def fail(task: Task) -> Result[None]:
        node = Node(task)
        node.read(sh("echo no such luck >&2; exit 7", label="try one's luck"))
        return node.result()

    assert run(fail).error == "`try one's luck` ended with exit code 7: no such luck"


def test_a_failed_script_is_named_by_what_it_was_to_do(run: Run) -> None:
    """The error has the description, not the text of the script, which may have a hundred lines."""

    def broken(task: Task) -> Result[None]:
        Node(task).change(sh("set -e\ntrue\nfalse\n"), description="make a disk")
        raise AssertionError

    assert "`make a disk` ended with exit code 1 and no output" in str(run(broken).error)


def test_allowed_statuses_are_no_failures(run: Run) -> None:
    """`exit_codes` lists the exit codes that are not errors."""

    def ask(task: Task) -> Result[int]:
        node = Node(task)
        return node.result(node.read("sh", "-c", "exit 3", exit_codes=(0, 3)).exit_code)

    assert run(ask).value == 3


def test_words_are_never_read_by_a_shell(run: Run) -> None:
    """Special characters of the shell in an argument arrive unchanged."""
    odd = "$(id); `id` \"'\\ \n* ~"

    def echo(task: Task) -> Result[str]:
        node = Node(task)
        return node.result(node.read("printf", "%s", odd).stdout + node.read(sh('printf %s "$1"', odd)).stdout)

    assert run(echo).value == odd * 2


def test_a_command_as_one_text_is_refused(run: Run) -> None:
    """Otherwise the whole text would be the name of a program. The error has both ways to write it."""

    def listing(task: Task) -> Result[str]:
        return Node(task).result(Node(task).read("ls -la /etc").text)

    assert 'Pass the words one by one: "ls", "-la", "/etc". For a shell script, pass sh("...").' in run(listing).error


def test_secrets_go_by_stdin_and_files_and_are_masked(run: Run, tmp_path: Path) -> None:
    """A secret is refused as an argument, and allowed in stdin and files. Changes and diffs show it redacted."""
    secret = Secret(literal="correct horse battery")
    with pytest.raises(SecretError):
        command("echo", secret)  # type: ignore[arg-type]

    def use(task: Task, *, secret: Secret) -> Result[str]:
        node = Node(task)
        node.write_file(str(tmp_path / "my.cnf"), f"password = {secret.reveal()}\n")
        node.change("sh", "-c", "cat >/dev/null", stdin=secret)
        return node.result(node.read("cat", str(tmp_path / "my.cnf")).stdout)

    report = run(use, secret=secret)
    assert f"+password = {MASK}" in report.diff
    assert "horse" not in "".join(report.changes) + report.diff
    assert "horse" in (tmp_path / "my.cnf").read_text()


def test_done_calls_for_its_value_only_where_it_can_be_known(run: Run) -> None:
    """In a dry run, a value that depends on a pending change is None."""

    def change(task: Task) -> Result[str]:
        node = Node(task)
        node.change("true")
        return node.result(lambda: node.read("echo", "after").text)

    dry = run(change, dry_run=True)
    assert (dry.status, dry.value) == (Status.CHANGED, None)
    assert run(change).value == "after"


def test_a_task_called_by_another_adds_to_its_result(run: Run, tmp_path: Path) -> None:
    """A task can call another task function. The result of the outer task has the changes of both, each once."""

    def outer(task: Task) -> Result[bool]:
        node = Node(task)
        inner = put(task, path=str(tmp_path / "a"), text="x")
        again = put(task, path=str(tmp_path / "a"), text="x")
        return node.result(inner.changed and not again.changed)

    report = run(outer)
    assert report.value is True
    assert report.changes == (f"write {tmp_path / 'a'}",)


def test_plain_nornir_runs_every_task(nr: Nornir, tmp_path: Path) -> None:
    """`nr.run(task=...)` works without a chain. Its result has `changed` and `diff`, and a dry run changes nothing."""
    nr.data.dry_run = True
    dry = nr.run(task=put, path=str(tmp_path / "a"), text="x")
    assert dry["one"].changed
    assert not (tmp_path / "a").exists()
    nr.data.dry_run = False
    assert nr.run(task=put, path=str(tmp_path / "a"), text="x")["one"].changed
    assert not nr.run(task=put, path=str(tmp_path / "a"), text="x")["one"].changed


def test_folders_are_no_files(run: Run, tmp_path: Path) -> None:
    """A write to the path of a directory is refused."""
    assert "is not a regular file but a directory" in run(put, path=str(tmp_path), text="x").error


@pytest.mark.parametrize("name", ["name", "severity_level", "raise_on_error", "on_good", "on_failed"])
def test_parameters_that_nornir_takes_are_refused(name: str) -> None:
    """Nornir's own `run` would take a parameter of this name, so `bind` refuses it."""
    namespace: dict[str, Any] = {}
    exec(f"def mine(t, *, {name}): ...", namespace)  # noqa: S102  the parameter's name is the case
    with pytest.raises(UsageError, match=name):
        bind(namespace["mine"], **{name: "x"})


def test_status_outside_ok_raises_in_a_real_run(run: Run) -> None:
    """A failed change raises CommandError. It still counts as a change, because it may have had an effect."""

    def fail(task: Task) -> Result[None]:
        node = Node(task)
        with pytest.raises(CommandError):
            node.change("false")
        return node.result()

    report = run(fail)
    assert report.changed


def remove(task: Task, *, path: str) -> Result[bool]:
    node = Node(task)
    return node.result(node.remove_file(path))


@pytest.mark.parametrize("leads", ["nowhere", "file", "folder"])
def test_removing_a_link_removes_the_link(run: Run, tmp_path: Path, leads: str) -> None:
    """The target stays, and its content is not in the diff. This also holds for a broken link."""
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").write_text("precious\n")
    link = tmp_path / "link"
    link.symlink_to(tmp_path / leads)
    dry = run(remove, dry_run=True, path=str(link))
    assert (dry.changes, link.is_symlink(), "precious" in dry.diff) == ((f"remove {link}",), True, False)
    assert run(remove, path=str(link)).diff == dry.diff
    assert sorted(p.name for p in tmp_path.iterdir() if p.name != "state") == ["file", "folder"]
    assert run(remove, path=str(link)).status is Status.OK


def test_a_folder_is_not_removed_as_a_file(run: Run, tmp_path: Path) -> None:
    """The error comes before any change, in a dry run too."""
    for dry_run in (True, False):
        report = run(remove, dry_run=dry_run, path=str(tmp_path))
        assert (report.changed, "is not a file but a directory" in report.error) == (False, True)


def test_what_not_everybody_may_read_is_not_shown_when_it_goes(run: Run, tmp_path: Path) -> None:
    """The file may contain secrets that nothing identifies as such."""
    path = tmp_path / "keepalived.conf"
    path.write_text("auth_pass OLD\n")
    path.chmod(0o640)
    assert run(remove, dry_run=True, path=str(path)).diff.splitlines()[-1] == "-14 bytes that only some users may read"


def test_a_rotated_secret_is_in_no_diff(run: Run, tmp_path: Path) -> None:
    """The new secret is known and the old one is not. Both are redacted."""
    path = tmp_path / "keepalived.conf"
    path.write_text("auth_pass OLD\n")
    text = f"auth_pass {Secret(literal='s3cret of today').reveal()}\n"
    assert run(put, path=str(path), text=text).diff.splitlines()[-2:] == [f"-auth_pass {MASK}", f"+auth_pass {MASK}"]


def test_modes_owners_and_folders_of_a_dry_run(run: Run, tmp_path: Path) -> None:
    """Later steps of a dry run find the new directories and modes, and do not create or set them again."""

    def build(task: Task) -> Result[tuple[str, ...]]:
        node = Node(task)
        folder, path = f"{tmp_path}/a/b", f"{tmp_path}/a/b/file"
        node.make_directory(folder, mode="0750")
        node.make_directory(folder, mode="0750")
        node.make_directory(f"{tmp_path}/a")
        node.write_file(path, "x", mode="0600", ignore_pending=True)
        node.write_file(path, "x", mode="0600")
        node.write_file(path, "x", mode="0640")
        states = [node.file_state(one) for one in (f"{tmp_path}/a", folder, path)]
        return node.result(tuple(f"{one.kind} {one.mode}" for one in states if one))

    dry = run(build, dry_run=True)
    assert dry.value == ("directory 755", "directory 750", "regular file 640")
    real = run(build)
    assert (real.value, real.changes) == (dry.value, dry.changes)
    owner = re.compile(r"owner \S+")  # a dry run expects root as the owner of a new file
    assert owner.sub("", real.diff) == owner.sub("", dry.diff)
    assert run(build).changes == tuple(f"set {tmp_path}/a/b/file: mode {mode}" for mode in ("0600", "0640"))


def test_a_link_and_its_target_are_one_file_in_a_dry_run(run: Run, tmp_path: Path) -> None:
    """Text that was written through the link is read from the target, and vice versa."""
    (tmp_path / "file").write_text("old")
    (tmp_path / "link").symlink_to(tmp_path / "file")

    def write(task: Task) -> Result[list[str | None]]:
        node = Node(task)
        node.write_file(f"{tmp_path}/link", "new")
        first = node.read_file(f"{tmp_path}/file")
        node.write_file(f"{tmp_path}/file", "newer")
        return node.result([first, node.read_file(f"{tmp_path}/link")])

    assert run(write, dry_run=True).value == ["new", "newer"]
    assert run(write).value == ["new", "newer"]


def test_a_command_does_not_read_what_a_dry_run_did_not_write(run: Run, tmp_path: Path) -> None:
    """In a dry run, a command with the path of a pending file does not run: the file still has its old content."""
    path = tmp_path / "app.conf"
    path.write_text("old")

    def check(task: Task, *, named: str) -> Result[str]:
        node = Node(task)
        node.write_file(str(path), "new")
        return node.result(node.read(sh('cat -- "$1" 2>/dev/null || :', named)).text)

    dry = run(check, dry_run=True, named=str(path))
    assert (dry.value, f"write {path}" in dry.reason) == (None, True)
    assert run(check, dry_run=True, named=f"{path}.bak").value == ""
    assert run(check, named=str(path)).value == "new"


def test_a_change_whose_connection_does_not_open_was_not_made(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing was sent, so neither the report nor the history has the change, and the task may be repeated."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    register_connections()
    nr = fleet({"db": ["one"]})
    nr.inventory.hosts["one"].hostname, nr.inventory.hosts["one"].port = "127.0.0.1", 1

    def act(task: Task) -> Result[None]:
        node = Node(task)
        node.change("systemctl", "restart", "mariadb")
        return node.result()

    report = Chain("c", Stage("s", [bind(act)], all_hosts, retries=1)).run(nr)
    task = report.stage("s").host("one").tasks[0]
    assert (task.status, task.changed, task.changes, len(task.attempts)) == (Status.UNREACHABLE, False, (), 2)
    assert not [event for event in read_events(report.run) if event["kind"] == "change"]


@pytest.mark.parametrize("verb", ["change", "apply_with_rollback"])
@pytest.mark.parametrize("status", [Status.TIMED_OUT, Status.CANCELLED])
def test_nothing_is_sent_when_its_time_passed_while_the_connection_opened(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, verb: str, status: Status
) -> None:
    """A connection can open slowly. If the deadline passes or the run is aborted meanwhile, the change is not sent."""
    made = tmp_path / "made"
    monkeypatch.setattr("nornir_stack.rollback.scripts.start_script", lambda _: f"touch {made}")

    def late(task: Task) -> Result[None]:
        node = Node(task)
        node._shell().close()
        door = deadline_of(task).with_timeout(None, None)
        set_deadline(task, door)

        def slow(way: LocalTransport, sudo: Sudo | None) -> Session:
            if status is Status.CANCELLED:
                task.nornir.data.aborted.set()  # type: ignore[attr-defined]
            else:
                door.deadline = time.monotonic() - 1
            return Session(way, sudo)

        monkeypatch.setattr("nornir_stack.connections.shell.connection.Session", slow)
        node = Node(task)
        if verb == "change":
            node.change("touch", str(made))
        else:
            apply_with_rollback(node, [command("true")], rollback=Rollback())
        return node.result()

    told = run(late)
    assert (told.status, made.exists()) == (status, False)
    assert f"before: {f'touch {made}' if verb == 'change' else 'with a rollback after 60 s: true'}" in told.error


def test_what_ends_after_its_deadline_is_told_so(run: Run) -> None:
    """A call of an API cannot be aborted. If it ends too late, the host is TIMED_OUT, and the report has the change."""
    for verb, changed in (("read", False), ("change", True)):

        def slow(task: Task, verb: str = verb) -> Result[None]:
            door = deadline_of(task).with_timeout(0.05, None)
            set_deadline(task, door)
            node = Node(task)
            getattr(node.gate, verb)("ask the cloud", lambda: time.sleep(0.1))
            return node.result()

        told = run(slow)
        assert (told.status, told.changed) == (Status.TIMED_OUT, changed)
        assert told.error == "This ended after the deadline: ask the cloud"


@pytest.mark.parametrize(("wanted", "deadline"), [(60.0, -1.0), (0.0, 10.0), (-1.0, None), (0.0, None), (None, -1.0)])
def test_no_step_is_given_no_time_at_all(wanted: float | None, deadline: float | None) -> None:
    """Many libraries wait forever with a timeout of 0, so the shortest one is 0.01 s. Without any limit it is None."""
    door = Deadline(deadline=None if deadline is None else time.monotonic() + deadline)
    assert door.remaining(wanted) == 0.01
    assert Deadline().remaining(None) is None
    assert Deadline().remaining(5) == 5


@pytest.mark.parametrize(
    ("work", "reads"),
    [
        (lambda node, path: node.edit_lines(path, lambda lines: lines), 1),
        (lambda node, path: node.edit_ini(path, "a", {"b": "d"}), 1),
    ],
    ids=["edit_lines", "edit_ini"],
)
def test_a_file_is_not_read_twice(
    run: Run,
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    *,
    work: Callable[[Node, str], object],
    reads: int,
) -> None:
    """An edit reads once."""
    caplog.set_level("DEBUG", "nornir_stack.commands")
    (path := tmp_path / "file").write_text("[a]\nb = c\n")

    def task(task: Task) -> Result[None]:
        work(Node(task), str(path))
        return Result(task.host, None)

    assert not run(task).status.is_failure
    assert caplog.messages.count(f"one $ read {path}") == reads


@pytest.mark.parametrize("is_subtask", [False, True])
def test_a_file_is_restored_after_a_change_by_another_node(run: Run, tmp_path: Path, is_subtask: bool) -> None:
    """`write_file` does not trust a read from before a change."""
    (path := tmp_path / "file").write_text("old")

    def task(task: Task) -> Result[bool]:
        node = Node(task)
        old = node.read_file(str(path)) or ""
        if is_subtask:
            task.run(put, path=str(path), text="new")
        else:
            put(task, path=str(path), text="new")
        return node.result(node.write_file(str(path), old))

    assert run(task).value
    assert path.read_text() == "old"


def test_a_long_command_is_shortened_in_its_error(run: Run) -> None:
    """The cause stays readable in a report and in a mail.

    Source: https://github.com/sap-linuxlab/community.sap_install/issues/721
    """
    error = run(lambda task: Node(task).read("/bin/echo", "x" * 200_000)).error
    assert (len(error) < 3000, error.endswith("Argument list too long")) == (True, True)


def test_a_word_that_is_not_text_is_named(run: Run, tmp_path: Path) -> None:
    """The error has the type of the word.

    Source: https://github.com/pyinfra-dev/pyinfra/issues/501
    """
    assert "as str, not PosixPath" in run(lambda task: Node(task).read("ls", tmp_path)).error  # type: ignore[arg-type]


def test_a_failed_command_is_false(run: Run) -> None:
    """A health check that forgets `.ok` would otherwise always pass."""

    def probe(task: Task) -> Result[list[bool]]:
        node = Node(task)
        return node.result([bool(node.read(program, exit_codes=None)) for program in ("true", "false")])

    assert run(probe).value == [True, False]


@pytest.mark.parametrize("mistake", [lambda node: node.host["lisen"], lambda node: node.read("echo", 8001)])
def test_an_error_in_a_library_names_the_line_of_the_user(run: Run, mistake: Callable[[Any], object]) -> None:
    def task_with_bug(task: Task) -> None:
        mistake(Node(task))

    assert run(task_with_bug).error.endswith(f", called from {__file__}:{mistake.__code__.co_firstlineno})")
