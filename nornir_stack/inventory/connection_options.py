"""Define the `extras` of our connection plugins. Each class has the keyword arguments of a plugin."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from nornir.core.plugins.connections import CONNECTIONS_PLUGIN_PATH, ConnectionPluginRegister
from pydantic import Field

from nornir_stack import validation as schema
from nornir_stack.entry_points import entry_points
from nornir_stack.secret import Secret
from nornir_stack.settings import Port, Text
from nornir_stack.text import near_miss

Seconds = Annotated[float, Field(gt=0)]


@dataclass(frozen=True, kw_only=True)
class Ssh:
    known_hosts: Text | None = None
    client_keys: tuple[Text, ...] | None = None
    config: tuple[Text, ...] | None = None
    sudo: bool | None = None
    sudo_password: Secret | None = None
    connect_timeout: Seconds | None = None


@dataclass(frozen=True, kw_only=True)
class Local:
    sudo: bool | None = None
    sudo_password: Secret | None = None


@dataclass(frozen=True, kw_only=True)
class Libvirt:
    uri: Text | None = None
    socket: Text | None = None


@dataclass(frozen=True, kw_only=True)
class Mysql:
    username: Text | None = None
    password: Secret | None = None
    port: Port | None = None
    socket: Text | None = None


@dataclass(frozen=True, kw_only=True)
class Mongodb:
    server: Text | None = None
    port: Port | None = None
    username: Text | None = None
    password: Secret | None = None
    auth_source: Text | None = None
    connect_timeout: Seconds | None = None


@dataclass(frozen=True, kw_only=True)
class Openstack:
    cloud: Text | None = None
    clouds_file: Text | None = None
    password: Secret | None = None


EXTRAS: Mapping[str, type] = {
    "ssh": Ssh,
    "local": Local,
    "libvirt": Libvirt,
    "mysql": Mysql,
    "mongodb": Mongodb,
    "openstack": Openstack,
}


def option_problems(options: Mapping[str, Any]) -> Iterator[schema.ValidationProblem]:
    """List the errors of the connection options by plugin. The `extras` of foreign plugins are not checked."""
    for name, option in options.items():
        if name in EXTRAS:
            _, problems = schema.validate(EXTRAS[name], option.extras or {})
            yield from (problem.below(name, "extras") for problem in problems if not problem.is_warning)
        elif name not in (known := _plugins()) and (hint := near_miss(name, known)):
            yield schema.ValidationProblem((name,), f"unknown plugin{hint}")


def _plugins() -> set[str]:
    installed = {entry.name for entry in entry_points(group=CONNECTIONS_PLUGIN_PATH)}
    return {*EXTRAS, "netmiko", *ConnectionPluginRegister.available, *installed}
