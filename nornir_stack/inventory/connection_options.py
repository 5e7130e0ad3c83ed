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
from nornir_stack.text import did_you_mean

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


@dataclass(frozen=True, kw_only=True)
class _Passwords:
    """Secrets among the `extras` of netmiko. All other keys belong to netmiko."""

    password: Secret | None = None
    secret: Secret | None = None
    passphrase: Secret | None = None


def option_problems(options: Mapping[str, Any]) -> Iterator[schema.ValidationProblem]:
    """Check the connection options by plugin. The `extras` of foreign plugins are not checked."""
    for name, option in options.items():
        extras = option.extras or {}
        if name in EXTRAS:
            found = schema.validate(EXTRAS[name], extras)[1]
        elif name == "netmiko":
            passwords = {key: value for key, value in extras.items() if key in schema.list_keys(_Passwords, ())}
            found = schema.validate(_Passwords, passwords)[1]
        else:
            found = []
            if name not in (known := _plugins()) and (hint := did_you_mean(name, known)):
                yield schema.ValidationProblem((name,), f"unknown plugin{hint}")
        for problem in found:
            yield problem.below(name, "extras")


def _plugins() -> set[str]:
    installed = {entry.name for entry in entry_points(group=CONNECTIONS_PLUGIN_PATH)}
    return {*EXTRAS, "netmiko", *ConnectionPluginRegister.available, *installed}
