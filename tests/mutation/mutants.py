"""Mutants of code that acts. A mutant is a function without one of its safety checks."""

from __future__ import annotations

import ast
import copy
import re
from collections import Counter
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

    Edit = Callable[[Any], None]

# Calls that change a host, or that stop one of its services
_ACTS = re.compile(r"change|remove_file|apply_with_rollback|wait_for_turn|run_while_progressing|(stop|start|restart)_\w+")
# Calls that only exist to protect something
_PROTECTS = re.compile(r"(require|check|refuse|verify|validate|ensure|wait|archive|save|restore|drain|confirm)(_\w+)?")
_RUN_STEPS = frozenset({"stage", "include"})  # methods of `Run`
_STEPS = frozenset({"Chain", "Stage", *_RUN_STEPS})
# For each callee, the arguments that protect something
_GUARD_ARGUMENTS = {
    "Chain": ("uninterruptible",),
    "Stage": ("before", "after", "serial", "always"),
    "stage": ("before", "after", "serial", "always"),
    "packages": ("no_start", "protected"),
}
_REFUSALS = frozenset({"RefusedError", "UsageError"})
_LABEL_LENGTH = 100


@dataclass(frozen=True)
class Mutant:
    """One edit of a module.

    Attributes:
        label: `FUNCTION: EDIT: CODE`. It stays the same when lines move.
        function: The name of the edited function, or `Class.method`.
        lines: The lines of the edited code.
        build: Returns the syntax tree of the edited module.
    """

    label: str
    function: str
    lines: range
    build: Callable[[], ast.Module]


def list_mutants(source: str, rules: Collection[str] = ()) -> Iterator[Mutant]:
    """List the mutants of a module. In the functions `rules`, every decision counts as a safety check."""
    tree = ast.parse(source)
    positions = {node: number for number, node in enumerate(ast.walk(tree))}
    labels: Counter[str] = Counter()
    for name, function in _list_functions(tree):
        edits = _list_rule_edits(function) if name in rules else _list_edits(function)
        for node, kind, shown, edit in edits:
            code = " ".join(ast.unparse(shown).split())
            label = f"{name}: {kind}: {code}"[:_LABEL_LENGTH].strip()
            labels[label] += 1
            if labels[label] > 1:
                label += f" ({labels[label]})"
            lines = range(shown.lineno, shown.end_lineno + 1)
            yield Mutant(label, name, lines, partial(_edited, tree, positions[node], edit))


def _edited(tree: ast.Module, position: int, edit: Edit) -> ast.Module:
    other = copy.deepcopy(tree)
    edit(list(ast.walk(other))[position])
    return ast.fix_missing_locations(other)


def _list_functions(tree: ast.Module) -> Iterator[tuple[str, ast.FunctionDef]]:
    for node in tree.body:
        if isinstance(node, ast.FunctionDef):
            yield node.name, node
        elif isinstance(node, ast.ClassDef):
            yield from ((f"{node.name}.{method.name}", method) for method in node.body if isinstance(method, ast.FunctionDef))


def _list_edits(function: ast.FunctionDef) -> Iterator[tuple[ast.AST, str, Any, Edit]]:
    """List the node to edit, the kind of the edit, the code to show, and the function that edits the node in place."""
    is_acting = _calls(function, _ACTS)
    is_planning = any(_name_of(node) in _STEPS for node in ast.walk(function))
    for node in ast.walk(function):
        yield from _without_statements(node)
        if _name_of(node) in _GUARD_ARGUMENTS:
            yield from _without_checks(node)
        if is_acting or is_planning:
            yield from _without_conditions(node)


def _list_rule_edits(function: ast.FunctionDef) -> Iterator[tuple[ast.AST, str, Any, Edit]]:
    """List the edits of a function that only decides, so that no call shows which of its conditions protect something."""
    for node in ast.walk(function):
        yield from _without_statements(node)
        if isinstance(node, (ast.If, ast.IfExp)) and not isinstance(node.test, ast.BoolOp):
            yield node, "never", node.test, partial(_set_condition, value=False)
        elif isinstance(node, ast.BoolOp):
            for number, operand in enumerate(node.values):
                yield node, "no operand", operand, partial(_drop_operand, number)
        elif isinstance(node, ast.comprehension):
            yield from _without_conditions(node)
        elif _name_of(node) in {"all", "any"}:
            yield node, "all for any", node, _swap_all_and_any
        elif _name_of(node) == "isinstance" and isinstance(node.args[1], ast.Tuple):
            for number, kind in enumerate(node.args[1].elts):
                yield node.args[1], "no type", kind, partial(_drop, "elts", number)


