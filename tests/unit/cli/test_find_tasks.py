"""The registry finds chains and tasks by name."""

from __future__ import annotations

import sys
from importlib.metadata import EntryPoint, EntryPoints
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli import find_tasks as catalogue
from nornir_stack.cli.main import main
from nornir_stack.errors import UsageError
from nornir_stack.tasks import galera

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def made_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "catalogue_made_up.py").write_text(
        'def form(*, size="1G"):\n    """Form it.\n\n    More."""\n\ndef swap(task, *, size): ...\n\nnumber = 3\n'
    )
    monkeypatch.syspath_prepend(str(tmp_path))
    monkeypatch.delitem(sys.modules, "catalogue_made_up", raising=False)
    points = EntryPoints(
        [
            EntryPoint("made.swap", "catalogue_made_up:swap", "nornir_stack.operations"),
            EntryPoint("made.form", "catalogue_made_up:form", "nornir_stack.chains"),
            EntryPoint("galera.deploy", "catalogue_made_up:form", "nornir_stack.chains"),
            EntryPoint("made.gone", "catalogue_made_up:gone", "nornir_stack.chains"),
        ]
    )
    monkeypatch.setattr(catalogue, "entry_points", lambda group: points.select(group=group))


@pytest.mark.usefixtures("made_up")
def test_entries_are_sorted_and_have_a_kind() -> None:
    """Both groups of entry points are read, but no module is imported."""
    assert [(entry.name, entry.kind) for entry in catalogue.entries() if not entry.domain] == [
        ("made.form", "chain"),
        ("made.gone", "chain"),
        ("made.swap", "task"),
    ]
    assert "catalogue_made_up" not in sys.modules


@pytest.mark.usefixtures("made_up")
def test_another_package_cannot_replace_a_command() -> None:
    """The name has the same meaning as in Python, whatever is installed."""
    assert catalogue.find("galera.deploy").load() is galera.deploy


@pytest.mark.usefixtures("made_up")
@pytest.mark.parametrize(
    ("name", "statement", "call"),
    [
        ("nova.drain_node", "from nornir_stack.tasks import nova", "nova.drain_node(node=...).run(nr)"),
        ("system.facts", "from nornir_stack.tasks import system", "nr.run(system.facts)"),
        ("made.swap", "from catalogue_made_up import swap", "nr.run(swap, size=...)"),
    ],
)
def test_the_help_shows_the_call_in_python(name: str, statement: str, call: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The call has the required parameters."""
    assert main(["run", name, "--help"]) == 0
    assert f"  {statement}\n  {call}\n" in capsys.readouterr().out


@pytest.mark.usefixtures("made_up")
def test_a_name_or_a_python_path_finds_the_function() -> None:
    """`made.form` and `module:function` find the same function. Only a task has `task` as its first argument."""
    entry = catalogue.find("made.form")
    assert catalogue.summary(entry.load()) == "Form it."
    assert entry.load() is catalogue.find("catalogue_made_up:form").load()
    assert [catalogue.find(f"catalogue_made_up:{name}").kind for name in ("form", "swap")] == ["chain", "task"]


@pytest.mark.usefixtures("made_up")
@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("made.from", "Unknown chain or task 'made.from'. Did you mean 'made.form'?"),
        ("zzz", "`nornir-stack list` shows all names."),
        ("catalogue_made_up:number", "is not a function: int"),
        ("catalogue_made_up:nothing", "Cannot import 'catalogue_made_up:nothing'"),
        ("no_such_module_here:form", "No module named 'no_such_module_here'"),
        (":", "Cannot import ':'"),
    ],
)
def test_a_wrong_name_is_a_usage_error(name: str, said: str) -> None:
    """The error suggests the nearest name, or says why the import failed."""
    with pytest.raises(UsageError) as caught:
        catalogue.find(name)
    assert said in str(caught.value)


@pytest.mark.parametrize(("text", "said"), [("def f(:", "SyntaxError: "), ("1 / 0", "ZeroDivisionError: division by zero")])
def test_a_broken_module_is_a_usage_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, said: str) -> None:
    """The error contains the exception of the user's module."""
    (tmp_path / "catalogue_faulty.py").write_text(text)
    monkeypatch.syspath_prepend(str(tmp_path))
    monkeypatch.delitem(sys.modules, "catalogue_faulty", raising=False)
    with pytest.raises(UsageError, match=f"Cannot import 'catalogue_faulty:f': {said}"):
        catalogue.find("catalogue_faulty:f")


def test_a_dot_in_place_of_the_colon(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "mytasks.py").touch()
    monkeypatch.chdir(tmp_path)
    with pytest.raises(UsageError, match="write mytasks:timezone"):
        catalogue.find("mytasks.timezone")
