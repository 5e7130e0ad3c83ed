"""Find the commands that the pages show, and the chains and tasks that tests on hosts run."""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from typing import TYPE_CHECKING

from nornir_stack.cli.registry import entries
from tests import CASES_DIR, ROOT

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

TYPED = CASES_DIR / "docs/typed.txt"
_FENCED = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_RUN = re.compile(r"(?:nornir-stack (?:run|check) )?([a-z0-9]+\.\w+)((?: .*)?)")


def command_lines(page: str) -> Iterator[str]:
    """Yield the lines of shell blocks and indented blocks without comments, and chains with parameters in the text."""
    blocks = _FENCED.findall(join_continued_lines(page))
    prose = _FENCED.sub("", page)
    lines = [line for language, block in blocks for line in block.splitlines() if language in {"sh", "cron"}]
    lines += re.findall(r"(?m)^ {4}(.*)", prose)
    lines += re.findall(r"`((?:nornir-stack (?:run|check) [a-z0-9]+\.\w+|[a-z0-9]+\.\w+ \w+=)[^`]*)`", prose)
    yield from filter(None, map(without_comment, lines))


def join_continued_lines(page: str) -> str:
    return re.sub(r" \\\n *", " ", page)


def without_comment(line: str) -> str:
    return re.sub(r"(^| +)#.*", "", line).strip()


def typed_commands() -> list[tuple[str, int]]:
    """Return the commands of typed.txt with their exit codes."""
    lines = [line.partition("  # exit ") for line in TYPED.read_text().splitlines() if without_comment(line)]
    return [(command, int(code or 0)) for command, _, code in lines]


def uses_of(line: str) -> set[str]:
    """Return the chain or task of a command line, and each of its parameters: `galera.recover`, `galera.recover lost=`."""
    found = _RUN.fullmatch(line)
    return _uses(found[1], re.findall(r" '?(\w+)=", found[2])) if found else set()


def _uses(name: str, parameters: Iterable[str]) -> set[str]:
    return {name, *(f"{name} {parameter}=" for parameter in parameters)}


def uses_on_hosts() -> set[str]:
    """Return the chains, tasks and parameters that tests/integration and typed.txt use, in the form of `uses_of`."""
    names = {entry.target.replace(":", "."): entry.name for entry in entries()}
    names |= {f"nornir_stack.tasks.{name}": name for name in names.values()}  # a domain's package exports it under its name
    found = {use for command, _ in typed_commands() for use in uses_of(command)}
    for path in (ROOT / "tests/integration").rglob("*.py"):
        for function, keywords in called_functions(path.read_text()).items():
            if function in names:
                found |= _uses(names[function], keywords)
    return found


def called_functions(source: str) -> dict[str, set[str]]:
    """Return the imported functions that a module calls or passes on, as in `bind(task, size=1)`, with the keywords of the calls.

    A call with `**words` is in a helper. It gets the keywords of all calls in the module.
    """
    nodes = list(ast.walk(ast.parse(source)))
    imports = [node for node in nodes if isinstance(node, ast.ImportFrom)]
    modules = {alias.asname or alias.name: f"{node.module}.{alias.name}" for node in imports for alias in node.names}
    calls = [node for node in nodes if isinstance(node, ast.Call)]
    found: dict[str, set[str]] = defaultdict(set)
    for call in calls:
        callers = [call] if all(keyword.arg for keyword in call.keywords) else calls
        for part in (one for one in (call.func, *call.args) if isinstance(one, (ast.Name, ast.Attribute))):
            first, dot, rest = ast.unparse(part).partition(".")
            if first in modules:
                found[modules[first] + dot + rest] |= {word.arg for one in callers for word in one.keywords if word.arg}
    return found
