"""Parse `name=value` words into the keyword arguments of a chain or task function."""

import collections.abc
import inspect
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Annotated, Any, Literal, Union, get_args, get_origin

lazy from pydantic import PydanticSchemaGenerationError, PydanticUserError, TypeAdapter, ValidationError

from nornir_stack.arguments import Duration, kinds_of, parse_seconds, type_of_default
from nornir_stack.chains.cluster import Cluster
from nornir_stack.cli.find_tasks import import_object, search_current_folder
from nornir_stack.errors import SecretError, UsageError
from nornir_stack.redaction.masking import redact_line
from nornir_stack.secret import Secret
from nornir_stack.settings import Size
from nornir_stack.signatures import alternatives, signature_of, types_of, without_alias
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import is_invisible, parse_address, parse_number, parse_switch, parse_whole_number

_MANY = (
    list,
    tuple,
    set,
    frozenset,
    collections.abc.Sequence,
    collections.abc.Collection,
    collections.abc.Iterable,
    collections.abc.Set,
)
_NAMES: dict[Any, str] = {bool: "yes|no", Duration: "duration", Secret: "secret", Size: "size", Cluster: "module:name"}
_PARSERS: Sequence[tuple[tuple[Any, ...], Callable[[str], Any]]] = (
    ((bool,), parse_switch),
    ((int,), parse_whole_number),
    ((float,), parse_number),
    ((Duration,), parse_seconds),
    ((Size,), Size.parse_large),
    ((Size, str), Size.parse_large),
    ((IPv4Address, IPv6Address), parse_address),
)
_PUBLIC_KEY = re.compile(r"(?:ssh|ecdsa|sk)-[\w@.-]+[ \t]+AAAA")  # the Base64 begins with the length of the type
_ONLY_PYTHON = {"callable_type", "is_instance_of"}
_REQUIRED: Any = inspect.Parameter.empty


@dataclass(frozen=True)
class Parameter:
    """A keyword argument of a chain or task. `default` is `inspect.Parameter.empty` if it is required."""

    name: str
    annotation: Any
    default: Any

    @property
    def required(self) -> bool:
        return self.default is _REQUIRED

    @property
    def type(self) -> str:
        """The type for people: `str`, `int`, `soft|hard`, `str,...`, `secret`."""
        return type_name(self.annotation)

    @property
    def choices(self) -> tuple[str, ...]:
        """The values that a user can type, if there are only some."""
        return _choices(self.annotation)

    @property
    def shown_default(self) -> str:
        """The default as a user would type it, or an empty string."""
        if self.required or self.default is None or self.default in ((), "") or isinstance(self.default, Secret):
            return ""
        if isinstance(self.default, (list, tuple)):
            return ",".join(map(str, self.default))
        if isinstance(self.default, bool):
            return "yes" if self.default else "no"
        return str(self.default)


def parameters(function: Callable[..., Any]) -> tuple[Parameter, ...]:
    """List the keyword arguments of a chain or task in order, without a task's first argument."""
    found = list(signature_of(function).parameters.values())
    if found and found[0].name == "task":
        found = found[1:]
    named = [one for one in found if one.kind in {one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY}]
    try:
        hints = types_of(function, [one.name for one in named])
    except NameError as error:
        raise UsageError(f"{function.__module__}:{function.__qualname__}: an unknown name in an annotation: {error}") from None
    return tuple(Parameter(one.name, hints.get(one.name, type_of_default(one)), one.default) for one in named)


def arguments(function: Callable[..., Any], words: Sequence[str], *, name: str = "") -> dict[str, Any]:
    """Parse `name=value` words.

    Lists have commas, or the name is repeated. A secret is a reference: `env:NAME` or `file:PATH`.

    Raises:
        UsageError: A name is unknown, a value has the wrong type, or a required parameter is missing.
    """
    name = name or getattr(function, "__name__", "the task")
    known = {one.name: one for one in parameters(function)}
    given: dict[str, list[str]] = {}
    for word in words:
        key, equals, text = word.partition("=")
        key = key.replace("-", "_")
        if not equals:
            raise UsageError(
                f"'{redact_line(word)}': write parameters as name=value, and hosts as --limit HOST. {_all(name, known)}"
            )
        if key not in known and key in {"limit", "hosts"}:
            raise UsageError(f"{name}: '{key}' is not a parameter. Choose the hosts with --limit {text}")
        if key not in known:
            raise UsageError(f"{name}: unknown parameter '{key}'{did_you_mean(key, known) or f'. {_all(name, known)}'}")
        given.setdefault(key, []).append(text)
    for one in known.values():
        if one.required and one.name not in given:
            raise UsageError(f"{name}: parameter '{one.name}' is required: {one.name}=... ({one.type})")
    return {key: _parsed(known[key], texts) for key, texts in given.items()}


def type_name(annotation: Any) -> str:
    """Format a type for people."""
    annotation = Duration if kinds_of(annotation) == [Duration] else without_alias(annotation)
    origin, args = get_origin(annotation), get_args(annotation)
    if annotation in _NAMES or Size in args:  # a Size also accepts its text
        return _NAMES[Size if Size in args else annotation]
    if origin is Annotated:
        return type_name(args[0])
    if origin is Literal:
        return "|".join(map(str, args))
    if origin is Union:
        return "|".join(dict.fromkeys(type_name(arg) for arg in args if arg is not type(None)))
    if _is_many(annotation):
        return f"{type_name(args[0]) if args else 'str'},..."
    return str(getattr(annotation, "__name__", annotation))


