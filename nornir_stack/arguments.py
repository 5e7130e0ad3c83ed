"""Parse and check the arguments of tasks and chains. Python does not, and to a task the text 'no' would be true."""

import inspect
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import lru_cache, wraps
from typing import Any, Literal, get_args, get_origin

from nornir_stack.errors import UsageError
from nornir_stack.results.task_result import function_name
from nornir_stack.signatures import alternatives, signature_of, types_of
from nornir_stack.value_parsers import WrittenNumber, parse_duration, parse_number, parse_switch, parse_whole_number
lazy from nornir_stack.settings import Size

type Duration = float

_LISTS_OF_TEXT = (Sequence[str], Collection[str], list[str], tuple[str, ...])
_PARSED = (str, WrittenNumber, type(None))
_MARK = "parses_arguments"  # `wraps` copies it to further decorators


def parses_arguments[**P, R](function: Callable[P, R]) -> Callable[P, R]:
    """Make a function parse text for a switch, a number or a `Duration` as the command line does, in every call.

    All tasks and chains of the library do this, and so do the methods of `Node` and your chain functions. So
    `remove_home=host["wipe"]` is right even if the inventory has the text `no`. Without this decorator, a run refuses text for a
    switch of your task.
    """

    @wraps(function)
    def parsing(*positional: Any, **named: Any) -> R:
        by_position = parse_arguments(function, dict(zip(_positional_names(function), positional, strict=False)))
        call: Callable[..., R] = function
        return call(*by_position.values(), *positional[len(by_position) :], **parse_arguments(function, named))

    parsing.__dict__[_MARK] = True
    return parsing


def parse_arguments(function: Callable[..., Any], arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments, with each text parsed as the type of its parameter says.

    Raises:
        UsageError: A text is not of that type, or None would turn off a switch that is on by default.
    """
    parsed = dict(arguments)
    for name, value in arguments.items():
        if isinstance(value, _PARSED):
            try:
                parsed[name] = _parse(value, *_cached_parameter(function, name))
            except ValueError as error:
                raise _refusal(function, name, error) from None
    return parsed


def check_texts(function: Callable[..., Any], arguments: Mapping[str, Any]) -> None:
    """Raise UsageError for text that a parameter would misread: 'False' is true, and a name is a list of its letters."""
    if getattr(function, _MARK, False):
        parse_arguments(inspect.unwrap(function), arguments)
        return
    for name, text in arguments.items():
        if not (isinstance(text, str) and text):
            continue
        kinds, _ = _parameter(function, name)
        if kinds == [bool]:
            raise UsageError(f"{function_name(function)}: {name}: expected True or False, found the text {text!r}.")
        if kinds == [Duration]:
            raise UsageError(f"{function_name(function)}: {name}: to take text, the function needs @parses_arguments.")
        try:
            _check(text, kinds)
        except ValueError as error:
            raise _refusal(function, name, error) from None


def parse_seconds(text: str) -> float:
    """Parse a `Duration`. A number without a unit is seconds."""
    return parse_duration(text, bare_unit="s")


def kinds_of(annotation: Any) -> list[Any]:
    """List the types of a union, except None. A `Duration` stays one, and does not become a float."""
    return [Duration] if annotation in (Duration, Duration | None) else alternatives(annotation)


def type_of_default(parameter: inspect.Parameter) -> Any:
    """Return the type of a parameter without an annotation, as in most Nornir tasks: that of its default, or else text."""
    kind = type(parameter.default)
    if kind in {list, tuple} and all(isinstance(one, str) for one in parameter.default):
        return list[str] if kind is list else tuple[str, ...]
    return kind if kind in {bool, int, float, dict, list, tuple} else str


def _parameter(function: Callable[..., Any], name: str) -> tuple[list[Any], object]:
    """Return the types of a parameter, except None, and its default. If its annotation cannot be evaluated, it has no types."""
    parameter = signature_of(function).parameters.get(name)
    if parameter is None:
        return [], None
    if parameter.annotation is parameter.empty:
        return [type_of_default(parameter)], parameter.default
    try:
        annotation = types_of(function, [name])[name]
    except Exception:  # noqa: BLE001  an annotation is any expression, and the task may still work
        return [], parameter.default
    return kinds_of(annotation), parameter.default


_cached_parameter = lru_cache(maxsize=1024)(_parameter)


@lru_cache(maxsize=1024)
def _positional_names(function: Callable[..., Any]) -> list[str]:
    parameters = signature_of(function).parameters.values()
    return [parameter.name for parameter in parameters if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD]


def _parse(value: str | WrittenNumber | None, kinds: list[Any], default: object) -> object:
    if value is None:
        if kinds == [bool] and default is True:
            raise ValueError("expected true or false, found None")
        return None
    if kinds == [str]:
        return str(value) if isinstance(value, WrittenNumber) else value
    if not isinstance(value, str):
        return value
    for kind, parse in ((bool, parse_switch), (int, parse_whole_number), (float, parse_number), (Duration, parse_seconds)):
        if kinds == [kind]:
            return parse(value.strip())
    if value:
        _check(value, kinds)
    return value


def _check(text: str, kinds: list[Any]) -> None:
    """Raise ValueError unless a text that stays as it is fits one of the types."""
    if not kinds:
        return
    if all(kind in _LISTS_OF_TEXT for kind in kinds):
        raise ValueError(f"expected a list, found text. Write [{text!r}].")
    if all(get_origin(kind) is Literal for kind in kinds):
        choices = [choice for kind in kinds for choice in get_args(kind)]
        if text not in choices:
            raise ValueError(f"expected {' or '.join(map(repr, choices))}, found {text!r}.")
    elif any(getattr(kind, "__name__", "") == "Size" for kind in kinds) and set(kinds) <= {str, Size}:  # Size imports pydantic
        Size.parse_large(text)


def _refusal(function: Callable[..., Any], name: str, error: ValueError) -> UsageError:
    return UsageError(f"{function_name(function)}: {name}: {error}")
