"""Check names of hosts and groups, and the settings of each host."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from typing import Any

from nornir.core.inventory import Group, Host

from nornir_stack import validation as schema
from nornir_stack.connections import login_parameters
from nornir_stack.inventory.common_keys import OWN_KEYS
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.roles import EVERYONE, Roles, classes_of, has_role
from nornir_stack.inventory.yaml_source import Source
from nornir_stack.settings import Settings, validate_settings
from nornir_stack.value_parsers import DNS_NAME

_WITH_PORT = re.compile(r"(?P<host>[\w.-]+|\[.+\]):(?P<port>\d+)")
_HOST = re.compile(DNS_NAME)  # the name becomes the host's hostname
# Other names must still be safe in paths, in configuration files and after --limit.
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*")
_LOGIN_KEYS = ("port", "username", "password", "platform")


def check_names(problems: ProblemList, roles: Roles) -> None:
    """Report names that cannot be typed, resolved or distinguished."""
    hosts, groups = problems.sources.hosts, problems.sources.groups
    for name, host in problems.inventory.hosts.items():
        if not _HOST.fullmatch(name) and has_role(host, roles):
            problems.add_at(hosts, (name,), f"host name {name!r}: letters, digits, hyphens and dots only (RFC 1123)")
        elif not _NAME.fullmatch(name):
            problems.add_at(hosts, (name,), f"host name {name!r}: letters, digits, hyphens, dots and underscores only")
        # Nova needs the name that a compute node has itself. After --limit, that name then means the host.
        is_ambiguous = name in groups.data and not host.has_parent_group("compute")
        if is_ambiguous or name == EVERYONE:
            problems.add_at(hosts, (name,), f"host name {name!r} is also the name of a group")
    for name in groups.data:
        if not _NAME.fullmatch(name):
            problems.add_at(groups, (name,), f"group name {name!r}: letters, digits, hyphens, dots and underscores only")
        if name == EVERYONE:
            problems.add_at(groups, (name,), f"group name {name!r} is reserved: it means all hosts")
    _case(problems, hosts, hosts.data)
    _case(problems, groups, groups.data)


def _case(problems: ProblemList, source: Source, names: Iterable[str]) -> None:
    seen: dict[str, str] = {}
    for name in names:
        first = seen.setdefault(name.casefold(), name)
        if first != name:
            problems.add_at(source, (name,), f"{name!r} and {first!r} (line {source.line((first,))}) differ only in case")


def check_hostnames(problems: ProblemList) -> None:
    """Warn about hosts that need a login and do not have an address. After an error, the address may only be invalid."""
    for name, host in () if problems.problems or problems.sources.hosts.problems else problems.inventory.hosts.items():
        if host.hostname and not _WITH_PORT.fullmatch(host.hostname):  # the other lookups are slow in a large inventory
            continue
        kind = host.get("connection") or "ssh"
        if kind not in {"ssh", "netmiko"} or host.get("skip"):
            continue
        address = login_parameters(host, kind)["hostname"]
        if not address:
            advice = "Set 'hostname' to its address or its name in DNS"
        elif with_port := _WITH_PORT.fullmatch(address):
            advice = f"Write 'hostname: {with_port['host'].strip('[]')}' and 'port: {with_port['port']}'"
        else:
            continue
        problems.add_at(problems.sources.hosts, (name,), f"runs cannot connect to this host. {advice}", name, warning=True)


def check_empty_logins(problems: ProblemList) -> None:
    """Warn about login keys without a value that inherit one. As in Nornir, null removes an inherited value only under `data`."""
    source = problems.sources.hosts
    if source.problems:  # a wrong value is null too
        return
    for name, entry in source.data.items():
        for key in _LOGIN_KEYS if isinstance(entry, dict) else ():
            if key in entry and entry[key] is None and getattr(problems.inventory.hosts[name], key) is not None:
                text = (
                    "without a value, the host inherits that of its groups or of the defaults. Write a value, or remove the key"
                )
                problems.add_at(source, (name, key), text, name, warning=True)


SettingsByHost = dict[type["Settings"], dict[str, "Settings"]]


def check_settings(problems: ProblemList, roles: Roles) -> SettingsByHost:
    """Validate the settings of all hosts. Return the valid ones by class and host."""
    good: defaultdict[type[Settings], dict[str, Settings]] = defaultdict(dict)
    bad: set[type[Settings]] = set()
    for host, cls, value, found in _validate_all(problems.inventory.hosts.values(), roles):
        for problem in found:
            problems.add_for(host, (cls.key, *problem.path), problem.text, warning=problem.is_warning)
        if value is None:
            bad.add(cls)
        else:
            good[cls][host.name] = value
    _unused_settings(problems, roles)
    for cls, mine in good.items():
        _check_together(problems, cls, mine, complete=cls not in bad)
    return dict(good)


def _validate_all(
    hosts: Iterable[Host], roles: Roles
) -> Iterator[tuple[Host, type[Settings], Settings | None, Sequence[schema.ValidationProblem]]]:
    """Validate each class of settings of each host. Hosts of the same groups share the result, unless they have own values."""
    by_groups: dict[tuple[Group, ...], dict[type[Settings], Any]] = {}
    for host in hosts:
        groups, data = tuple(host.groups), host.data
        if groups not in by_groups:
            by_groups[groups] = dict.fromkeys(cls for _, cls in classes_of(host, roles))
        for cls, shared in by_groups[groups].items():
            is_own = cls.key in data or hasattr(cls, "from_host")
            value, found = validate_settings(host, cls) if is_own or shared is None else shared
            if not is_own:
                by_groups[groups][cls] = value, found
            yield host, cls, value, found


def _check_together(problems: ProblemList, cls: type[Settings], mine: dict[str, Settings], *, complete: bool) -> None:
    check = getattr(cls, "check", None)
    for finding in check(mine, problems.inventory) if check is not None else ():
        if finding.warning and not complete:
            continue  # the number of hosts is unknown while some settings are invalid
        host = problems.inventory.hosts[finding.host]
        problems.add_for(host, (cls.key, *finding.field.split(".")), finding.text, warning=finding.warning)


def _unused_settings(problems: ProblemList, roles: Roles) -> None:
    """Warn about settings of a host that none of its roles uses."""

    @cache  # many hosts have the same groups and keys
    def missing_roles(key: str, groups: tuple[Group, ...]) -> list[str]:
        parents = [parent for group in groups for parent in group.extended_groups()]
        names = [EVERYONE, *(group.name for group in (*groups, *parents))]
        if key in OWN_KEYS or any(cls.key == key for name in names for cls in roles.get(name, ())):
            return []
        return list(roles.find_readers(key))

    for host in problems.inventory.hosts.values():
        for key in host.data:
            if wanted := missing_roles(key, tuple(host.groups)):
                text = f"has no effect: the host does not have the role {' or '.join(map(repr, wanted))}"
                problems.add_for(host, (key,), text, warning=True)