def _choices(annotation: Any) -> tuple[str, ...]:
    kinds = alternatives(annotation)
    if len(kinds) == 1 and _is_many(kinds[0]):
        return _choices((get_args(kinds[0]) or (str,))[0])
    if kinds == [bool]:
        return "yes", "no"
    return (
        tuple(str(arg) for kind in kinds for arg in get_args(kind))
        if all(get_origin(kind) is Literal for kind in kinds)
        else ()
    )


# Parsing


def _parsed(parameter: Parameter, texts: list[str]) -> Any:
    annotation = parameter.annotation
    many = next((kind for kind in alternatives(annotation) if _is_many(kind)), None)
    if many is None and len(texts) > 1:
        raise UsageError(f"{parameter.name} takes one value, found {len(texts)}")
    if many is None or (len(texts) == 1 and texts[0].startswith("[")):
        return _one(parameter.name, annotation, texts[0])
    element = (get_args(many) or (str,))[0]
    values: list[Any] = []
    for text in texts:
        if text.startswith("["):
            values += _one(parameter.name, many, text)
        else:
            values += [_one(parameter.name, element, item) for item in _split_list(parameter.name, text)]
    kind = get_origin(many) or many
    return kind(values) if kind in {list, set, frozenset} else tuple(values)


def _split_list(name: str, text: str) -> list[str]:
    """Split a text at its commas. Those in the options and the comment of a public key belong to that key."""
    items: list[str] = []
    for line in text.splitlines() if _PUBLIC_KEY.search(text) else [text]:
        keys = len(_PUBLIC_KEY.findall(line))
        parts = [line] if keys == 1 else line.split(",")
        if keys and not all(_PUBLIC_KEY.search(part) for part in parts if part.strip()):
            raise UsageError(f"{name}: a comma can separate these keys, or belong to one. Write {name}=KEY for each key.")
        items += [part.strip() for part in parts if part.strip()]
    return items


def _one(name: str, annotation: Any, text: str) -> Any:
    if any(map(is_invisible, text[:1] + text[-1:])):
        raise UsageError(f"{name}: the value begins or ends with an invisible character. Type it again.")
    kinds = kinds_of(annotation)
    if not text and type(None) in get_args(without_alias(annotation)):
        return None
    if Secret in kinds and (kinds == [Secret] or text.partition(":")[0] in {"env", "file", "cmd"}):
        return _secret(name, text)
    if kinds == [str] or (not text and str in kinds):
        return text
    if kinds == [Cluster]:
        return _cluster(name, text)
    for types, parse in _PARSERS:
        if len(kinds) == len(types) and all(kind in types for kind in kinds):
            return _parse_with(parse, name, text)
    return _parse_other(name, annotation, text)


def _parse_other(name: str, annotation: Any, text: str) -> Any:
    plain = [kind for kind in alternatives(annotation) if kind is not Secret]
    try:
        union: Any = Union[tuple(plain)]  # noqa: UP007  made of a list
        adapter: TypeAdapter[Any] = TypeAdapter(union)
        return adapter.validate_json(text) if text.startswith(("{", "[")) else adapter.validate_strings(text)
    except ValidationError as error:
        first = error.errors()[0]
        if first["type"] not in _ONLY_PYTHON:
            is_json = text.startswith(("{", "["))  # any of its values may be a password
            shown = name if is_json else redact_line(f"{name}={text}")
            raise UsageError(f"{shown}: {first['msg'].lower()}. Expected: {type_name(annotation)}") from None
    except PydanticSchemaGenerationError, PydanticUserError:
        pass  # a type that pydantic does not support
    raise UsageError(f"{name}: only Python code can pass a {type_name(annotation)}")


def _cluster(name: str, text: str) -> Cluster:
    search_current_folder()
    found = import_object(text) if ":" in text else None
    if not isinstance(found, Cluster):
        raise UsageError(f"{name}={text}: expected MODULE:NAME of a variable that is a Cluster, such as mymodule:etcd")
    return found


def _parse_with(parse: Callable[[str], Any], name: str, text: str) -> Any:
    try:
        return parse(text.strip())
    except ValueError as error:
        word = f"{name}={text}"
        if redact_line(word) != word:
            raise UsageError(f"{name}: the value is not valid. It is not shown, because it may be a secret.") from None
        raise UsageError(f"{word}: {error}") from None


def _secret(name: str, text: str) -> Secret:
    if text.partition(":")[0] not in {"env", "file", "cmd"}:
        raise UsageError(
            f"{name} is a secret. Other users can read command lines, so pass a reference: {name}=env:NAME or {name}=file:PATH"
        )
    try:
        return Secret(text)
    except SecretError as error:
        raise UsageError(f"{name}: {error}") from None


def _is_many(annotation: Any) -> bool:
    return annotation in _MANY or get_origin(annotation) in _MANY


def _all(name: str, known: Iterable[str]) -> str:
    return f"Parameters of {name}: {', '.join(known)}" if known else f"{name} has no parameters"
