"""Warn about groups and settings that have no effect, because no host has their role."""

import re

from nornir.core.inventory import Group

from nornir_stack import validation as schema
from nornir_stack.inventory.common_keys import OWN_KEYS
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.roles import EVERYONE, Roles
from nornir_stack.inventory.yaml_source import Source
from nornir_stack.settings import Settings
from nornir_stack.text import near_miss

_LONGEST_COMMON_WORD = len("router")  # groups such as `routers`, `vms` and `clouds` are rarely meant as roles


def check_unused_roles(problems: ProblemList, roles: Roles) -> None:
    """Check the names and data of groups, and the defaults. The check of each host does not see these mistakes."""
    inventory, sources = problems.inventory, problems.sources
    companions = _list_companions(problems)
    for name, group in inventory.groups.items():
        given = companions.get(name, set())
        _check_name(problems, group, roles, given)
        for key, value in group.data.items():
            readers = _find_readers(key, roles, given)
            if readers and given and value is not None:
                text = f"has no effect: no host of the group has the role {' or '.join(map(repr, readers))}"
                problems.add_near_miss(sources.groups, (name, "data", key), text, name)
            elif readers:
                _check_values(problems, sources.groups, (name, "data", key), value, next(iter(readers.values())))
    used = {name for names in companions.values() for name in names}
    for key, value in inventory.defaults.data.items():
        if readers := _find_readers(key, roles, used):
            _check_values(problems, sources.defaults, ("data", key), value, next(iter(readers.values())))


def _list_companions(problems: ProblemList) -> dict[str, set[str]]:
    """Map each group that has hosts to all groups of these hosts."""
    samples = {tuple(host.groups): host for host in problems.inventory.hosts.values()}
    companions: dict[str, set[str]] = {}
    for host in samples.values():
        names = {group.name for group in host.extended_groups()}
        for name in names:
            companions.setdefault(name, set()).update(names)
    return companions


def _check_name(problems: ProblemList, group: Group, roles: Roles, given: set[str]) -> None:
    role = re.sub(r"[-_.]", "", group.name.lower())
    if not given or group.name in roles:
        return
    lacking = [name for name in roles if name != EVERYONE and name not in given]
    if role in lacking:
        text = f"this group gives no role. Did you mean {role!r}?"
        problems.add_near_miss(problems.sources.groups, (group.name,), text, group.name)
    elif hint := near_miss(role, [name for name in lacking if len(name) > _LONGEST_COMMON_WORD]):
        problems.add_at(problems.sources.groups, (group.name,), f"this group gives no role{hint}", group.name, warning=True)


def _find_readers(key: str, roles: Roles, given: set[str]) -> dict[str, type[Settings]]:
    """Map the roles that read a key to their settings. The result is empty if one of the given roles reads it."""
    if key in OWN_KEYS or any(cls.key == key for role in (EVERYONE, *given) for cls in roles.get(role, ())):
        return {}
    return roles.find_readers(key)


def _check_values(problems: ProblemList, source: Source, path: schema.DataPath, value: object, cls: type[Settings]) -> None:
    """Warn about wrong keys and values. Hosts may add what is missing, so the rules for the whole section do not apply."""
    if not isinstance(value, dict):
        return
    name = str(path[0]) if source is problems.sources.groups else ""
    for problem in schema.validate(cls, value, can_remove=lambda _: True)[1]:
        if problem.path and problem.text != schema.MISSING and not problem.is_warning:
            problems.add_at(source, (*path, *problem.path), problem.text, name, warning=True)
