"""Follow the functions of a chain through their code, and find the clients that they can create. Calls through a dict are missed."""

from __future__ import annotations

from types import CodeType, FunctionType, LazyImportType, ModuleType
from typing import TYPE_CHECKING, Any

from nornir_stack.connections.client import Client

if TYPE_CHECKING:
    from collections.abc import Iterator

_TASKS = "nornir_stack.tasks."


def used_clients(root: object) -> set[type[Client[Any]]]:
    """List the clients that a function can create."""
    found: set[type[Client[Any]]] = set()
    seen: set[int] = set()
    todo = [root]
    while todo:
        value = todo.pop()
        if id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, type) and issubclass(value, Client):
            found.add(value)
        else:
            todo += _references(value)
    return found


def _references(value: object) -> Iterator[object]:
    """List what a function or a class of a domain refers to."""
    if isinstance(value, FunctionType) and value.__module__.startswith(_TASKS):
        yield from _names_in_code(value)
        yield from (cell.cell_contents for cell in value.__closure__ or ())
    elif isinstance(value, type) and value.__module__.startswith(_TASKS):
        yield from vars(value).values()
    elif isinstance(value, (classmethod, staticmethod)):
        yield value.__func__
    elif isinstance(value, property):
        yield value.fget


def _names_in_code(function: FunctionType) -> Iterator[object]:
    """List the globals that a function and the functions in it name."""
    names: set[str] = set()
    todo = [function.__code__]
    while todo:
        code = todo.pop()
        names.update(code.co_names)
        todo += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    for name in names:
        value = function.__globals__.get(name)
        if isinstance(value, LazyImportType):  # unless an earlier test has used the name
            value = value.resolve()
        if isinstance(value, ModuleType):
            yield from _names_in_module(value, names)
        else:
            yield value


def _names_in_module(module: ModuleType, names: set[str]) -> Iterator[object]:
    """List the values of these names in a module. A domain imports its names on first use, so `vars` does not have them before."""
    offered = dir(module) if module.__name__.startswith(_TASKS) else vars(module)
    for name in names.intersection(offered):
        yield getattr(module, name)
