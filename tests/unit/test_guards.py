"""The list in tests/guards is complete. The proof `guards` shows that the tests of the list notice each removed guard."""

from __future__ import annotations

import ast
import re

import pytest

from tests import ROOT
from tests.guards import list_dangerous, list_harmless
from tests.guards.__main__ import main
from tests.guards.mutants import list_mutants

CHANGES_A_HOST = re.compile(r"\b(change|write_file|remove_file|edit_lines|edit_ini|run_task|apply_with_rollback)\(")
TASK = """
def wipe(node, disks):
    if node.is_busy or node.is_full:
        raise RefusedError("no")
    require_backup(node)
    node.change("wipe", *[disk for disk in disks if disk.is_empty])
"""


def test_each_module_that_changes_a_host_is_listed() -> None:
    """It is either dangerous and has tests, or harmless for a reason."""
    listed = {module.path for module in list_dangerous()} | set(list_harmless())
    acting = {str(path.relative_to(ROOT)) for path in (ROOT / "tasks").rglob("*.py") if CHANGES_A_HOST.search(path.read_text())}
    assert acting - listed == set(), "Add these modules to a file of tests/guards."
    assert [path for path in listed if not (ROOT / path).is_file()] == []


def test_the_listed_tests_belong_to_scripts_test() -> None:
    """Each dangerous module has some."""
    for module in list_dangerous():
        assert module.tests, module.path
        assert [file for file in module.tests if not (file.startswith("tests/unit/") and (ROOT / file).is_file())] == []


def test_each_explained_survivor_is_a_mutant() -> None:
    """A change of the code can change its label. The proof would find that only after an hour."""
    for module in list_dangerous():
        if module.survivors:
            labels = {mutant.label for mutant in list_mutants((ROOT / module.path).read_text())}
            assert module.survivors.keys() - labels == set(), module.path


@pytest.mark.parametrize(
    ("label", "gone"),
    [
        ("wipe: no call: require_backup(node)", "require_backup"),
        ("wipe: no refusal: raise RefusedError('no')", "raise"),
        ("wipe: no reason: node.is_full", "is_full"),
        ("wipe: no filter: disk.is_empty", "is_empty"),
    ],
)
def test_a_mutant_lacks_one_guard(label: str, gone: str) -> None:
    """It keeps all others."""
    (mutant,) = [mutant for mutant in list_mutants(TASK) if mutant.label == label]
    source = ast.unparse(mutant.build())
    assert [word for word in ("require_backup", "raise", "is_full", "is_busy", "is_empty") if word not in source] == [gone]


def test_a_chain_function_loses_its_refusals_steps_and_checks() -> None:
    """They are guards, like the parts of a `Chain` and the arguments of a `Stage`."""
    source = "def restart(run):\n  run.refuse(why)\n  run.include(drain)\n  run.stage('s', tasks, WEB, serial=1)"
    assert [mutant.label for mutant in list_mutants(source)] == [
        "restart: no call: run.refuse(why)",
        "restart: no step: run.include(drain)",
        "restart: no step: run.stage('s', tasks, WEB, serial=1)",
        "restart: no argument: serial=1",
    ]


def test_a_mistyped_path_gives_no_score(capsys: pytest.CaptureFixture[str]) -> None:
    """It is an error even next to a correct path."""
    with pytest.raises(SystemExit):
        main([f"{ROOT}/./tasks/galera/steps/rolling.py", f"{ROOT}/tasks/galera/steps/roll"])
    assert capsys.readouterr().err.endswith(f"no dangerous module in {ROOT}/tasks/galera/steps/roll.\n")
