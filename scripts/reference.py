"""Write the reference pages from docstrings, settings classes and test cases: python scripts/reference.py [FOLDER].

scripts/docs runs this first. tests/unit/test_docs_site.py fails if a page is not up to date.
"""

from __future__ import annotations

import ast
import dataclasses
import inspect
import re
import sys
import typing
from annotationlib import Format
from collections.abc import Mapping
from enum import Enum
from functools import cached_property
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, Union, get_args, get_origin

from docstring_parser import DocstringStyle, parse
from ruamel.yaml import YAML

import nornir_stack
from nornir_stack import Secret, settings, testing
from nornir_stack.cli.find_tasks import entries, summary
from nornir_stack.cli.list_command import GROUPS
from nornir_stack.cli.parameters import parameters
from nornir_stack.cli.run.help_text import python_lines
from nornir_stack.inventory.common_keys import CommonData, DefaultsData, GroupData, HostData
from nornir_stack.inventory.connection_options import EXTRAS
from nornir_stack.inventory.hosts_and_groups import ConnectionEntry
from nornir_stack.inventory.hosts_and_groups import Entry as InventoryEntry
from nornir_stack.inventory.network_settings import Network
from nornir_stack.inventory.roles import EVERYONE, known_roles
from nornir_stack.signatures import without_alias
from nornir_stack.tasks.system import supported_systems as support
from nornir_stack.text import join_words

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Iterator

    from nornir_stack.cli.find_tasks import Entry

ROOT = Path(__file__).parent.parent
PAGES = ROOT / "docs/reference"
CASES = ROOT / "tests/cases/galera/edge_cases.yaml"
_NOTE = "<!-- Written by scripts/reference.py. Change the docstrings, and run scripts/docs. -->\n"
_CODE_COLUMNS = 88  # fit between the two menus of the site
# The order of the page. The keys are modules of nornir_stack.
_TOPICS = {
    "": "Open an inventory",
    "inventory": "Read an inventory with its errors",
    "node": "Work on a host",
    "commands": "Commands",
    "chains": "Chains",
    "chains.cluster": "Clusters",
    "arguments": "Arguments of tasks",
    "node.dry_run_steps": "Tasks as steps of a dry run",
    "present_state": "The host as it is, also in a dry run",
    "changes.unwatched_connections": "Tasks of other plugins",
    "selection": "Choose hosts",
    "execution": "Read hosts",
    "results": "Results and reports",
    "reports": "Show a run",
    "notifications": "Report problems once",
    "rollback": "Network changes with a rollback",
    "settings": "Settings",
    "secret": "Secrets",
    "connections": "Other connections",
    "paths": "Files on this machine",
    "lab": "Hosts for tests",
    "text": "Texts for people",
    "errors": "Errors",
}
_SAME_TOPIC = {
    "lock_held_error": "errors",
    "http_probe": "connections",
    "execution.chain_parts": "chains",
    "reports.report": "results",
    "reports.survey": "results",
}
_TYPES: dict[Any, str] = {
    Any: "any value",
    str: "text",
    int: "number",
    float: "number",
    bool: "`true` or `false`",
    Secret: "secret",
    settings.Size: "size",
    settings.Address: "IP address",
    IPv4Network: "network",
    IPv6Network: "network",
    settings.PositiveInt: "number from 1",
    settings.NonNegativeInt: "number from 0",
    settings.Port: "port",
    settings.Mebibytes: "number from 1, or a size",
    settings.Gibibytes: "number from 1, or a size",
    settings.GibibytesOrZero: "number from 0, or a size",
    settings.Seconds: "seconds, or a duration",
    settings.WholeSeconds: "seconds, or a duration",
    settings.AbsolutePath: "path",
    settings.PathPattern: "path, also with wildcards",
    settings.Device: "network interface",
}


