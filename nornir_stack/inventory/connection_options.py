"""Define the `extras` of our connection plugins. Each class has the keyword arguments of a plugin."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from nornir.core.plugins.connections import CONNECTIONS_PLUGIN_PATH, ConnectionPluginRegister

from nornir_stack import validation as schema
from nornir_stack.entry_points import entry_points
from nornir_stack.redaction.masking import is_secret_key
from nornir_stack.secret import Secret
from nornir_stack.settings import Port, Seconds, Text
from nornir_stack.text import did_you_mean, near_miss
from nornir_stack.value_parsers import parse_switch


@dataclass(frozen=True, kw_only=True)
class Ssh:
    """The login to a host by SSH."""

    known_hosts: Text | None = None  # the file with the host key. By default, those of the inventory, the user and the system
    client_keys: tuple[Text, ...] | None = None  # files with private keys. By default, those of the user and of the agent
    config: tuple[Text, ...] | None = None  # files in the format of ssh_config. By default, ~/.ssh/config
    sudo: bool | None = None  # become root by sudo. By default, if the login is not root
    sudo_password: Secret | None = None  # if sudo asks for a password
    connect_timeout: Seconds | None = None  # seconds for the login (default: 10), and for each new channel (default: 30)


@dataclass(frozen=True, kw_only=True)
class Local:
    """The shell of a host with `connection: local`."""

    sudo: bool | None = None  # become root by sudo. By default, commands run as your user
    sudo_password: Secret | None = None  # if sudo asks for a password


@dataclass(frozen=True, kw_only=True)
class Libvirt:
    """The connection to the libvirt of a hypervisor."""

    uri: Text | None = None  # by default, it follows from the host's SSH connection
    socket: Text | None = None  # the socket of a daemon that does not listen at libvirt's usual path


@dataclass(frozen=True, kw_only=True)
class Mysql:
    """The login to the database server of a host. By default, root logs in by the socket, without a password."""

    username: Text | None = None  # log in as this database user, by TCP to 127.0.0.1 on the host
    password: Secret | None = None  # of that user
    port: Port | None = None  # by default, 3306
    socket: Text | None = None  # the path of the Unix socket. By default, Debian's or Red Hat's


@dataclass(frozen=True, kw_only=True)
class Mongodb:
    """The login to a MongoDB server."""

    server: Text | None = None  # its address. By default, that of the host
    port: Port | None = None  # by default, 27017
    username: Text | None = None  # a user in MongoDB
    password: Secret | None = None  # of that user
    auth_source: Text | None = None  # the database that has the user. By default, `admin`
    connect_timeout: Seconds | None = None  # in seconds


@dataclass(frozen=True, kw_only=True)
class Openstack:
    """The login to the API of a host with `connection: openstack`."""

    cloud: Text | None = None  # the name of the cloud in clouds.yaml. By default, `openstack`
    clouds_file: Text | None = None  # the path of clouds.yaml. By default, openstacksdk searches for it
    password: Secret | None = None  # by default, the one in clouds.yaml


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
        elif name not in (known := _plugins()) and (hint := near_miss(name, known) or _slip_for_ssh(name)):
            yield schema.ValidationProblem((name,), f"unknown plugin{hint}")


def _slip_for_ssh(name: str) -> str:
    """Suggest `ssh` for a name such as `shh`. For `near_miss`, one wrong letter of three is too much."""
    return did_you_mean(name, ["ssh"]) if len(name) == len("ssh") else ""


def convert_extras(plugin: str, extras: dict[str, Any] | None) -> dict[str, Any] | None:
    """Return the `extras` as the plugin needs them: `sudo: no` is text in YAML, and any text is true in Python."""
    if not extras:
        return extras
    if plugin in EXTRAS:
        return schema.with_parsed_values(EXTRAS[plugin], extras)
    if plugin == "netmiko":
        return {key: parse_switch(value) if _is_switch(key, value) else value for key, value in extras.items()}
    return extras


def _is_switch(key: str, value: object) -> bool:
    return isinstance(value, str) and value.lower() in {"yes", "no", "on", "off", "true", "false"} and not is_secret_key(key)


def _plugins() -> set[str]:
    installed = {entry.name for entry in entry_points(group=CONNECTIONS_PLUGIN_PATH)}
    return {*EXTRAS, "netmiko", *ConnectionPluginRegister.available, *installed}
