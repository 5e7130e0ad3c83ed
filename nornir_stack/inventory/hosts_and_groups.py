"""Read the entries of hosts.yaml, groups.yaml and defaults.yaml, and build Nornir's inventory."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Annotated, Any

from nornir.core.inventory import ConnectionOptions, Group, Groups, Hosts, Inventory, ParentGroups
from pydantic import AfterValidator, BeforeValidator

from nornir_stack import validation as schema
from nornir_stack.connections.jump_hosts import RoutedDefaults
from nornir_stack.connections.passwords import StackHost, plain_passwords
from nornir_stack.inventory.connection_options import convert_extras, option_problems
from nornir_stack.inventory.maximum_sizes import MAX_DEPTH, MAX_INHERITED_GROUPS, find_overgrown_group
from nornir_stack.inventory.yaml_pitfalls import similar_files
from nornir_stack.inventory.yaml_source import Problem, Source, read_source
from nornir_stack.secret import Secret, is_reference
from nornir_stack.selection.selectors import DeclaredGroups
from nornir_stack.settings import Port, Text, join_path
from nornir_stack.text import did_you_mean, near_miss
from nornir_stack.value_parsers import parse_host, parse_port

# The keys under `data:` that the library reads.
DataKeys = Collection[str]
FILE_NAMES = ("hosts.yaml", "groups.yaml", "defaults.yaml")


def _check_password(value: Any) -> Any:
    if isinstance(value, Secret) or (isinstance(value, str) and not is_reference(value)):
        return value
    raise ValueError(schema.describe_secret(value))  # pydantic's own error would show the value


def _check_username(value: str) -> str:
    if value != value.strip():
        raise ValueError(f"{value!r} begins or ends with a space")
    if " #" in value:  # an ini file of Ansible keeps it as a part of the value
        raise ValueError(f"{value!r} ends with a comment. Remove it")
    return value


def _number_as_text(value: Any) -> Any:
    return str(value) if type(value) is int else value


def _text_as_number(value: Any) -> Any:
    return parse_port(value) if isinstance(value, str) else value


# Nornir takes `port: "22"` and `username: 1001` too.
Username = Annotated[Text, AfterValidator(_check_username), BeforeValidator(_number_as_text)]
LoginPort = Annotated[Port, BeforeValidator(_text_as_number)]
Hostname = Annotated[Text, AfterValidator(parse_host)]
Password = Annotated[Secret | str, BeforeValidator(_check_password)]  # text stays text, as scripts for Nornir expect it


@dataclass(frozen=True, kw_only=True)
class Login:
    """Login data of a host."""

    hostname: Hostname | None = None  # the address or DNS name at which this machine reaches the host
    port: LoginPort | None = None  # of SSH, by default 22
    username: Username | None = None  # root, or a user with sudo
    password: Password | None = None  # for a login without a key
    platform: Text | None = None  # the device type, for netmiko


@dataclass(frozen=True, kw_only=True)
class ConnectionEntry(Login):
    """Login data for one connection plugin. Missing values are those of the host."""

    extras: dict[str, Any] | None = None  # the options of the plugin


@dataclass(frozen=True, kw_only=True)
class DefaultsEntry(Login):
    """The content of defaults.yaml."""

    data: dict[str, Any] = field(default_factory=dict)  # the settings, and your own keys
    connection_options: dict[str, ConnectionEntry] = field(default_factory=dict)  # by the name of the plugin


@dataclass(frozen=True, kw_only=True)
class Entry(DefaultsEntry):
    """A host or a group."""

    groups: tuple[str, ...] = ()  # its roles and other groups


@dataclass(frozen=True)
class Sources:
    """The three files of an inventory."""

    hosts: Source
    groups: Source
    defaults: Source


def read_sources(files: Sequence[Path], own_keys: DataKeys) -> Sources:
    """Read the files of hosts, groups and defaults. Keys in `data` that are not among `own_keys` belong to the user."""

    def is_foreign(path: schema.DataPath) -> bool:
        return path[:1] == ("data",) and len(path) > 1 and path[1] not in own_keys

    def is_foreign_in_entry(path: schema.DataPath) -> bool:
        return is_foreign(path[1:])

    host_file, group_file, defaults_file = files
    hosts = read_source(host_file, is_foreign_in_entry)
    if not host_file.exists():
        hosts = Source(str(host_file.parent), problems=hosts.problems)
        hosts.add_problem((), f"the folder has no {host_file.name}")
    sources = Sources(hosts, read_source(group_file, is_foreign_in_entry), read_source(defaults_file, is_foreign))
    for file, source in zip(files, (sources.hosts, sources.groups, sources.defaults), strict=True):
        reported = {problem.file for problem in source.problems}
        for other in similar_files(file):
            if other not in files and str(other) not in reported:
                text = f"this file is not read. Move its content to {file.name}, or give it a clearly different name."
                source.near_misses.append(Problem(str(other), 0, text))
    return sources


def read_entries(source: Source, data_keys: DataKeys) -> dict[str, Entry]:
    """Read the entries of hosts.yaml or groups.yaml by name. Report invalid parts and leave them out."""
    return {name: read_entry(source, (name,), Entry, raw, data_keys) for name, raw in source.data.items()}


def read_entry[E: "DefaultsEntry"](source: Source, path: schema.DataPath, cls: type[E], raw: Any, data_keys: DataKeys) -> E:
    """Read one entry. `path` is its place in the file."""
    if raw is not None and not isinstance(raw, Mapping):
        source.add_problem(path, "expected a mapping", _name(path))
        raw = None
    parts = {key: value for key, value in (raw or {}).items() if value is not None}
    for key in _ignored_keys(parts, cls, data_keys):
        del parts[key]
        source.add_problem((*path, key), f"{key}: Nornir ignores this key. Put it under 'data:'.", _name(path), warning=True)
    _warn_about_passwords(source, path, parts)
    entry, found = schema.validate(cls, parts)
    while entry is None:
        for problem in found:
            text = _hint(problem, data_keys, _name(path))
            source.add_problem((*path, *problem.path), text, _name(path))
        wrong = {problem.path[0] for problem in found if problem.path}
        parts = {key: value for key, value in parts.items() if key not in wrong}
        entry, found = schema.validate(cls, parts)
    for problem in option_problems(entry.connection_options):
        reported = problem.below("connection_options")
        source.add_problem((*path, *reported.path), _hint(reported, data_keys, _name(path)), _name(path))
    return entry


def _ignored_keys(parts: Mapping[str, Any], cls: type, data_keys: DataKeys) -> list[str]:
    """List the keys of an entry that mean nothing to Nornir or to us, and are not misspelled keys either."""
    unknown = parts.keys() - {one.name for one in fields(cls)}
    if not unknown:
        return []
    meaningful = [*(one.name for one in fields(Entry)), *data_keys]
    return [key for key in parts if key in unknown and not near_miss(key, meaningful)]


def _warn_about_passwords(source: Source, path: schema.DataPath, parts: Mapping[str, Any]) -> None:
    for inner, password in plain_passwords(parts):
        if (*path, *inner) not in source.lines or is_reference(password):  # from a plugin without `!secret`, or an error
            continue
        text = f"{join_path(*inner)}: {schema.PLAIN_SECRET}"
        source.add_problem((*path, *inner), text, _name(path), warning=True)


def _name(path: schema.DataPath) -> str:
    return str(path[0]) if path else ""


def _hint(problem: schema.ValidationProblem, data_keys: DataKeys, entry: str) -> str:
    where = ".".join(str(step) for step in problem.path)
    if problem.text.startswith("unknown") and len(problem.path) == 1 and where in data_keys:
        if entry == "data":
            return "this is read as the name of a host or group. Indent the block below one, or move it to defaults.yaml"
        return f"'{where}' belongs under 'data:'"
    return f"{where}: {problem.text}"


def build(sources: Sources, hosts: Mapping[str, Entry], groups: Mapping[str, Entry], defaults: DefaultsEntry) -> Inventory:
    """Build Nornir's inventory. Report unknown groups and cycles of groups, and leave them out."""
    made_defaults = RoutedDefaults(**_attributes(defaults))
    hosts_file = Path(sources.hosts.file)
    made_defaults.folder = hosts_file.absolute().parent if hosts_file.is_file() else None
    made_groups = DeclaredGroups({n: Group(name=n, defaults=made_defaults, **_attributes(e)) for n, e in groups.items()})
    made_hosts = Hosts({name: StackHost(name=name, defaults=made_defaults, **_attributes(e)) for name, e in hosts.items()})
    for name, entry in groups.items():
        made_groups[name].groups = _parents(sources.groups, name, entry, made_groups, child=name)
    if overgrown := find_overgrown_group(made_groups):
        text = f"groups can be nested {MAX_DEPTH} levels deep, and inherit in {MAX_INHERITED_GROUPS} ways. Use fewer levels."
        sources.groups.add_problem((overgrown,), text, overgrown)
        for group in made_groups.values():
            group.groups = ParentGroups()
    for name, entry in hosts.items():
        made_hosts[name].groups = _parents(sources.hosts, name, entry, made_groups)
    made_groups.declared = dict(made_hosts)
    return Inventory(hosts=made_hosts, groups=made_groups, defaults=made_defaults)


