"""A small file or a folder is read and changed by one command, unless the change needs a decision."""

import logging
from pathlib import Path

import pytest

from nornir_stack import Node, Secret
from nornir_stack.changes.deadlines import Deadline, set_deadline
from tests.unit.file_tasks.conftest import mode_of
from tests.unit.scripted import reasons


def write(task, *, path, content, **options):
    node = Node(task)
    return node.result(node.write_file(path, content, **options))


def make_directory(task, *, path, **options):
    node = Node(task)
    return node.result(node.make_directory(path, **options))


@pytest.fixture
def file(host):
    """A file that this library has written."""
    path = host.root / "file"
    assert host.run(write, path=str(path), content="old\n", mode="0640").ok
    return path


def count_commands(host, task, **arguments):
    """Assert that a real run reports what a dry run has announced."""
    host.run(task, dry_run=True, **arguments)
    announced = host.changes
    report = host.run(task, **arguments)
    assert report.ok, reasons(report)
    assert (host.changes, host.value) == (announced, bool(announced))
    return len(host.sent)


def test_a_small_file_needs_one_command(host):
    path = host.root / "file"
    for content in ("first\n", "first\n", "second\n", "", "\0\udcff"):
        assert count_commands(host, write, path=str(path), content=content) == 1
        assert path.read_text(errors="surrogateescape") == content
    assert mode_of(path) == 0o644


def test_a_folder_needs_one_command(host):
    for _ in range(2):
        assert count_commands(host, make_directory, path=f"{host.root}/a/b", mode="0750") == 1
    assert (mode_of(host.root / "a"), mode_of(host.root / "a/b")) == (0o755, 0o750)
    assert "octal" in host.refusal(make_directory, path=f"{host.root}/c", mode="u+x")


def test_a_file_does_not_become_a_folder(host, file):
    assert "not a directory" in host.refusal(make_directory, path=str(file))
    assert "not a regular file" in host.refusal(write, path=str(host.root), content="new")


@pytest.mark.parametrize(("old", "backup"), [("edited\n", False), ("old\n", True)], ids=["edited by others", "backup"])
def test_a_copy_is_still_kept(host, file, old, backup):
    file.write_text(old)
    count_commands(host, write, path=str(file), content="new\n", backup=backup)
    assert Path(host.changes[0].description.rpartition(" as ")[2]).read_text() == old


def test_a_secret_makes_a_file_private(host, file):
    file.chmod(0o644)
    assert host.run(write, path=str(file), content=Secret(literal="correct-horse-battery"), owner=file.owner()).ok
    assert mode_of(file) == 0o640


def test_the_record_of_a_later_release_is_refused(host, file):
    host.run(lambda task: Node(task).result(Node(task).file_state(str(file))))
    record = Path(f"{host.value.store}/written{file}.sha256")
    record.write_text(record.read_text().replace("\n", "9\n", 1))
    assert "Install the release" in host.refusal(write, path=str(file), content="new\n")


def test_what_comes_before_a_change_is_not_skipped(host, file):
    """The timer of a login must start, and a worker of Dask and `--ask` must ask, while the file is still the old one."""
    contents = []

    def look(*_):
        contents.append(file.read_text())

    def with_timer(task):
        with Node(task).gate.before_first_change(look):
            return write(task, path=str(file), content="second\n")

    def on_worker(task):
        set_deadline(task, Deadline(confirms_changes=True).with_timeout(60, look))
        return write(task, path=str(file), content="third\n")

    def with_consent(task):
        task.nornir.data.consent = look
        return write(task, path=str(file), content="fourth\n")

    for task in (with_timer, on_worker, with_consent):
        assert host.run(task).ok
    assert contents == ["old\n", "second\n", "third\n"]


def test_a_task_that_only_reads_writes_nothing(host, file):
    def only_reading(task):
        set_deadline(task, Deadline(read_only=True))
        return write(task, path=str(file), content="new\n")

    assert "read-only" in host.refusal(only_reading)


def test_a_lost_answer_counts_as_a_change(host, file):
    host.lose_connection_at("write", 1)
    assert not host.run(write, path=str(file), content="new\n").ok
    assert [event.data["description"] for event in host.events if event.kind == "change"] == [f"write {file}"] * 2


def test_the_log_does_not_have_the_old_content(host, file, caplog):
    caplog.set_level(logging.DEBUG, "nornir_stack.commands")
    for content in ("hush\n", "hush\n", "other\n"):
        assert host.run(write, path=str(file), content=content).ok
    assert "regular file, mode 640" in caplog.text
    assert "hush" not in caplog.text
