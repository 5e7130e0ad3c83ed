"""Files that others wrote, or changed after this library wrote them. A copy stays on the host, and the report names it."""

from __future__ import annotations

from io import StringIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.task import Task
from rich.console import Console

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.node import Node
from nornir_stack.reports.html import render_page
from nornir_stack.reports.report import print_report
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import all_hosts

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.reports.report import Report

    Run = Callable[..., Report]


@pytest.fixture
def run(nr: Nornir) -> Run:
    def call(task: Callable[..., Any], *, dry_run: bool = False, **arguments: Any) -> Report:
        return Chain("c", Stage("s", [bind(task, **arguments)], all_hosts)).run(nr, dry_run=dry_run)

    return call


def put(task: Task, *, path: str, text: str) -> Result[bool]:
    node = Node(task)
    return node.result(node.write_file(path, text))


def add_line(task: Task, *, path: str, line: str) -> Result[bool]:
    node = Node(task)
    return node.result(node.edit_lines(path, lambda lines: [*(one for one in lines if one != line), line]))


def remove(task: Task, *, path: str) -> Result[bool]:
    node = Node(task)
    return node.result(node.remove_file(path))


def copies(report: Report) -> list[Path]:
    """Return the copies that a report names."""
    return [Path(change.partition("keep the old file as ")[2]) for change in report.changed if "keep the old file" in change]


def test_a_file_of_others_has_a_copy_that_every_report_names(run: Run, tmp_path: Path) -> None:
    """The dry run names the same copy as the run. The terminal, the page and the JSON form have its path."""
    path = tmp_path / "haproxy.cfg"
    path.write_text("frontend shop\n")
    dry = run(put, dry_run=True, path=str(path), text="ours\n")
    assert not copies(dry)[0].exists()
    real = run(put, path=str(path), text="ours\n")
    assert copies(real) == copies(dry)
    assert (path.read_text(), copies(real)[0].read_text()) == ("ours\n", "frontend shop\n")
    shown = StringIO()
    print_report(real, Console(file=shown))
    for text in (shown.getvalue(), render_page(real), real.to_json()):
        assert str(copies(real)[0]) in text


def test_a_file_that_only_this_library_wrote_has_no_copy(run: Run, tmp_path: Path) -> None:
    """Neither the first nor a later version is copied. The same holds for a link to the file."""
    path, link = tmp_path / "a", tmp_path / "link"
    link.symlink_to(path)
    for text in ("1\n", "2\n", "3\n"):
        assert copies(run(put, path=str(path), text=text)) == []
    assert copies(run(put, path=str(link), text="4\n")) == []
    assert copies(run(remove, path=str(path))) == []


def test_a_change_by_others_is_noticed(run: Run, tmp_path: Path) -> None:
    """A changed file is copied even if this library wrote it before. The same content is never copied twice."""
    path = tmp_path / "a"
    found = []
    for text in ("1\n", "2\n", "3\n"):
        run(put, path=str(path), text=text)
        path.write_text("by hand\n")
        found += copies(run(put, path=str(path), text=text))
    assert len(found) == 3
    assert {copy.read_text() for copy in found} == {"by hand\n"}
    assert [one.name for one in found[0].parent.iterdir()] == [found[0].name]


def test_the_first_edit_keeps_the_original(run: Run, tmp_path: Path) -> None:
    """An edit can change lines of others, too. Later edits of the same file are silent."""
    path = tmp_path / "hosts"
    path.write_text("127.0.0.1 localhost\n")
    assert copies(run(add_line, path=str(path), line="a"))[0].read_text() == "127.0.0.1 localhost\n"
    assert copies(run(add_line, path=str(path), line="b")) == []


def test_a_removed_file_of_others_has_a_copy(run: Run, tmp_path: Path) -> None:
    """A removal loses the whole file. A removed link loses nothing."""
    path, link = tmp_path / "default-ssl.conf", tmp_path / "link"
    path.write_text("by hand\n")
    link.symlink_to(path)
    assert copies(run(remove, path=str(link))) == []
    dry = run(remove, dry_run=True, path=str(path))
    assert copies(run(remove, path=str(path))) == copies(dry)
    assert (copies(dry)[0].read_text(), path.exists()) == ("by hand\n", False)


def test_two_writes_in_a_dry_run_name_one_copy(run: Run, tmp_path: Path) -> None:
    """The second write replaces text of this library."""
    path = tmp_path / "a"
    path.write_text("by hand\n")

    def twice(task: Task) -> Result[None]:
        node = Node(task)
        node.write_file(str(path), "1")
        node.write_file(str(path), "2")
        return node.result()

    dry = run(twice, dry_run=True)
    assert len(copies(dry)) == 1
    assert run(twice).changed == dry.changed


def refuse(task: Task, *, path: str, text: str) -> Result[None]:
    node = Node(task)
    node.check_replaceable(path, text, header="# Written by nornir_stack")
    return node.result()


def test_a_task_can_refuse_and_list_what_would_be_lost(run: Run, tmp_path: Path) -> None:
    """The error lists the lines with redacted passwords. A file of this library, or one that is only extended, is accepted."""
    path = tmp_path / "keepalived.conf"
    path.write_text("vrrp_instance web {\n  state MASTER\n  auth_pass 0ldSecret\n}\n")
    error = run(refuse, path=str(path), text="vrrp_instance db {\n}\n").stages[0].hosts[0].error
    assert "these lines would be lost: vrrp_instance web { | state MASTER | auth_pass ********. If" in error
    assert run(refuse, path=str(path), text=f"{path.read_text()}more\n").ok
    path.chmod(0o640)
    assert "lost: 4 lines that only some users may read" in run(refuse, path=str(path), text="").stages[0].hosts[0].error
    run(put, path=str(path), text="ours\n")
    assert run(refuse, path=str(path), text="").ok


@pytest.mark.parametrize(
    "former",
    ['# REMOVE THIS AFTER CONFIGURATION\n\n# GALERA_NODES=""\n', "# Written by nornir_stack (a task).\nedited by hand\n"],
    ids=["only comments", "an edited file of the task"],
)
def test_a_file_without_settings_of_others_is_accepted(run: Run, tmp_path: Path, former: str) -> None:
    """The first file is the default of garbd's package."""
    path = tmp_path / "garb"
    path.write_text(former)
    assert run(refuse, path=str(path), text="ours\n").ok
