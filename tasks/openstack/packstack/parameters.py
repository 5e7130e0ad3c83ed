"""The parameters of packstack's answer file in each release, with their types and defaults.

The files `lists/VERSION.tsv` have the data. The first lines of each file name its source.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Annotated

from pydantic import BeforeValidator, Strict

from nornir_stack import Line, Secret, UsageError
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import parse_port

LISTS = Path(__file__).parent / "lists"
_GENERATED = "?"
_WHOLE = re.compile(r"-?[0-9]+", re.ASCII)
_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?", re.ASCII)


def _refuse_other_types(value: object) -> object:
    if isinstance(value, bool):
        raise ValueError(f"packstack does not read true or false. Write {'y' if value else 'n'}")  # noqa: TRY004  for pydantic
    if isinstance(value, list):
        raise ValueError("packstack does not read a list. Write one text, with commas between the items")  # noqa: TRY004
    return value


_Value = Secret | Line | Annotated[int, Strict()] | Annotated[float, Strict()]
Answer = Annotated[_Value, BeforeValidator(_refuse_other_types)]


@dataclass(frozen=True)
class Parameter:
    """A parameter of packstack.

    Attributes:
        name: Such as `CONFIG_NOVA_INSTALL`.
        kind: text, secret, whole, number, port, or one or some of `options`.
        options: The possible values.
        default: None if packstack generates the value, such as a password.
    """

    name: str
    kind: str
    options: tuple[str, ...] = ()
    default: str | None = None


@cache
def parameters(version: str) -> Mapping[str, Parameter]:
    """Return the parameters of a release, in the order of the answer file.

    Raises:
        UsageError: The release has no list.
    """
    path = LISTS / f"{version}.tsv"
    if not path.is_file():
        known = sorted(each.stem for each in LISTS.glob("*.tsv"))
        raise UsageError(f"Unknown release of packstack: {version!r}. Known: {', '.join(known)}.")
    return {one.name: one for one in _parse_list(path.read_text(encoding="utf-8"))}


def _parse_list(text: str) -> Iterator[Parameter]:
    for line in text.splitlines():
        if not line.startswith("#"):
            name, kind, default = line.split("\t")
            kind, _, options = kind.partition(":")
            yield Parameter(name, kind, tuple(filter(None, options.split(","))), None if default == _GENERATED else default)


def answer_problem(version: str, name: str, value: Answer) -> str:
    """Return what is wrong with an answer, or an empty text. The value of a secret is not checked."""
    known = parameters(version)
    if name not in known:
        return f"packstack {version} does not have this parameter{did_you_mean(name, known)}"
    return _value_problem(known[name], value)


def _value_problem(parameter: Parameter, value: Answer) -> str:
    if isinstance(value, Secret):
        return "" if parameter.kind in {"secret", "text"} else f"cannot be a secret. packstack needs {_describe(parameter)}"
    if parameter.kind == "secret":
        return "is in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`"
    text = format_value(value)
    if not _is_readable(text):
        return f"{text!r} cannot be read by packstack. Use one line without ` ;`, and without spaces at its ends"
    valid = {
        "one": lambda: text in parameter.options,
        "some": lambda: not text or all(word.strip() in parameter.options for word in text.split(",")),
        "whole": lambda: _WHOLE.fullmatch(text) is not None,
        "number": lambda: _NUMBER.fullmatch(text) is not None,
        "port": lambda: _is_port(text),
    }.get(parameter.kind)
    return "" if valid is None or valid() else f"{text!r} is not {_describe(parameter)}"


def _is_port(text: str) -> bool:
    try:
        parse_port(text)
    except ValueError:
        return False
    return True


def _is_readable(text: str) -> bool:
    """Tell whether packstack reads a value as it is written. Python 2 reads the text after ` ;` as a comment."""
    return text == text.strip() and text.isprintable() and " ;" not in text


def _describe(parameter: Parameter) -> str:
    options = ", ".join(parameter.options)
    return {
        "one": f"one of {options}",
        "some": f"a list of {options}, with commas",
        "whole": "a whole number",
        "number": "a number",
        "port": "a port",
    }.get(parameter.kind, parameter.kind)


def format_value(value: Answer) -> str:
    """Return an answer as the file must have it. Reveals a secret.

    Raises:
        UsageError: packstack would read another value than that of the secret. `answer_problem` checks all other values.
    """
    if not isinstance(value, Secret):
        return str(value)
    secret = value.reveal()
    if not _is_readable(secret):
        raise UsageError("packstack cannot read a secret. Use one line without ` ;`, and without spaces at its ends.")
    return secret
