"""Check the arguments of tasks and chains. Python does not, and a task would take some wrong ones without an error."""

from __future__ import annotations

import inspect
from types import NoneType, SimpleNamespace, UnionType
from typing import TYPE_CHECKING, Any, Literal, Union, get_args, get_origin, get_type_hints

from nornir_stack.errors import UsageError
from nornir_stack.results import function_name

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_LISTS_OF_TEXT = frozenset({"Sequence[str]", "Collection[str]", "list[str]", "tuple[str, ...]"})


def check_texts(function: Callable[..., Any], arguments: Mapping[str, Any]) -> None:
    """Raise UsageError for text that a parameter would misread: 'False' is true, and a name is a list of its letters."""
    texts = {name: value for name, value in arguments.items() if isinstance(value, str) and value}
    parameters = inspect.signature(function).parameters if texts else {}
    for name in texts.keys() & parameters.keys():
        where, text, kinds = f"{function_name(function)}: {name}", texts[name], _kinds(parameters[name])
        if kinds - {"str"} == {"Size"}:
            _require_size(where, text)
        elif kinds == {"bool"}:
            raise UsageError(f"{where}: expected True or False, found the text {text!r}.")
        elif kinds and kinds <= _LISTS_OF_TEXT:
            raise UsageError(f"{where}: expected a list, found text. Write [{text!r}].")
        elif (choices := _choices(function, name)) and text not in choices:
            raise UsageError(f"{where}: expected {' or '.join(map(repr, choices))}, found {text!r}.")


def type_of_default(parameter: inspect.Parameter) -> Any:
    """Return the type of a parameter without an annotation, as in most Nornir tasks: that of its default, or else text."""
    kind = type(parameter.default)
    if kind in {list, tuple} and all(isinstance(one, str) for one in parameter.default):
        return list[str] if kind is list else tuple[str, ...]
    return kind if kind in {bool, int, float, dict, list, tuple} else str


def _choices(function: Callable[..., Any], name: str) -> tuple[object, ...]:
    """List the values of a parameter whose type is a Literal, perhaps with None. Return none for any other type."""
    annotation = inspect.signature(function).parameters[name].annotation
    # Only this annotation is evaluated: the others may have names that exist only for type checkers.
    only = SimpleNamespace(__annotations__={name: annotation})
    try:
        hint = get_type_hints(only, getattr(inspect.unwrap(function), "__globals__", {}))[name]
    except (NameError, TypeError, SyntaxError):
        return ()
    kinds = get_args(hint) if get_origin(hint) in {Union, UnionType} else (hint,)
    choices: list[object] = []
    for kind in kinds:
        if get_origin(kind) is Literal:
            choices += get_args(kind)
        elif kind is not NoneType:
            return ()
    return tuple(choices)


def _kinds(parameter: inspect.Parameter) -> set[str]:
    """List the types of a parameter, except None. The annotation is not evaluated: its names may exist only for type checkers."""
    annotation = type_of_default(parameter) if parameter.annotation is parameter.empty else parameter.annotation
    text = annotation if isinstance(annotation, str) else inspect.formatannotation(annotation)
    return {
        kind.strip().removeprefix("nornir_stack.settings.").removeprefix("collections.abc.") for kind in text.split("|")
    } - {"None"}


def _require_size(where: str, text: str) -> None:
    from nornir_stack.settings import Size  # noqa: PLC0415  pydantic is slow to import

    try:
        Size.parse(text)
    except ValueError as error:
        raise UsageError(f"{where}: {error}") from None
