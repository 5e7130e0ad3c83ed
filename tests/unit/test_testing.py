"""nornir_stack.testing, as docs/write-your-own/test.md shows it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Node, Result, Secret, Stage, bind, role
from nornir_stack.testing import SshHost, assert_idempotent, ssh_host
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

__all__ = ["ssh_host"]  # a fixture
PAGE = ROOT / "docs/write-your-own/test.md"


def append(task: Task, *, path: str) -> Result[None]:
    """Change a file in every run."""
    node = Node(task)
    node.edit_lines(path, lambda lines: [*lines, "more"])
    return node.result()


def test_the_example_of_the_page(ssh_host: SshHost, tmp_path: Path) -> None:
    """The test on the page passes."""
    example = PAGE.read_text().partition("runs this -->\n```python\n")[2].partition("```")[0]
    names: dict[str, object] = {"__name__": "example"}
    exec(compile(example, str(PAGE), "exec", dont_inherit=True), names)  # noqa: S102  the point of the test
    test = names["test_timezone"]
    assert callable(test)
    test(ssh_host, tmp_path)


def test_a_task_that_changes_something_again(ssh_host: SshHost, tmp_path: Path) -> None:
    """`assert_idempotent` fails and shows the report."""
    with pytest.raises(pytest.fail.Exception, match=r"The second run changed something:(.|\n)*/file"):
        assert_idempotent(ssh_host.nr, bind(append, path=str(tmp_path / "file")))


def test_a_chain_for_a_role_that_no_host_has(ssh_host: SshHost, tmp_path: Path) -> None:
    """`assert_idempotent` fails, because it has tested nothing."""
    chain = Chain("append", Stage("append", [bind(append, path=str(tmp_path / "file"))], role("web")))
    with pytest.raises(pytest.fail.Exception, match="append ran on no host"):
        assert_idempotent(ssh_host.nr, chain)


def test_the_task_with_data_and_a_secret(ssh_host: SshHost, tmp_path: Path) -> None:
    page = ROOT / "docs/write-your-own/task.md"
    example = page.read_text().partition("runs this -->\n```python\n")[2].partition("```")[0]
    names: dict[str, Any] = {"__name__": "example"}
    exec(compile(example, str(page), "exec", dont_inherit=True), names)  # noqa: S102  the point of the test
    ssh_host.nr.inventory.hosts["host1"]["myapp"] = {"port": 8001, "token": Secret(literal="open sesame")}
    file = tmp_path / "myapp.conf"
    report = assert_idempotent(ssh_host.nr, bind(names["configure"], path=str(file)))
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("listen 8001\ntoken open sesame\n", 0o600)
    assert "open sesame" not in report.to_json()
