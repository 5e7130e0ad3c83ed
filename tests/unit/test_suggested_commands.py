"""The commands that refusals suggest (`RefusedError(..., run=...)`) exist."""

from __future__ import annotations

import ast
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.find_tasks import find
from nornir_stack.cli.parameters import parameters
from tests import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator


def text_of(node: ast.AST) -> str:
    """Return a text of the code. Its variables become `x`."""
    if isinstance(node, ast.JoinedStr):
        return "".join(map(text_of, node.values))
    return str(node.value) if isinstance(node, ast.Constant) else "x"


def suggested_commands() -> Iterator[str]:
    for path in sorted((ROOT / "tasks").rglob("*.py")):
        text = path.read_text(encoding="utf-8")
        for node in ast.walk(ast.parse(text if "run=" in text else "")):
            if isinstance(node, ast.keyword) and node.arg == "run":
                for part in (node.value.body, node.value.orelse) if isinstance(node.value, ast.IfExp) else [node.value]:
                    if isinstance(part, (ast.Constant, ast.JoinedStr)) and text_of(part):
                        yield text_of(part)


COMMANDS = sorted(set(suggested_commands()))


@pytest.mark.parametrize("command", COMMANDS)
def test_a_suggested_command_exists(command: str) -> None:
    """Its name is that of a chain or task, which has the parameters."""
    name, *words = command.split()
    known = {one.name for one in parameters(find(name).load())}
    assert {word.partition("=")[0] for word in words if "=" in word} <= known


def test_refusals_suggest_commands() -> None:
    """The test above finds them."""
    assert "galera.recover" in COMMANDS