def main(folder: Path) -> None:
    """Write all pages."""
    pages = {
        "chains": chains(),
        "tasks": tasks(),
        "inventory-keys": inventory_keys(),
        "api": api(),
        "galera-cases": galera_cases(),
        "supported-systems": supported_systems(),
    }
    for name, lines in pages.items():
        (folder / f"{name}.md").write_text("\n".join(lines).rstrip() + "\n", "utf-8")


# Chains and tasks


def chains() -> Iterator[str]:
    """Describe all chains."""
    yield from ("# Chains", "", _NOTE)
    yield "A chain works on several hosts in a safe order. `nornir-stack explain CHAIN` shows its steps for your inventory.\n"
    yield from _commands("chain")


def tasks() -> Iterator[str]:
    """Describe all tasks."""
    yield from ("# Tasks", "", _NOTE)
    yield "A task works on one host. `nornir-stack run TASK --limit HOSTS` runs it on several hosts at the same time.\n"
    yield from _commands("task")


def _commands(kind: str) -> Iterator[str]:
    found = [entry for entry in entries() if entry.domain and entry.kind == kind]
    for group, about in GROUPS.items():
        members = [entry for entry in found if entry.domain == group]
        if members:
            yield f"## {group}: {about}\n"
            yield f"In Python, begin with `{python_lines(members[0])[0]}`.\n"
        for entry in members:
            yield from _command(entry)


def _command(entry: Entry) -> Iterator[str]:
    function = entry.load()
    texts = {one.arg_name: one.description or "" for one in _parsed(function).params}
    yield f"### {entry.name}\n"
    yield from _description(function)
    known = parameters(function)
    for one in known:
        note = "required" if one.required else f"default: `{one.shown_default}`" if one.shown_default else ""
        text = " ".join(texts.get(one.name, "").split())
        yield f"- `{one.name}={one.type}`" + (f" ({note})" if note else "") + (f": {_escaped(text)}" if text else "")
    yield from [""] if known else []
    yield f"In Python: `{python_lines(entry)[1]}`\n"


# Settings


def inventory_keys() -> Iterator[str]:
    """Describe every key of the inventory: those of an entry, of the connections, of the engine, and of each role."""
    yield from ("# Inventory keys", "", _NOTE)
    yield "This page lists every key that the library reads. [The inventory](inventory.md) explains the files.\n"
    yield "## Hosts, groups and defaults\n"
    yield "These keys are at the top of an entry. `defaults.yaml` has all of them except `groups`.\n"
    yield from _table(InventoryEntry)
    yield "## connection_options\n"
    yield from _settings(ConnectionEntry)
    for plugin, extras in EXTRAS.items():
        yield f"### connection_options.{plugin}.extras\n"
        yield from _settings(extras)
    yield from _common_keys()
    yield from _roles()
    yield from _role_settings()


def _common_keys() -> Iterator[str]:
    yield "## data\n"
    yield "All further keys of this page are below `data`. These apply to hosts, groups and defaults, whatever their role:\n"
    yield from _table(CommonData)
    common = {one.name for one in dataclasses.fields(CommonData)}
    for title, cls in (("Only for a host", HostData), ("Only for a group", GroupData), ("Only in the defaults", DefaultsData)):
        yield f"## {title}\n"
        yield from _table(cls, without=common)
        yield from _parts(cls, "")


def _roles() -> Iterator[str]:
    yield from ("## Roles", "", "| role | settings |", "| --- | --- |")
    for role, classes in sorted(known_roles()[0].items()):
        name = "all hosts" if role == EVERYONE else f"`{role}`"
        links = [f"[`{cls.key}`](#{cls.key})" for cls in classes]
        yield f"| {name} | {', '.join(links)} |"
    yield ""


def _role_settings() -> Iterator[str]:
    roles: dict[type[Any], list[str]] = {}
    for role, classes in known_roles()[0].items():
        for cls in classes:
            if cls.__module__.startswith("nornir_stack."):
                roles.setdefault(cls, []).append(role)
    for cls, names in sorted(roles.items(), key=lambda item: item[0].key):
        which = "all hosts" if EVERYONE in names else f"hosts with the role {' or '.join(f'`{name}`' for name in names)}"
        yield f"## {cls.key}\n"
        yield f"For {which}.\n"
        yield from _settings(cls)
        yield from _parts(cls, f"{cls.key}.")


