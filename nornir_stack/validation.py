"""Convert plain data, as YAML has it, to frozen dataclasses. Each problem has a path and a sentence, never a secret."""

import dataclasses
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, reduce
from typing import Any, NamedTuple, cast, get_args, get_type_hints

from pydantic import BaseModel, ConfigDict, ValidationError, create_model

from nornir_stack.redaction.masking import MASK, is_secret_key, redact_line
from nornir_stack.redaction.secret_encodings import MIN_LENGTH
from nornir_stack.secret import Secret, is_reference
from nornir_stack.signatures import without_alias
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import parse_whole_number

DataPath = tuple[str | int, ...]
_MAX_LISTED_KEYS = 12
_REFERENCE_SYNTAX = "Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`."
PLAIN_SECRET = f"a password in plain text. {_REFERENCE_SYNTAX}"
MISSING = "missing"
_EXPECTED = {
    "int_type": "expected a whole number",
    "int_parsing": "expected a whole number",
    "int_from_float": "expected a whole number",
    "float_type": "expected a number",
    "float_parsing": "expected a number",
    "finite_number": "expected a number",
    "bool_type": "expected true or false",
    "bool_parsing": "expected true or false",
    "string_type": "expected text",
    "tuple_type": "expected a list",
    "list_type": "expected a list",
    "dict_type": "expected a mapping",
    "mapping_type": "expected a mapping",
    "dataclass_type": "expected a mapping",
}
_LIMITS = {
    "greater_than_equal": "{ge} or more",
    "less_than_equal": "{le} or less",
    "greater_than": "more than {gt:g}",
    "less_than": "less than {lt:g}",
    "string_too_long": "at most {max_length} characters",
    "string_pattern_mismatch": "text like {pattern}",
}
_COMPLETE_SENTENCES = {"missing": MISSING, "string_too_short": "must not be empty"}


class ValidationProblem(NamedTuple):
    """A problem with the data at `path`: keys and list positions from the top."""

    path: DataPath
    text: str

    @property
    def is_warning(self) -> bool:
        """True if the data can be used nevertheless."""
        return self.text == PLAIN_SECRET

    def below(self, *above: str | int) -> ValidationProblem:
        return ValidationProblem((*above, *self.path), self.text)


def validate[S](
    cls: type[S], data: Any, *, can_remove: Callable[[DataPath], bool] = lambda _: False
) -> tuple[S | None, list[ValidationProblem]]:
    """Convert data to a dataclass, which may contain others. Return None and all problems if the data are wrong.

    An unknown key is a problem. So is a ValueError from a `__post_init__`. Null at a path whose type does not allow it
    removes the key, if `can_remove` agrees. Text in the place of a secret becomes a secret, and
    is redacted from now on. The list has such a place with the text `PLAIN_SECRET`, even if the data are correct.
    """
    value, problems = _validate(cls, data)
    if nulls := [problem.path for problem in problems if _is_refused_null(data, problem) and can_remove(problem.path)]:
        return validate(cls, reduce(_without, nulls, data))
    plain = [problem for problem in problems if problem.is_warning]
    if not plain:
        return value, problems
    for problem in plain:
        data = _with_secret(data, problem.path)
    value, problems = _validate(cls, data)
    return value, [*plain, *problems]


