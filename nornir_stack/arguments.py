"""Check the arguments of tasks and chains. Python does not, and a task would take some wrong ones without an error."""

import inspect
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Literal, get_args, get_origin

from nornir_stack.errors import UsageError
from nornir_stack.results import function_name
from nornir_stack.signatures import alternatives, signature_of, types_of
lazy from nornir_stack.settings import Size

_LISTS_OF_TEXT = (Sequence[str], Collection[str], list[str], tuple[str, ...])


def check_texts(function: Callable[..., Any], arguments: Mapping[str, Any]) -> None:
    """Raise UsageError for text that a parameter would misread: 'False' is true, and a name is a list of its letters."""
    texts = {name: value for name, value in arguments.items() if isinstance(value, str) and value}
    parameters = signature_of(function).parameters if texts else {}
    for name in texts.keys() & parameters.keys():
        where, text, kinds = f"{function_name(function)}: {name}", texts[name], _kinds(function, parameters[name])
        if kinds in ([], [str]):
            continue
        if kinds == [bool]:
            raise UsageError(f"{where}: expected True or False, found the text {text!r}.")
        if all(kind in _LISTS_OF_TEXT for kind in kinds):
            raise UsageError(f"{where}: expected a list, found text. Write [{text!r}].")
        if all(get_origin(kind) is Literal for kind in kinds):
            _require_choice(where, text, [choice for kind in kinds for choice in get_args(kind)])
        elif [kind for kind in kinds if kind is not str] == [Size]:
            _require_size(where, text)


def type_of_default(parameter: inspect.Parameter) -> Any:
    """Return the type of a parameter without an annotation, as in most Nornir tasks: that of its default, or else text."""
    kind = type(parameter.default)
    if kind in {list, tuple} and all(isinstance(one, str) for one in parameter.default):
        return list[str] if kind is list else tuple[str, ...]
    return kind if kind in {bool, int, float, dict, list, tuple} else str


def _kinds(function: Callable[..., Any], parameter: inspect.Parameter) -> list[Any]:
    """List the types of a parameter, except None. List none if its annotation cannot be evaluated: the task may still work."""
    if parameter.annotation is parameter.empty:
        return [type_of_default(parameter)]
    try:
        return alternatives(types_of(function, [parameter.name])[parameter.name])
    except Exception:  # noqa: BLE001  an annotation is any expression
        return []


def _require_choice(where: str, text: str, choices: Sequence[object]) -> None:
    if text not in choices:
        raise UsageError(f"{where}: expected {' or '.join(map(repr, choices))}, found {text!r}.")


def _require_size(where: str, text: str) -> None:
    try:
        Size.parse_large(text)
    except ValueError as error:
        raise UsageError(f"{where}: {error}") from None