def _parts(cls: type[Any], prefix: str) -> Iterator[str]:
    """Give each dataclass in the fields of a class a section, and likewise those in their fields."""
    for name, hint in _hints(cls).items():
        for part in _classes(hint):
            yield f"### {prefix}{name}\n"
            yield from _settings(part)
            yield from _parts(part, f"{prefix}{name}.")


def _hints(cls: type[Any]) -> dict[str, Any]:
    hints = typing.get_type_hints(cls, include_extras=True)
    if cls is DefaultsData:  # it leaves the check of this key to networks.py
        hints["networks"] = dict[str, Network]
    return {one.name: hints[one.name] for one in dataclasses.fields(cls)}


def _settings(cls: type[Any]) -> Iterator[str]:
    yield from _description(cls)
    yield from _table(cls)


def _table(cls: type[Any], without: Container[str] = ()) -> Iterator[str]:
    hints = _hints(cls)
    texts = {one.arg_name: one.description or "" for one in _parsed(cls).params}
    for each in reversed(cls.__mro__[:-1]):  # also inherited fields
        texts |= _comments(each)
    yield from ("| key | value | default | meaning |", "| --- | --- | --- | --- |")
    for one in dataclasses.fields(cls):
        if one.name not in without:
            text = _escaped(" ".join(texts.get(one.name, "").split())).replace("None: ", "not set: ")
            yield f"| `{one.name}` | {_type(hints[one.name])} | {_default(one)} | {text} |"
    yield ""


def _classes(hint: Any) -> Iterator[type[Any]]:
    if isinstance(hint, type) and dataclasses.is_dataclass(hint) and hint is not Secret:
        yield hint
    for arg in get_args(hint):
        yield from _classes(arg)


def _type(hint: Any) -> str:  # noqa: PLR0911  one for each kind
    hint = without_alias(hint)
    origin, args = get_origin(hint), get_args(hint)
    known = next((text for kind, text in _TYPES.items() if kind == hint), "")
    if known:
        return known
    if dataclasses.is_dataclass(hint):
        return "settings, see below"
    if origin is Annotated:
        return _type(args[0])
    if origin is Literal:
        return ", ".join(f"`{str(arg).lower() if isinstance(arg, bool) else arg}`" for arg in args)
    if origin is Union:
        return " or ".join(dict.fromkeys(_type(arg) for arg in args if arg is not type(None)))
    if origin in {tuple, list}:
        return f"list: {_type(args[0])}"
    if origin is Mapping or origin is dict:
        return f"mapping: {_type(args[0])} to {_type(args[1])}"
    return str(getattr(hint, "__name__", hint))


def _default(one: dataclasses.Field[Any]) -> str:
    value = one.default
    if value is dataclasses.MISSING:
        if one.default_factory is dataclasses.MISSING:
            return "required"
        value = one.default_factory()
    if value is None or value in ((), "", {}) or dataclasses.is_dataclass(value):
        return ""
    if isinstance(value, (tuple, list)):
        return f"`[{', '.join(map(str, value))}]`" if not any(map(dataclasses.is_dataclass, value)) else ""
    if isinstance(value, Mapping):
        return "see the file"
    return f"`{str(value).lower() if isinstance(value, bool) else value}`"


