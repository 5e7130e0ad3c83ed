"""Find chains and tasks by name: the domains of `nornir_stack.tasks`, the entry points of other packages, or `module:function`."""

import ast
import importlib
import inspect
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import Any

from nornir_stack import tasks
from nornir_stack.entry_points import entry_points
from nornir_stack.errors import UsageError
from nornir_stack.signatures import signature_of
from nornir_stack.text import did_you_mean

# entry point group: kind of its functions
GROUPS = {"nornir_stack.chains": "chain", "nornir_stack.operations": "task"}
_SAME_GROUP = 0.8  # similarity of a word to the name of a group: one typing error


@dataclass(frozen=True)
class Entry:
    """A chain or task with a name.

    Attributes:
        declared_kind: `chain` or `task`, if an entry point says so. Otherwise it is empty.
        target: `module:function`.
        domain: The name in `nornir_stack.tasks` that offers the function. It is empty for functions of other packages.
    """

    name: str
    declared_kind: str
    target: str
    domain: str = ""

    @property
    def kind(self) -> str:
        """`chain` or `task`. Without a declared kind, this imports the function, and can raise the errors of `load`."""
        return self.declared_kind or _kind_of(self.load())

    def load(self) -> Callable[..., Any]:
        """Import the function.

        Raises:
            UsageError: The module or the function does not exist.
        """
        return _imported(self.target)

    def read_summary(self) -> str:
        """Read the summary of one of the library's own commands from its source. An import would take ten times as long."""
        module, _, name = self.target.removeprefix(f"{tasks.__name__}.").partition(":")
        source = Path(tasks.__file__).parent.joinpath(*module.split(".")).with_suffix(".py")
        for statement in ast.parse(source.read_text("utf-8")).body:
            if isinstance(statement, ast.FunctionDef) and statement.name == name:
                return (ast.get_docstring(statement) or "").partition("\n")[0]
        return summary(self.load())


def entries() -> list[Entry]:
    """List all installed chains and tasks by name, without importing them."""
    by_name = {entry.name: entry for entry in _own_entries()}
    for group, kind in GROUPS.items():
        for point in entry_points(group=group):
            # Another package cannot replace a command. The name would then mean another function than in Python.
            by_name.setdefault(point.name, Entry(point.name, kind, point.value))
    return [by_name[name] for name in sorted(by_name)]


@cache
def _own_entries() -> tuple[Entry, ...]:
    """Read the commands from the stubs of the domains. Classes and selectors begin with a capital letter."""
    root = Path(tasks.__file__).parent
    commands = []
    for parent, domain in _read_stub(root):
        package = f"{tasks.__name__}.{parent}" if parent else tasks.__name__
        for module, name in _read_stub(root / parent / domain):
            if module and name.islower():
                commands.append(Entry(f"{domain}.{name}", "", f"{package}.{domain}.{module}:{name}", domain))
    return tuple(commands)


def _read_stub(folder: Path) -> Iterator[tuple[str, str]]:
    """List module and name of each `from .module import name` in the stub of a package. For `from . import`, the module is ''."""
    stub = ast.parse((folder / "__init__.pyi").read_text("utf-8"))
    for statement in stub.body:
        if isinstance(statement, ast.ImportFrom):
            for alias in statement.names:
                yield statement.module or "", alias.name


def find(name: str) -> Entry:
    """Find a chain or task by its name or by `module:function`.

    Raises:
        UsageError: The name does not exist. The message suggests the nearest one.
    """
    if ":" in name:
        search_current_folder()
        return Entry(name, _kind_of(_imported(name)), name)
    known = entries()
    for entry in known:
        if entry.name == name:
            return entry
    module, _, function = name.partition(".")
    if function and Path(f"{module}.py").is_file():
        hint = f". For a function of your own file, write {module}:{function}."
    elif "." not in name and (
        groups := get_close_matches(name, {entry.name.partition(".")[0] for entry in known}, n=1, cutoff=_SAME_GROUP)
    ):
        hint = f". `nornir-stack list {groups[0]}` shows the names in this group."
    else:
        hint = did_you_mean(name, [entry.name for entry in known]) or ". `nornir-stack list` shows all names."
    raise UsageError(f"Unknown chain or task '{name}'{hint}")


def summary(function: Callable[..., Any]) -> str:
    """Get the first line of the docstring."""
    return (inspect.getdoc(function) or "").partition("\n")[0]


def search_current_folder() -> None:
    """Let imports find the modules that users keep next to their inventory."""
    if "" not in sys.path:
        sys.path.insert(0, "")


def import_object(target: str) -> Any:
    """Import `module:name`. Raise UsageError if that fails."""
    module_name, _, attribute = target.partition(":")
    try:
        found: Any = importlib.import_module(module_name)
        for part in attribute.split("."):
            found = getattr(found, part)
    except (ImportError, ValueError, AttributeError) as error:
        raise UsageError(f"Cannot import '{target}': {error}") from error
    except Exception as error:  # any error in a foreign module (SyntaxError). `list` still shows the others
        raise UsageError(f"Cannot import '{target}': {type(error).__name__}: {error}") from error
    return found


def _imported(target: str) -> Callable[..., Any]:
    found = import_object(target)
    if not callable(found):
        raise UsageError(f"'{target}' is not a function: {type(found).__name__}")
    function: Callable[..., Any] = found
    return function


def _kind_of(function: Callable[..., Any]) -> str:
    parameters = list(signature_of(function).parameters.values())
    return "task" if parameters and parameters[0].name == "task" else "chain"
