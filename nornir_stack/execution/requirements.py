"""Find out before the first change whether this machine has what a chain needs.

Some connections need more Python packages, or programs. Plans choose their stages at run time, so this follows the functions of a
chain through their code: a function that can create a client, directly or through others, needs what the client needs.
"""

from __future__ import annotations

import shutil
import sys
from functools import partial
from importlib.util import find_spec
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import TYPE_CHECKING, Any

from nornir_stack.chain import BoundTask, Chain, Check, FunctionChain, Plan, Stage
from nornir_stack.connections.client import Client
from nornir_stack.errors import UsageError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core.inventory import Inventory

_TASKS = "nornir_stack.tasks."
_SKIPPED = sys.stdlib_module_names | {"nornir_stack"}


def require_installed(chain: Chain, inventory: Inventory) -> None:
    """Raise UsageError if a Python package or a program that the chain needs is missing on this machine."""
    hosts = [host for host in inventory.hosts.values() if not host.get("skip")]
    kinds = {host.get("connection") for host in hosts} | {group.name for host in hosts for group in host.extended_groups()}
    clients = [client for client in used_clients(chain) if client.only_for in {"", *kinds}]
    if problems := sorted(problem for client in clients for problem in _missing(client)):
        raise UsageError(f"{chain.name} cannot run on this machine. " + "\n".join(problems))


def _missing(client: type[Client[Any]]) -> Iterator[str]:
    if not all(map(find_spec, client.modules)):
        yield client.install_hint
    yield from (f"Install the program '{program}'." for program in client.programs if not shutil.which(program))


def used_clients(root: object) -> set[type[Client[Any]]]:
    """List the clients that a function, or the functions of a chain, can create."""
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
    """List what a part, a function or a class refers to."""
    if isinstance(value, FunctionChain):
        yield value.function
    elif isinstance(value, Chain):
        yield from value.parts
    elif isinstance(value, Stage):
        yield from (*value.tasks, value.before, value.after)
    elif isinstance(value, (Plan, Check)):
        yield value.observe
        yield value.decide if isinstance(value, Plan) else value.find_problems
    elif isinstance(value, BoundTask):
        yield from (value.function, *value.parameters.values())
    elif isinstance(value, partial):
        yield from (value.func, *value.args, *value.keywords.values())
    else:
        yield from _code_references(value)


def _code_references(value: object) -> Iterator[object]:
    if isinstance(value, FunctionType) and _is_followed(value.__module__):
        yield from _names_in_code(value)
        yield from (cell.cell_contents for cell in value.__closure__ or ())
    elif isinstance(value, type) and _is_followed(value.__module__):
        yield from vars(value).values()
    elif isinstance(value, MethodType):  # such as the steps of a Cluster, whose fields are the user's tasks
        yield from (value.__func__, *getattr(value.__self__, "__dict__", {}).values())
    elif isinstance(value, (classmethod, staticmethod)):
        yield value.__func__
    elif isinstance(value, property):
        yield value.fget


def _is_followed(module: str | None) -> bool:
    """Skip Python's own modules and the engine. Neither creates clients for a task."""
    return module is not None and (module.partition(".")[0] not in _SKIPPED or module.startswith(_TASKS))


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
        if isinstance(value, ModuleType):
            yield from _names_in_module(value, names)
        else:
            yield value


def _names_in_module(module: ModuleType, names: set[str]) -> Iterator[object]:
    """List the values of these names in a module. A domain imports its names on first use, so `vars` does not have them before."""
    offered = dir(module) if module.__name__.startswith(_TASKS) else vars(module)
    for name in names.intersection(offered):
        yield getattr(module, name)