def _comments(cls: type[Any]) -> dict[str, str]:
    """Read the comment above or behind each field."""
    lines = inspect.getsource(sys.modules[cls.__module__]).splitlines()
    tree = ast.parse("\n".join(lines))
    body = next(node.body for node in ast.walk(tree) if isinstance(node, ast.ClassDef) and node.name == cls.__name__)
    found = {}
    for node in body:
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name) and node.end_lineno:
            behind = lines[node.end_lineno - 1][node.end_col_offset or 0 :].strip()
            above: list[str] = []
            at = node.lineno - 2
            while lines[at].strip().startswith("#"):
                above.insert(0, lines[at])
                at -= 1
            text = " ".join(line.strip().lstrip("# ") for line in [*above, behind])
            if text.strip() and "noqa" not in text:
                found[node.target.id] = text.strip()
    return found


# Clusters


def galera_cases() -> Iterator[str]:
    """List the test cases of the plans for a Galera cluster."""
    yield from ("# Galera: what is decided in which state", "", _NOTE)
    yield "Each row is a cluster, as the library sees it, and the steps that `galera.deploy` and `galera.recover` plan for it."
    yield "`tests/cases/galera/edge_cases.yaml` has the cases and explains the words.\n"
    yield from ("| case | members | `galera.deploy` | `galera.recover` | source |", "| --- | --- | --- | --- | --- |")
    for case in YAML(typ="safe", pure=True).load(CASES):
        seen = [f"{host}: {line}" for host, line in case["seen"].items()]
        seen += [f"lost: {', '.join(case['lost'])}"] if "lost" in case else []
        seen += [f"keep: {case['keep']}"] if "keep" in case else []
        cells = (case["case"], "<br>".join(seen), case.get("form", ""), case.get("recover", ""), case["source"])
        yield f"| {' | '.join(cells)} |"


# Systems


def supported_systems() -> Iterator[str]:
    """List what was tested, and who maintains it."""
    yield from ("# Supported systems", "", _NOTE)
    yield "Look here before you choose a system for your hosts. A run names each system or product that is not tested, once, in the"
    yield "first stage that meets it. It refuses a combination that is known to fail before its first change.\n"
    yield "**The library cannot upgrade OpenStack yet**, so a cloud stays on the release with which it was built.\n"
    for title, rows in (("Systems of hosts", support.SYSTEMS), ("Products", support.PRODUCTS)):
        yield f"## {title}\n"
        yield from ("| name | state | what that means | who provides fixes, and until when |", "| --- | --- | --- | --- |")
        yield from (f"| {row.name} | {row.state.value} | {row.evidence} | {row.fixes} |" for row in rows)
        yield ""
    yield "Real hosts are containers and emulated VMs with the real programs. No test has run on a physical machine."


def support_line() -> str:
    """Return the README's summary of the page "Supported systems"."""
    rows = [row for row in (*support.SYSTEMS, *support.PRODUCTS) if not row.name.startswith("Other")]
    sentences = [
        f"{state.value.capitalize()}: {join_words([row.name for row in rows if row.state is state])}."
        for state in support.State
    ]
    return " ".join(sentences)


# Python


def api() -> Iterator[str]:
    """Describe the public names of the package."""
    yield from ("# Python API", "", _NOTE)
    yield "Import these names from `nornir_stack`. [Chains](chains.md) and [tasks](tasks.md) come from the domains of `nornir_stack.tasks`,"
    yield "and [fixtures for pytest](../write-your-own/test.md) from `nornir_stack.testing`. All other modules are internal, except"
    yield "`settings`, `inventory`, `text` and `remote_files.ini`.\n"
    found: dict[str, list[str]] = {topic: [] for topic in _TOPICS}
    for name in dir(nornir_stack):
        value = getattr(nornir_stack, name)
        module = settings.__name__ if get_origin(value) is Annotated else value.__module__
        found[_topic_of(module.removeprefix("nornir_stack").lstrip("."))].append(name)
    for topic, names in found.items():
        yield f"## {_TOPICS[topic]}\n"
        for name in names:
            yield from _public(name, getattr(nornir_stack, name))
    yield "## Test your tasks\n"
    yield "Import these names from `nornir_stack.testing`. The fixture `ssh_host` gives a test an `SshHost`.\n"
    yield from _public("SshHost", testing.SshHost)
    yield from _public("assert_idempotent", testing.assert_idempotent)


