"""Read Nornir's config.yaml, and use the plugins that it names: inventory, transform function and runner."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Host, Inventory
from nornir.core.plugins.inventory import (
    INVENTORY_PLUGIN_PATH,
    TRANSFORM_FUNCTION_PLUGIN_PATH,
    InventoryPluginRegister,
    TransformFunctionRegister,
)
from nornir.core.plugins.register import PluginRegister
from nornir.core.plugins.runners import RUNNERS_PLUGIN_PATH, RunnerPlugin, RunnersPluginRegister

from nornir_stack.connections.passwords import hide_inventory_passwords, hide_passwords, reveal_secrets
from nornir_stack.entry_points import entry_points
from nornir_stack.errors import InventoryError
from nornir_stack.inventory.hosts_and_groups import FILE_NAMES, DataKeys, Sources, read_sources
from nornir_stack.inventory.yaml_source import Problem, Source, read_source
from nornir_stack.redaction.masking import redact

_SECTIONS = ("core", "inventory", "logging", "runner", "ssh", "user_defined")
_FILE_OPTIONS = dict(zip(("host_file", "group_file", "defaults_file"), FILE_NAMES, strict=True))  # of SimpleInventory


class ConfigError(InventoryError):
    """A config.yaml or one of its plugins has errors. `found` has them with their file and line."""

    def __init__(self, found: Sequence[Problem]) -> None:
        super().__init__([str(problem) for problem in found])
        self.found = tuple(found)


class ConfigFile:
    """A config.yaml. All methods raise ConfigError, with the file and the line."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._source = read_source(path, is_foreign=lambda _: True)
        if self._source.problems:
            raise ConfigError(self._source.problems)
        sections = {name: self._source.data[name] for name in _SECTIONS if name in self._source.data}
        if not sections:
            raise self._error((), f"this file is not a config.yaml of Nornir. Name the folder of the inventory: {path.parent}")
        hide_passwords(sections)
        with self._reporting((), "Nornir does not accept this configuration"):
            self.config = Config.from_dict(**sections)
        workers = self.config.runner.options.get("num_workers", 1)
        if not isinstance(workers, int) or workers < 1:
            raise self._error(("runner", "options", "num_workers"), f"num_workers: expected 1 or more, found {workers!r}")

    def read_sources(self, own_keys: DataKeys) -> Sources:
        """Read the hosts, groups and defaults. Files are read by our reader, which knows their lines and `!secret`."""
        plugin, options = self.config.inventory.plugin, self.config.inventory.options
        if plugin == "StackInventory":
            with self._reporting(("inventory", "options"), "StackInventory needs a folder as its 'path'"):
                path = Path(options.get("path", "inventory")).expanduser()
            folder = self._base_of(path) / path
            return read_sources([folder / name for name in FILE_NAMES], own_keys)
        if plugin == "SimpleInventory" and set(options) <= set(_FILE_OPTIONS):
            with self._reporting(("inventory", "options"), "SimpleInventory needs the names of files"):
                files = [Path(options.get(option, default)).expanduser() for option, default in _FILE_OPTIONS.items()]
            base = self._base_of(files[0])
            return read_sources([base / file for file in files], own_keys)
        with self._reporting(("inventory", "plugin"), f"the inventory plugin {plugin!r} failed"):
            create = self._plugin(InventoryPluginRegister, INVENTORY_PLUGIN_PATH, plugin)
            return _to_sources(create(**reveal_secrets(options)).load(), str(self._path))

    def transform(self, inventory: Inventory) -> None:
        """Call the transform function for each host, if there is one."""
        name, options = self.config.inventory.transform_function, self.config.inventory.transform_function_options
        if not name:
            return
        with self._reporting(("inventory", "transform_function"), f"the transform function {name!r} failed"):
            function = self._plugin(TransformFunctionRegister, TRANSFORM_FUNCTION_PLUGIN_PATH, name)
            arguments = reveal_secrets(options)
            for host in inventory.hosts.values():
                function(host, **arguments)
        hide_inventory_passwords(inventory)

    def create_runner(self, options: dict[str, Any]) -> RunnerPlugin:
        """Create the runner that the file names, with these options."""
        name = self.config.runner.plugin
        with self._reporting(("runner", "plugin"), f"cannot create the runner {name!r}"):
            runner: RunnerPlugin = self._plugin(RunnersPluginRegister, RUNNERS_PLUGIN_PATH, name)(**options)
        return runner

    def _base_of(self, path: Path) -> Path:
        """Find the folder at which a relative path starts. Nornir takes the current one, but `-i` must work from any folder."""
        at_config = self._path.parent / path
        if not path.exists():
            return self._path.parent
        if at_config.exists() and not path.samefile(at_config):
            text = f"'{path}' can mean {path.absolute()} or {at_config.absolute()}. Write the whole path, or change the folder."
            raise self._error(("inventory", "options"), text)
        return Path()

    def _plugin(self, register: PluginRegister[Any], group: str, name: str) -> Any:
        """Import only this plugin. With Nornir's `auto_register`, any broken plugin would break the command."""
        if name in register.available:
            return register.available[name]
        installed = {entry.name: entry for entry in entry_points(group=group)}
        if name not in installed:
            known = ", ".join(sorted(installed)) or "none"
            raise self._error((), f"the plugin {name!r} is not installed. Install its package. {group} has: {known}")
        return installed[name].load()

    @contextmanager
    def _reporting(self, path: tuple[str, ...], what: str) -> Iterator[None]:
        try:
            yield
        except ConfigError:
            raise
        except Exception as error:  # noqa: BLE001  a plugin can raise anything
            raise self._error(path, f"{what}: {type(error).__name__}: {error}") from None

    def _error(self, path: tuple[str, ...], text: str) -> ConfigError:
        line = self._source.line(path) if path else 0
        return ConfigError([Problem(str(self._path), line, " ".join(redact(text).split()))])


def _to_sources(inventory: Inventory, file: str) -> Sources:
    """Convert the inventory of a plugin to the data of the three files, so that it passes the same checks."""
    hide_inventory_passwords(inventory)
    groups = dict(inventory.groups)
    for host in inventory.hosts.values():
        for group in host.extended_groups():
            groups.setdefault(group.name, group)
    return Sources(
        hosts=Source(file, {str(name): _to_entry(host) for name, host in inventory.hosts.items()}),
        groups=Source(file, {name: _to_entry(group) for name, group in groups.items()}),
        defaults=Source(file, _to_entry(inventory.defaults)),
    )


def _to_entry(owner: Host | Defaults) -> dict[str, Any]:
    # Plugins that read tables have empty text for missing values.
    return {key: value for key, value in owner.dict().items() if key != "name" and (value or key == "password")}
