"""Nornir's connection plugins: the base class of ours, and the registration of all that are installed.

To add a connection type, such as `openstack`:

1. Write a module in this folder with a subclass of `Plugin`.
2. Add it to `nornir.plugins.connections` in setup.cfg.
3. Add its options to `EXTRAS` in `inventory/connection_options.py`.
4. If hosts have no other connection, add its name to `connection` in `inventory/common_keys.py`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from importlib.metadata import EntryPoint
from typing import Any, cast

from nornir.core.configuration import Config
from nornir.core.plugins.connections import CONNECTIONS_PLUGIN_PATH, ConnectionPlugin, ConnectionPluginRegister

from nornir_stack.entry_points import entry_points
from nornir_stack.errors import UsageError
from nornir_stack.quick_import import paused_garbage_collector
from nornir_stack.signatures import signature_of
from nornir_stack.value_parsers import parse_switch
lazy from nornir_stack.secret import Secret


@dataclass(frozen=True)
class Login:
    """How to log in to a host."""

    hostname: str | None
    username: str | None
    password: str | Secret | None
    port: int | None


class Plugin[C]:
    """A connection plugin for Nornir.

    A subclass has a method `connect(login, *, ...)`. Its keyword arguments are the `extras` of the connection options.
    """

    name: str
    connection: C
    connect: Callable[..., C]

    def open(  # noqa: PLR0917  the signature is Nornir's
        self,
        hostname: str | None,
        username: str | None,
        password: str | Secret | None,
        port: int | None,
        platform: str | None,
        extras: dict[str, Any] | None = None,
        configuration: Config | None = None,
    ) -> None:
        """Open the connection. Raise UsageError if it does not have one of the options."""
        del platform
        extras = {**self.default_extras(configuration), **(extras or {})}
        options = list(signature_of(self.connect).parameters)[1:]
        if unknown := sorted(set(extras) - set(options)):
            raise UsageError(
                f"Unknown option '{unknown[0]}' of the connection '{self.name}'. Valid options: {', '.join(options)}."
            )
        if isinstance(extras.get("sudo"), str):  # from another inventory plugin, which has not parsed it
            try:
                extras["sudo"] = parse_switch(extras["sudo"])
            except ValueError as error:
                raise UsageError(f"Option 'sudo' of the connection '{self.name}': {error}.") from None
        self.connection = self.connect(Login(hostname, username, password, port), **extras)

    def default_extras(self, configuration: Config | None) -> dict[str, Any]:
        """Return the options that Nornir's configuration has for this connection. Those of the inventory win."""
        del configuration
        return {}

    def close(self) -> None:
        """Close the connection."""
        cast("Any", self.connection).close()


class _LazyPlugin:
    """Replaces a plugin's class in Nornir's register. It equals that class, because InitNornir may register the class again."""

    def __init__(self, entry: EntryPoint) -> None:
        self.entry = entry

    def load(self) -> Any:
        try:
            with paused_garbage_collector():
                return self.entry.load()
        except Exception as error:  # another project's module can raise anything
            raise UsageError(f"Cannot import the connection plugin '{self.entry.name}': {error}") from error

    def __call__(self) -> ConnectionPlugin:
        return cast("ConnectionPlugin", self.load()())

    def __eq__(self, other: object) -> bool:
        return other.entry == self.entry if isinstance(other, _LazyPlugin) else bool(other == self.load())

    def __hash__(self) -> int:
        return hash(self.entry)


def register_connections() -> None:
    """Register all installed connection plugins with Nornir, and import each one on its first use.

    Nornir's own `auto_register` imports all plugins. netmiko alone takes half a second, and one broken plugin would
    break every program.
    """
    for entry in entry_points(group=CONNECTIONS_PLUGIN_PATH):
        if entry.name not in ConnectionPluginRegister.available:
            ConnectionPluginRegister.register(entry.name, cast("type[ConnectionPlugin]", _LazyPlugin(entry)))
