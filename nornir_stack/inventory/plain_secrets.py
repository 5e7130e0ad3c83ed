"""Find secrets in plain text anywhere in an inventory, also where no setting expects a secret."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.yaml_source import Problem, Source
from nornir_stack.redaction.masking import PRIVATE_KEY_MARKER
from nornir_stack.redaction.own_keys import URL_WITH_PASSWORD, is_plain_password
from nornir_stack.validation import PLAIN_SECRET, DataPath

_CLOUDS_SECRET = re.compile(r"^[^#]*\b(password|application_credential_secret|token): +[^\s#]")
_REMEDY = "Write the whole value as a `!secret`. If this key does not take one, keep the file out of git."


def check_plain_secrets(problems: ProblemList) -> None:
    """Warn about each secret in plain text that the other checks have not reported. So call this after them."""
    sources = problems.sources
    earlier = [*problems.problems, *problems.warnings]
    for source in (sources.hosts, sources.groups, sources.defaults):
        earlier += [*source.problems, *source.warnings]
    reported = {_place_of(problem) for problem in earlier}
    found = ProblemList(sources, problems.inventory)
    for source in (sources.hosts, sources.groups):
        for name, entry in source.data.items():
            _check_entry(found, source, (name,), entry)
    _check_entry(found, sources.defaults, (), sources.defaults.data)
    problems.warnings += [warning for warning in found.warnings if _place_of(warning) not in reported]
    problems.warnings += _check_clouds_file(Path(sources.hosts.file).parent / "clouds.yaml")


def _check_clouds_file(file: Path) -> list[Problem]:
    """Warn about the secrets in the file of openstacksdk, which does not know `!secret`."""
    try:
        lines = file.read_text("utf-8", "replace").splitlines()
    except OSError:
        return []
    text = "a secret in plain text. Write it as `password: !secret file:PATH` in the extras of the connection openstack."
    return [Problem(str(file), number, text) for number, line in enumerate(lines, 1) if _CLOUDS_SECRET.search(line)]


def _place_of(problem: Problem) -> tuple[str, int, str]:
    return problem.file, problem.line, problem.key


def _check_entry(problems: ProblemList, source: Source, top: tuple[str, ...], entry: Any) -> None:
    if not isinstance(entry, Mapping):
        return
    unchecked = {key: value for key, value in entry.items() if key != "password"}  # the login has its own check
    for path, text in _find_secrets(unchecked, top):
        if path in source.lines:  # other inventory plugins have no lines, and no `!secret` either
            problems.add_at(source, path, text, "".join(top), warning=True)


def _find_secrets(value: Any, path: DataPath) -> Iterator[tuple[DataPath, str]]:
    """Yield the path of each text that looks like a secret, with a message that does not repeat it."""
    if isinstance(value, Mapping):
        for key, inner in value.items():
            yield from _find_secrets(inner, (*path, key))
    elif isinstance(value, list):
        for number, inner in enumerate(value):
            yield from _find_secrets(inner, (*path, number))
    elif not isinstance(value, str):
        return
    elif PRIVATE_KEY_MARKER.search(value):
        yield path, f"a private key in plain text. {_REMEDY}"
    elif URL_WITH_PASSWORD.search(value):
        yield path, f"a URL with a password in plain text. {_REMEDY}"
    elif is_plain_password(path[-1], value):
        yield path, PLAIN_SECRET