def _without_statements(node: ast.AST) -> Iterator[tuple[ast.AST, str, Any, Edit]]:
    for part in ("body", "orelse", "finalbody"):
        statements = getattr(node, part, None)
        for number, statement in enumerate(statements if isinstance(statements, list) else ()):
            if isinstance(statement, ast.Raise) and _name_of(statement.exc) in _REFUSALS:
                yield node, "no refusal", statement, partial(_replace_by_pass, part, number)
            elif isinstance(statement, ast.Expr) and _PROTECTS.fullmatch(_name_of(statement.value)):
                yield node, "no call", statement, partial(_replace_by_pass, part, number)
            elif isinstance(statement, ast.Expr) and _name_of(statement.value) in _RUN_STEPS:
                yield node, "no step", statement, partial(_replace_by_pass, part, number)


def _without_checks(call: Any) -> Iterator[tuple[ast.AST, str, Any, Edit]]:
    for number, keyword in enumerate(call.keywords):
        if keyword.arg in _GUARD_ARGUMENTS[_name_of(call)]:
            yield call, "no argument", keyword, partial(_drop, "keywords", number)
    if _name_of(call) == "Chain":
        for number, step in enumerate(call.args[1:], 1):
            yield call, "no step", step, partial(_drop, "args", number)


def _without_conditions(node: ast.AST) -> Iterator[tuple[ast.AST, str, Any, Edit]]:
    if isinstance(node, ast.comprehension):
        for number, condition in enumerate(node.ifs):
            yield node, "no filter", condition, partial(_drop, "ifs", number)
    if not isinstance(node, ast.If):
        return
    if isinstance(node.body[-1], (ast.Return, ast.Continue)):
        yield node, "never", node.test, partial(_set_condition, value=False)
    elif any(_calls(statement, _ACTS) for statement in node.body):
        yield node, "always", node.test, partial(_set_condition, value=True)
    if isinstance(node.body[-1], ast.Raise) and isinstance(node.test, ast.BoolOp) and isinstance(node.test.op, ast.Or):
        for number, operand in enumerate(node.test.values):
            yield node.test, "no reason", operand, partial(_replace_by_false, number)


def _name_of(node: ast.AST | None) -> str:
    """Return the name of the called function without leading underscores, or '' if the node is not a call."""
    if not isinstance(node, ast.Call):
        return ""
    return str(getattr(node.func, "id", "") or getattr(node.func, "attr", "")).lstrip("_")


def _calls(node: ast.AST, names: re.Pattern[str]) -> bool:
    return any(names.fullmatch(_name_of(inner)) for inner in ast.walk(node))


def _replace_by_pass(part: str, number: int, node: ast.AST) -> None:
    getattr(node, part)[number] = ast.Pass()


def _replace_by_false(number: int, node: ast.BoolOp) -> None:
    node.values[number] = ast.Constant(value=False)


def _drop_operand(number: int, node: ast.BoolOp) -> None:
    # The operand is still evaluated, because it may assign a name.
    is_and = isinstance(node.op, ast.And)
    node.values[number] = ast.BoolOp(ast.Or() if is_and else ast.And(), [node.values[number], ast.Constant(value=is_and)])


def _swap_all_and_any(call: Any) -> None:
    call.func.id = "any" if call.func.id == "all" else "all"


def _drop(part: str, number: int, node: ast.AST) -> None:
    getattr(node, part).pop(number)


def _set_condition(node: ast.If, *, value: bool) -> None:
    # The condition is still evaluated, because it may assign a name.
    node.test = ast.BoolOp(ast.Or() if value else ast.And(), [node.test, ast.Constant(value=value)])
