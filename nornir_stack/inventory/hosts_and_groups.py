"""Read the entries of hosts.yaml, groups.yaml and defaults.yaml, and build Nornir's inventory."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields
from ipaddress import ip_address
from typing import Annotated, Any, TypeVar

from nornir.core.inventory import ConnectionOptions, Group, Groups, Host, Hosts, Inventory, ParentGroups
from pydantic import AfterValidator

from nornir_stack import validation as schema
from nornir_stack.connections.routes import RoutedDefaults
from nornir_stack.inventory.connection_options import option_problems
from nornir_stack.inventory.yaml_source import Source
from nornir_stack.secret import Secret
from nornir_stack.selection import DeclaredGroups
from nornir_stack.settings import Port, Text
from nornir_stack.text import did_you_mean

E = TypeVar("E", bound="DefaultsEntry")


def _unmistakable(value: str) -> str:
    # The resolver reads 10.0.0.010 as octal (10.0.0.8), and 10.1 as 10.0.0.1. Both are other hosts.
    if not value.strip("0123456789."):
        ip_address(value)
    if any(map(str.isspace, value)):  # also a no-break space from a web page
        raise ValueError(f"{value!r} has a space")
    return value


Hostname = Annotated[Text, AfterValidator(_unmistakable)]


@dataclass(frozen=True, kw_only=True)
class Login:
    """Login data of a host."""

    hostname: Hostname | None = None
    port: Port | None = None
    username: Text | None = None
    password: Secret | None = None
    platform: Text | None = None


@dataclass(frozen=True, kw_only=True)
class ConnectionEntry(Login):
    """Login data for one connection plugin. Missing values are those of the host."""

    extras: dict[str, Any] | None = None


@dataclass(frozen=True, kw_only=True)
class DefaultsEntry(Login):
    """The content of defaults.yaml."""

    data: dict[str, Any] = field(default_factory=dict)
    connection_options: dict[str, ConnectionEntry] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Entry(DefaultsEntry):
    """A host or a group."""

    groups: tuple[str, ...] = ()


@dataclass(frozen=True)
class Sources:
    """The three files of an inventory."""

    hosts: Source
    groups: Source
    defaults: Source


def read_entries(source: Source, data_keys: Iterable[str]) -> dict[str, Entry]:
    """Read the entries of hosts.yaml or groups.yaml by name. Report invalid parts and leave them out."""
    return {name: read_entry(source, (name,), Entry, raw, data_keys) for name, raw in source.data.items()}


def read_entry(source: Source, path: schema.DataPath, cls: type[E], raw: Any, data_keys: Iterable[str]) -> E:
    """Read one entry. `path` is its place in the file."""
    if raw is not None and not isinstance(raw, Mapping):
        source.add_problem(path, "expected a mapping", _name(path))
        raw = None
    parts = {key: value for key, value in (raw or {}).items() if value is not None}
    entry, found = schema.validate(cls, parts)
    while entry is None:
        for problem in found:
            text = _hint(problem, data_keys)
            source.add_problem((*path, *problem.path), text, _name(path))
        wrong = {problem.path[0] for problem in found if problem.path}
        parts = {key: value for key, value in parts.items() if key not in wrong}
        entry, found = schema.validate(cls, parts)
    for problem in option_problems(entry.connection_options):
        reported = problem.below("connection_options")
        source.add_problem((*path, *reported.path), _hint(reported, data_keys), _name(path))
    return entry


def _name(path: schema.DataPath) -> str:
    return str(path[0]) if path else ""


def _hint(problem: schema.ValidationProblem, data_keys: Iterable[str]) -> str:
    where = ".".join(str(step) for step in problem.path)
    if problem.text.startswith("unknown") and len(problem.path) == 1 and where in data_keys:
        return f"'{where}' belongs under 'data:'"
    return f"{where}: {problem.text}"


def build(sources: Sources, hosts: Mapping[str, Entry], groups: Mapping[str, Entry], defaults: DefaultsEntry) -> Inventory:
    """Build Nornir's inventory. Report unknown groups and cycles of groups, and leave them out."""
    made_defaults = RoutedDefaults(**_attributes(defaults))
    made_groups = DeclaredGroups({n: Group(name=n, defaults=made_defaults, **_attributes(e)) for n, e in groups.items()})
    made_hosts = Hosts({name: Host(name=name, defaults=made_defaults, **_attributes(e)) for name, e in hosts.items()})
    for name, entry in groups.items():
        made_groups[name].groups = _parents(sources.groups, name, entry, made_groups, child=name)
    for name, entry in hosts.items():
        made_hosts[name].groups = _parents(sources.hosts, name, entry, made_groups)
    made_groups.declared = dict(made_hosts)
    return Inventory(hosts=made_hosts, groups=made_groups, defaults=made_defaults)


def _parents(source: Source, name: str, entry: Entry, groups: Groups, *, child: str | None = None) -> ParentGroups:
    parents = ParentGroups()
    for index, parent in enumerate(entry.groups):
        path = (name, "groups", index)
        if parent not in groups:
            source.add_problem(path, f"unknown group {parent!r}{did_you_mean(parent, groups)}", name)
        elif child is not None and _within(groups[parent], child):
            source.add_problem(path, f"cycle of groups: {parent!r} contains this group", name)
        else:
            parents.add(groups[parent])
    return parents


def _within(group: Group, name: str) -> bool:
    return group.name == name or any(_within(parent, name) for parent in group.groups)


def _attributes(entry: DefaultsEntry) -> dict[str, Any]:
    options = {
        name: ConnectionOptions(**_login(option), extras=option.extras) for name, option in entry.connection_options.items()
    }
    return {**_login(entry), "data": entry.data, "connection_options": options}


def _login(entry: Login) -> dict[str, Any]:
    return {one.name: getattr(entry, one.name) for one in fields(Login)}