def with_parsed_values(cls: type, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of data with switches and numbers in the place of their texts. For data that are used without the dataclass."""
    parsed = dict(data)
    for name in data.keys() & list_keys(cls, ()):
        settings: object = _validate(cls, {name: data[name]})[0] if isinstance(data[name], str) else None
        if isinstance(value := getattr(settings, name, None), (bool, int, float)):
            parsed[name] = value
    return parsed


def _is_refused_null(data: Any, problem: ValidationProblem) -> bool:
    if not problem.path or problem.text.startswith(("unknown key", "wrong key")):
        return False
    for step in problem.path[:-1]:
        data = data[step]
    return isinstance(data, Mapping) and data.get(problem.path[-1], "") is None


def _without(data: Any, path: DataPath) -> Any:
    """Return a copy of the data without the key at `path`."""
    copy: Any = dict(data) if isinstance(data, Mapping) else list(data)
    if path[1:]:
        copy[path[0]] = _without(data[path[0]], path[1:])
    else:
        del copy[path[0]]
    return copy


def _with_secret(data: Any, path: DataPath) -> Any:
    """Return a copy of the data, with a secret instead of the text at `path`."""
    if not path:
        secret = Secret(literal=data)
        secret.reveal()
        return secret
    copy: Any = dict(data) if isinstance(data, Mapping) else list(data)
    copy[path[0]] = _with_secret(data[path[0]], path[1:])
    return copy


def _validate[S](cls: type[S], data: Any) -> tuple[S | None, list[ValidationProblem]]:
    model = _model(cast("Any", cls))
    try:
        value: S = getattr(model.model_validate({"it": data}), "it")  # noqa: B009  the model is made at run time
    except ValidationError as error:
        return None, _problems(cls, data, error)
    return value, []


@cache
def _model(cls: Any) -> type[BaseModel]:
    # The configuration also applies to the plain dataclasses in the model.
    strict = ConfigDict(extra="forbid", arbitrary_types_allowed=True, allow_inf_nan=False)
    return create_model("Settings", __config__=strict, it=(cls, ...))


def _problems(cls: type, data: Any, error: ValidationError) -> list[ValidationProblem]:
    found: dict[DataPath, list[str]] = {}
    for one in error.errors(include_url=False):
        kind, loc = one["type"], one["loc"][1:]
        path = _data_path(data, loc, whole=kind in {"missing", "unexpected_keyword_argument"})
        text = _hide_value(_describe_error(cls, path, kind, one), one["input"], path)
        if loc[-1:] == ("[key]",):
            text = f"wrong key: {text}"
        if text not in found.setdefault(path, []):
            found[path].append(text)
        if kind == "string_type" and loc == path and type(one["input"]) in {int, float}:  # not a type of a union
            found[path] = [f"{text}. Put it in quotes"]
    return [ValidationProblem(path, " or ".join(_join_alternatives(texts))) for path, texts in found.items()]


def _hide_value(text: str, value: object, path: DataPath) -> str:
    """Mask a value that a message quotes, if it may be a password or have one."""
    if not isinstance(value, str):
        return text
    is_secret = any(map(is_secret_key, path[-1:])) and not value.startswith("/")
    return text.replace(repr(value), MASK if is_secret else repr(redact_line(value)))


def _join_alternatives(texts: list[str]) -> list[str]:
    """Join the problems of the types in a union: `expected text or a whole number, found a list`."""
    bare = [text.rpartition(", found ")[0] or text for text in texts[:-1]]
    return [*bare, texts[-1].removeprefix("expected ")] if bare else texts


def _data_path(data: Any, loc: tuple[str | int, ...], *, whole: bool) -> DataPath:
    """Return the part of pydantic's location that is in the data. The location also has the types of unions."""
    path: list[str | int] = []
    for step in loc:
        if _has_step(data, step):
            data = data[step]
            path.append(step)
    if whole and (not path or path[-1] != loc[-1]):
        path.append(loc[-1])
    return tuple(path)


def _has_step(data: Any, step: str | int) -> bool:
    if isinstance(data, Mapping):
        return step in data
    return isinstance(data, Sequence) and not isinstance(data, str) and isinstance(step, int) and step < len(data)


def _describe_error(cls: type, path: DataPath, kind: str, error: Any) -> str:
    context, value = error.get("ctx", {}), error["input"]
    if kind == "unexpected_keyword_argument":
        known = sorted(list_keys(cls, path[:-1]))
        all_keys = f". The keys are: {', '.join(known)}" if len(known) <= _MAX_LISTED_KEYS else ""
        return f"unknown key{did_you_mean(str(path[-1]), known) or all_keys}"
    if kind == "is_instance_of" and context.get("class") == "Secret":
        return describe_secret(value)
    if kind == "value_error":
        return str(context["error"])
    if kind == "int_type" and isinstance(value, str):
        return _describe_text_for_number(value)
    return _COMPLETE_SENTENCES.get(kind) or f"{_describe_expected(kind, error, context)}{_describe_found(value)}"


def _describe_text_for_number(text: str) -> str:
    try:
        parse_whole_number(text)
    except ValueError as error:
        return str(error)
    return f"expected a whole number, found the text {text!r}. Remove the quotes"


def describe_secret(value: Any) -> str:
    """Describe the problem of a value in the place of a secret, without the value."""
    if not isinstance(value, str):
        return f"expected a secret. {_REFERENCE_SYNTAX}"
    if is_reference(value):
        return "this reference would become the password. Write `!secret` before it."
    if len(value) < MIN_LENGTH:
        return f"a secret with less than {MIN_LENGTH} characters cannot be hidden in texts. Use a longer one."
    return PLAIN_SECRET


def _describe_expected(kind: str, error: Any, context: Mapping[str, Any]) -> str:
    if kind == "literal_error":
        return f"expected {context['expected']}"
    if kind in _LIMITS:
        return f"expected {_LIMITS[kind].format(**context)}"
    return _EXPECTED.get(kind) or re.sub("^(Input|String) should be ", "expected ", str(error["msg"]))


def _describe_found(value: Any) -> str:
    if isinstance(value, (str, int, float)):
        return f", found {value!r}"
    names = {dict: "a mapping", list: "a list", type(None): "nothing", Secret: "a secret"}
    return f", found {names.get(type(value), type(value).__name__)}"


def list_keys(cls: Any, path: DataPath) -> set[str]:
    """List the keys that the data of a dataclass can have at `path`."""
    kinds = [cls]
    for step in path:
        kinds = [inner for kind in kinds for inner in _step_into(kind, step)]
    return {field.name for kind in kinds for field in dataclasses.fields(kind) if field.init}


def _step_into(kind: Any, step: str | int) -> Iterator[Any]:
    hints = get_type_hints(kind)
    if step in hints:
        yield from _dataclasses_in(hints[str(step)])
    else:
        yield kind  # a position in a list or a key of a mapping: `_dataclasses_in` has looked into those already


def _dataclasses_in(hint: Any) -> Iterator[Any]:
    """Find the dataclasses in a type hint, also in lists, mappings and unions."""
    hint = without_alias(hint)
    if dataclasses.is_dataclass(hint):
        yield hint
    for arm in get_args(hint):
        yield from _dataclasses_in(arm)