def _topic_of(module: str) -> str:
    """Return the key of `_TOPICS` for a module, which is by default that of its package."""
    module = _SAME_TOPIC.get(module, module)
    return module if module in _TOPICS else module.partition(".")[0]


def _public(name: str, value: Any) -> Iterator[str]:
    yield f"### {name}\n"
    if get_origin(value) is Annotated:
        yield f"A type for the fields of settings. It accepts: {_type(value)}.\n"
        return
    if value is nornir_stack.Duration:
        yield "The type of a parameter in seconds. The command line and `parses_arguments` also take text such as `5m` for it.\n"
        return
    if not callable(value):  # such as `all_hosts`
        yield f"A {type(value).__name__}.\n"
        return
    if not (isinstance(value, type) and issubclass(value, (BaseException, Enum))):
        yield f"```py\n{_wrapped(_signature(name, value))}\n```\n"
    yield from _description(value)
    yield from _parameters(value)
    if isinstance(value, type) and issubclass(value, Enum):
        yield f"Values: {', '.join(f'`{one.name}`' for one in value)}.\n"
    elif isinstance(value, type):
        yield from _members(value)


def _members(value: type[Any]) -> Iterator[str]:
    lines = []
    members: dict[str, Any] = {}
    has_parts = value in (nornir_stack.Node, nornir_stack.Chain, nornir_stack.Report)  # their base classes are internal
    for part in reversed(value.__mro__ if has_parts else [value]):
        members |= vars(part)
    for member, found in members.items():
        function = property(found.func) if isinstance(found, cached_property) else found
        if member.startswith("_") or not (inspect.isfunction(function) or isinstance(function, (property, classmethod))):
            continue
        plain: Any = function.fget if isinstance(function, property) else getattr(function, "__func__", function)
        if inspect.getdoc(plain):
            shown = member if isinstance(function, property) else _signature(member, plain)
            lines.append(f"- `{shown}`: {summary(plain)}")
    yield from [*lines, ""] if lines else []


def _signature(name: str, function: Callable[..., Any]) -> str:
    try:
        text = name + inspect.signature(function, annotation_format=Format.STRING).format(quote_annotation_strings=False)
    except ValueError:
        return name
    text = re.sub(r"<factory>|<function [^>]*>|<[^>]* object[^>]*>", "...", text)
    return re.sub(r"\((self|cls)(, )?", "(", text)


def _wrapped(signature: str) -> str:
    """Give each parameter of a long signature its own line."""
    if len(signature) <= _CODE_COLUMNS:
        return signature
    name, parameters, result = re.split(r"\((.*)\)", signature, maxsplit=1)
    # Types and defaults have commas too, but no colon follows there.
    lines = re.split(r", (?=\*|/|\w+[:=])", parameters)
    return "\n".join([f"{name}(", *(f"    {line}," for line in lines), f"){result}"])


def _parameters(function: Any) -> Iterator[str]:
    about = _parsed(function)
    for one in about.params:
        yield f"- `{one.arg_name}`: {_escaped(' '.join((one.description or '').split()))}"
    for error in about.raises:
        yield f"- raises `{error.type_name}`: {_escaped(' '.join((error.description or '').split()))}"
    yield from [""] if about.params or about.raises else []


# Texts


def _parsed(function: Any) -> Any:
    return parse(inspect.getdoc(function) or "", style=DocstringStyle.GOOGLE)


def _description(function: Any) -> Iterable[str]:
    """Return the docstring up to its first section, such as `Args:`."""
    text = re.split(r"^(?:Args|Attributes|Returns|Raises|Yields):$", inspect.getdoc(function) or "", flags=re.MULTILINE)[
        0
    ].strip()
    return [f"{text}\n"] if text else []


def _escaped(text: str) -> str:
    return text.replace("|", "\\|").replace("<", "&lt;")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else PAGES)
