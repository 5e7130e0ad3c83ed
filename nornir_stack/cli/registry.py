"""Find chains and tasks by name: the entry points of all installed packages, or `module:function`."""

from __future__ import annotations

import importlib
import inspect
import sys
from dataclasses import dataclass
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any

from nornir_stack.entry_points import entry_points
from nornir_stack.errors import UsageError
from nornir_stack.text import did_you_mean

if TYPE_CHECKING:
    from collections.abc import Callable

# entry point group: kind of its functions
GROUPS = {"nornir_stack.chains": "chain", "nornir_stack.operations": "task"}
_SAME_GROUP = 0.8  # similarity of a word to the name of a group: one typing error


@dataclass(frozen=True)
class Entry:
    """A chain or task with a name.

    Attributes:
        kind: `chain` or `task`.
        target: `module:function`.
    """

    name: str
    kind: str
    target: str

    def load(self) -> Callable[..., Any]:
        """Import the function.

        Raises:
            UsageError: The module or the function does not exist.
        """
        return _imported(self.target)


def entries() -> list[Entry]:
    """List all installed chains and tasks by name, without importing them."""
    found = [Entry(point.name, kind, point.value) for group, kind in GROUPS.items() for point in entry_points(group=group)]
    return sorted(set(found), key=lambda entry: (entry.name, entry.kind))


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
    if "." not in name and (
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
    parameters = list(inspect.signature(function).parameters.values())
    return "task" if parameters and parameters[0].name == "task" else "chain"
