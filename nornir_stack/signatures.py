"""Read the signatures of tasks and chains. Their annotations may have names that exist only for type checkers."""

import ast
import builtins
import importlib
import inspect
import sys
from annotationlib import Format, get_annotations
from collections.abc import Callable, Collection
from functools import cache
from types import NoneType, SimpleNamespace
from typing import Annotated, Any, TypeAliasType, Union, get_args, get_origin, get_type_hints


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Return a signature, in which an unknown name is a `ForwardRef`."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


def types_of(function: Callable[..., Any], names: Collection[str]) -> dict[str, Any]:
    """Return the types of those parameters that have an annotation. Import what the module imports under `if TYPE_CHECKING:`.

    Raises:
        NameError: An annotation has an unknown name.
    """
    function = inspect.unwrap(function)
    annotations = {name: one for name, one in get_annotations(function, format=Format.FORWARDREF).items() if name in names}
    only = SimpleNamespace(__annotations__=annotations)
    present = getattr(function, "__globals__", {})
    try:
        return get_type_hints(only, present, include_extras=True)
    except NameError:
        texts = [text for name, text in get_annotations(function, format=Format.STRING).items() if name in names]
        wanted = {node.id for text in texts for node in ast.walk(ast.parse(text, mode="eval")) if isinstance(node, ast.Name)}
        lacking = frozenset(name for name in wanted if name not in present and not hasattr(builtins, name))
        return get_type_hints(only, present, _imported_for_types(function.__module__, lacking), include_extras=True)


def without_alias(annotation: Any) -> Any:
    """Return the type that a `type` statement has named, or else the annotation itself."""
    return without_alias(annotation.__value__) if isinstance(annotation, TypeAliasType) else annotation


def alternatives(annotation: Any) -> list[Any]:
    """List the types of a union, except None. Any other type is its own only alternative."""
    annotation = without_alias(annotation)
    if get_origin(annotation) is Annotated:
        return alternatives(get_args(annotation)[0])
    if get_origin(annotation) is Union:
        return [kind for arg in get_args(annotation) if arg is not NoneType for kind in alternatives(arg)]
    return [annotation]


@cache
def _imported_for_types(module: str, names: frozenset[str]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for node in ast.walk(ast.parse(inspect.getsource(sys.modules[module]))):
        if isinstance(node, ast.ImportFrom) and node.module:
            for alias in node.names:
                if (alias.asname or alias.name) in names:
                    found[alias.asname or alias.name] = getattr(importlib.import_module(node.module), alias.name)
    return found