def _parents(source: Source, name: str, entry: Entry, groups: Groups, *, child: str | None = None) -> ParentGroups:
    parents = ParentGroups()
    for index, parent in enumerate(entry.groups):
        path = (name, "groups", index)
        if parent not in groups:
            remedy = did_you_mean(parent, groups) or f". Add '{parent}: {{}}' to groups.yaml."
            source.add_problem(path, f"unknown group {parent!r}{remedy}", name)
        elif child is not None and _within(groups[parent], child):
            source.add_problem(path, f"cycle of groups: {parent!r} contains this group", name)
        else:
            parents.add(groups[parent])
    return parents


def _within(group: Group, name: str) -> bool:
    """Tell whether a group is the one with this name, or inherits from it."""
    visited, level = set[str](), {group}
    while level and name not in visited:
        visited |= {child.name for child in level}
        level = {parent for child in level for parent in child.groups if parent.name not in visited}
    return name in visited


def _attributes(entry: DefaultsEntry) -> dict[str, Any]:
    options = {
        name: ConnectionOptions(**_login(option), extras=convert_extras(name, option.extras))
        for name, option in entry.connection_options.items()
    }
    return {**_login(entry), "data": entry.data, "connection_options": options}


def _login(entry: Login) -> dict[str, Any]:
    return {one.name: getattr(entry, one.name) for one in fields(Login)}
