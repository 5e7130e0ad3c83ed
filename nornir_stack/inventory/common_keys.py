"""Define the keys under `data:` that every inventory has, and find misspelled keys. All others belong to the user."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Annotated, Any, Literal

from pydantic import AfterValidator

from nornir_stack import validation as schema
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.roles import EVERYONE, EVERYONES_KEYS, Roles
from nornir_stack.inventory.schedule_settings import ScheduleData, schedule_settings
from nornir_stack.inventory.yaml_source import Source
from nornir_stack.selection.peers import ALWAYS_PEERS
from nornir_stack.settings import NonNegativeInt, Text, matching
from nornir_stack.text import did_you_mean, near_miss
from nornir_stack.value_parsers import parse_switch

InterfaceName = Annotated[
    str,
    matching(
        r"(?!host0$)[a-zA-Z][a-zA-Z0-9_-]{0,14}",
        "an interface name: a letter, then up to 14 letters, digits, '-' or '_', and not host0",
    ),
]
SiteName = Annotated[str, matching(r"[\w.-]+", "the name of a site (letters, digits and _ . -)")]


def _refuse_no(reason: str) -> str:
    try:
        is_no = not parse_switch(reason)  # false for Ansible, but text in YAML 1.2
    except ValueError:
        return reason
    if is_no:
        raise ValueError(f"{reason!r} would be a reason to skip the host. To use the host, remove the key or write null")
    return reason


Reason = Annotated[Text, AfterValidator(_refuse_no)]


@dataclass(frozen=True, kw_only=True)
class CommonData:
    """Keys of hosts, groups and defaults."""

    skip: Reason | None = None  # the reason why no run changes or reads this host
    # `local` is this machine. `openstack` and `netmiko` hosts cannot run commands.
    connection: Literal["ssh", "local", "openstack", "netmiko"] | None = None
    jump_host: Text | None = None  # the host of the inventory through which SSH reaches this one
    site: Any = None  # with `dask:`, the workers of this site run the tasks of the host


@dataclass(frozen=True, kw_only=True)
class _DaskSite:
    """`site` in an inventory with `dask:`. Without it, the key belongs to the user. NetBox, for example, has a mapping there."""

    site: SiteName | None = None


@dataclass(frozen=True, kw_only=True)
class LabHostData:
    """Settings of a host in the lab: image, Debian release, size of an extra disk, extra NICs by segment."""

    image: Text | None = None
    disk_mib: NonNegativeInt | None = None
    suite: Text | None = None
    nics: dict[InterfaceName, Text] | None = None


@dataclass(frozen=True, kw_only=True)
class HostData(CommonData):
    """Keys of hosts."""

    lab: LabHostData | None = None


@dataclass(frozen=True, kw_only=True)
class GroupData(CommonData):
    """Keys of groups."""

    take_turns: bool | None = None  # false: the hosts of the group may be interrupted together


@dataclass(frozen=True, kw_only=True)
class LabData:
    """Settings of the lab: its name on this machine, the network of its hosts, and further packages that they can install."""

    name: Annotated[
        str, matching(r"[a-z][a-z0-9]{0,7}", "a lab name: a lowercase letter, then up to 7 lowercase letters or digits")
    ]
    network: Text
    packages: tuple[Text, ...] = ()


@dataclass(frozen=True, kw_only=True)
class DaskData:
    """The Dask cluster whose workers run the tasks of hosts with a `site`.

    Attributes:
        scheduler: `HOST:PORT` of the scheduler. The connection always uses TLS.
        ca: The file with the certificate of the CA.
        certificate: The file with the certificate of this machine.
        key: The file with its key.
    """

    scheduler: Annotated[str, matching(r"(tls://)?[\w.:\[\]-]+:\d+", "HOST:PORT of a scheduler with TLS")]
    ca: Text
    certificate: Text
    key: Text


@dataclass(frozen=True, kw_only=True)
class DefaultsData(CommonData):
    """Keys of defaults.yaml. networks.py reads the networks."""

    networks: Any = None
    schedule: ScheduleData | None = None
    lab: LabData | None = None
    dask: DaskData | None = None


OWN_KEYS = schema.list_keys(DefaultsData, ()) | schema.list_keys(HostData, ()) | schema.list_keys(GroupData, ())


def data_keys(roles: Roles) -> set[str]:
    """List all keys under `data:` that the library reads."""
    return OWN_KEYS | roles.list_settings_keys()


def check_data(problems: ProblemList, roles: Roles) -> None:
    """Report wrong values of common keys under `data:`, and warn about keys that are nearly ours."""
    inventory, sources = problems.inventory, problems.sources
    # `routes` is not a misspelled `router` in an inventory without that role.
    sections = {cls.key: cls for role in (EVERYONE, *inventory.groups) for cls in roles.get(role, ())}
    used = sections.keys() | EVERYONES_KEYS

    @cache  # many hosts have the same keys
    def hint_for(key: str) -> str:
        if key in used or key in OWN_KEYS:
            return ""
        hint = near_miss(key, sorted(used | OWN_KEYS))
        return hint if hint and key not in roles.list_settings_keys() else ""

    for name, host in inventory.hosts.items():
        _check(problems, sources.hosts, (name, "data"), host.data, (HostData, hint_for, sections))
    for name, group in inventory.groups.items():
        _check(problems, sources.groups, (name, "data"), group.data, (GroupData, hint_for, sections))
        group.data.update(schema.with_parsed_values(GroupData, group.data))
        if name in ALWAYS_PEERS and group.data.get("take_turns") is False:
            text = f"the hosts of the role '{name}' always take turns, because they replace each other. Remove the key"
            problems.add_at(sources.groups, (name, "data", "take_turns"), text)
    _check(problems, sources.defaults, ("data",), inventory.defaults.data, (DefaultsData, hint_for, sections))
    lab = inventory.defaults.data.get("lab")
    networks = inventory.defaults.data.get("networks")
    own = lab.get("network") if isinstance(lab, Mapping) else None
    if own and isinstance(own, str) and isinstance(networks, Mapping) and own not in networks:
        text = f"{own!r} is not declared under 'networks'{did_you_mean(own, networks)}"
        problems.add_at(sources.defaults, ("data", "lab", "network"), text)
    _check_backup_host(problems)


def _check_backup_host(problems: ProblemList) -> None:
    """Warn before the first night. An error would also block a recovery after the loss of that host."""
    inventory = problems.inventory
    name = schedule_settings(inventory).backup_host
    if name and name not in inventory.hosts:
        text = f"scheduled backups will fail, because {name!r} is not a host{did_you_mean(name, inventory.hosts)}"
        problems.add_at(problems.sources.defaults, ("data", "schedule", "backup_host"), text, warning=True)


def _check(
    problems: ProblemList,
    source: Source,
    path: schema.DataPath,
    data: Mapping[str, Any],
    known: tuple[type, Callable[[str], str], Mapping[str, type]],
) -> None:
    if not data:
        return
    cls, hint_for, sections = known
    host = str(path[0]) if len(path) > 1 else ""
    own = schema.list_keys(cls, ())
    for key in data:
        if key in OWN_KEYS and key not in own:
            place = "in a group" if key == "take_turns" else "in the defaults, because it applies to the whole inventory"
            problems.add_at(source, (*path, key), f"the library reads this key only {place}", host, warning=True)
        elif hint := hint_for(str(key)) or _indent_hint(str(key), data, sections):
            problems.add_near_miss(source, (*path, key), f"the library does not read this key{hint}", host)
    _, found = schema.validate(cls, {key: value for key, value in data.items() if key in own})
    if problems.inventory.defaults.data.get("dask"):
        found += schema.validate(_DaskSite, {"site": data.get("site")})[1]
    for problem in found:
        problems.add_at(source, (*path, *problem.path), problem.text, host, warning=problem.is_warning)


def _indent_hint(key: str, data: Mapping[str, Any], sections: Mapping[str, type]) -> str:
    """Name the section next to a key that lacks this setting. A single word such as `port` is as likely the user's own."""
    if "_" not in key or key in OWN_KEYS or key in sections:
        return ""
    for name, cls in sections.items():
        section = data.get(name)
        if isinstance(section, Mapping) and key not in section and key in schema.list_keys(cls, ()):
            return f". Did you mean to indent it under '{name}:'?"
    return ""
