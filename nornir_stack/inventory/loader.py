"""Load an inventory from a folder with Nornir's three files, or by Nornir's config.yaml. Report all errors together."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from nornir.core import Nornir
from nornir.core.configuration import Config, InventoryConfig, LoggingConfig, RunnerConfig
from nornir.core.inventory import Defaults, Groups, Hosts, Inventory
from nornir.core.plugins.runners import RunnerPlugin
from nornir.core.state import GlobalState

from nornir_stack.connections.passwords import hide_inventory_passwords
from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import InventoryError
from nornir_stack.inventory.common_keys import check_data, data_keys
from nornir_stack.inventory.declared_routes import add_routes
from nornir_stack.inventory.declared_secrets import check_declared_secrets, hide_declared_secrets
from nornir_stack.inventory.host_address_checks import check_addresses
from nornir_stack.inventory.host_checks import check_empty_logins, check_hostnames, check_names, check_settings
from nornir_stack.inventory.hosts_and_groups import (
    FILE_NAMES,
    DataKeys,
    DefaultsEntry,
    Sources,
    build,
    read_entries,
    read_entry,
    read_sources,
)
from nornir_stack.inventory.misplaced_logins import check_misplaced_logins
from nornir_stack.inventory.network_settings import Network
from nornir_stack.inventory.networks import read_networks
from nornir_stack.inventory.nornir_config import ConfigError, ConfigFile
from nornir_stack.inventory.plain_secrets import check_plain_secrets
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.roles import ExtraSettings, Roles, add_hostnames
from nornir_stack.inventory.unused_roles import check_unused_roles
from nornir_stack.inventory.yaml_source import Problem
from nornir_stack.quick_import import paused_garbage_collector
lazy from nornir_stack.execution.dask.runner import DaskRunner
lazy from nornir_stack.execution.parallel_limit import MAX_WORKERS
lazy from nornir_stack.execution.runner import StackRunner


def load(path: str | Path = "inventory", *, roles: ExtraSettings | None = None) -> LoadedInventory:
    """Load an inventory. Errors of the files are in the result, not raised.

    Args:
        path: The folder, or a config.yaml of Nornir with any inventory plugin.
        roles: Settings classes by role, in addition to the entry points `nornir_stack.roles`.
    """
    with paused_garbage_collector():
        return _load(path, roles)


def _load(path: str | Path, roles: ExtraSettings | None) -> LoadedInventory:
    place = Path(path).expanduser()
    known = Roles(roles)
    errors: list[Problem] = []
    keys = data_keys(known)
    empty = Inventory(Hosts(), Groups(), Defaults())
    try:
        config_file = ConfigFile(place) if place.is_file() else None
        sources = config_file.read_sources(keys) if config_file else read_sources([place / name for name in FILE_NAMES], keys)
        files = (sources.hosts, sources.groups, sources.defaults)
        if not sources.hosts.data and not sources.hosts.problems:
            errors.append(Problem(sources.hosts.file, 0, "the file has no hosts"))
        problems, networks = ProblemList(sources, empty), dict[str, Network]()
        if not any(source.unreadable for source in files):  # otherwise the checks would only report consequences
            problems = ProblemList(sources, _build(sources, keys, config_file))
            networks = _check(problems, known.without_unused(problems.inventory))
    except ConfigError as error:
        return LoadedInventory(str(path), empty, (*_import_problems(place, known), *error.found), (), {}, known)
    errors += [problem for source in files for problem in source.problems]
    warnings = [warning for source in files for warning in source.warnings]
    near_misses = [warning for source in files for warning in source.near_misses]
    return LoadedInventory(
        path=str(path),
        inventory=problems.inventory,
        problems=merge_duplicates([*_import_problems(place, known), *errors, *problems.problems]),
        warnings=merge_duplicates([*warnings, *near_misses, *problems.warnings]),
        networks=networks,
        roles=known,
        near_misses=merge_duplicates([*near_misses, *problems.near_misses]),
        config_file=config_file,
    )


def _import_problems(place: Path, roles: Roles) -> list[Problem]:
    return [Problem(str(place), 0, text) for text in roles.broken]


def _build(sources: Sources, keys: DataKeys, config_file: ConfigFile | None) -> Inventory:
    hosts, groups = read_entries(sources.hosts, keys), read_entries(sources.groups, keys)
    defaults = read_entry(sources.defaults, (), DefaultsEntry, sources.defaults.data, keys)
    inventory = build(sources, hosts, groups, defaults)
    hide_inventory_passwords(inventory)
    if config_file:
        config_file.transform(inventory)
    return inventory


def _check(problems: ProblemList, roles: Roles) -> dict[str, Network]:
    """Run all checks, and return the declared networks."""
    check_names(problems, roles)
    check_data(problems, roles)
    check_unused_roles(problems, roles)
    add_hostnames(problems.inventory, roles)
    networks, found = read_networks(problems.inventory.defaults.data)
    for problem in found:
        problems.add_at(problems.sources.defaults, ("data", *problem.path), problem.text)
    settings_by_host = check_settings(problems, roles)
    check_addresses(problems, settings_by_host, networks, roles)
    check_hostnames(problems)
    check_empty_logins(problems)
    check_misplaced_logins(problems)
    add_routes(problems, settings_by_host)
    check_plain_secrets(problems)
    check_declared_secrets(problems)
    return networks


_NAMES = 3
_ORDER = {name: place for place, name in enumerate(FILE_NAMES, start=1)}


@dataclass(frozen=True)
class LoadedInventory:
    """A loaded inventory. If it has `problems`, its inventory is incomplete and `require` raises them.

    Attributes:
        near_misses: The warnings about keys that are probably misspelled.
        config_file: Nornir's config.yaml, if `path` is one.
    """

    path: str
    inventory: Inventory
    problems: tuple[Problem, ...]
    warnings: tuple[Problem, ...]
    networks: Mapping[str, Network]
    roles: Roles
    near_misses: tuple[Problem, ...] = ()
    config_file: ConfigFile | None = None

    def require(self) -> LoadedInventory:
        """Return the object itself.

        Raises:
            InventoryError: The files have errors. The exception lists all of them.
        """
        if self.problems:
            raise InventoryError([str(problem) for problem in self.problems])
        return self

    def nornir(self, *, workers: int | None = None) -> Nornir:
        """Create a Nornir object, as InitNornir does, without a log file: Nornir would write the arguments of tasks there.

        Args:
            workers: On how many hosts a task runs at the same time. By default `num_workers` of config.yaml, or 50.

        Raises:
            InventoryError: The files have errors.
        """
        self.require()
        register_connections()
        hide_declared_secrets(self.inventory)
        given = self.config_file.config if self.config_file else Config(runner=RunnerConfig("threaded", {}))
        plugin, options = given.runner.plugin, dict(given.runner.options)
        if plugin == "stack" or (workers and plugin == "serial"):
            plugin = "threaded"
        if workers or plugin == "threaded":
            options["num_workers"] = workers or options.get("num_workers", MAX_WORKERS)
        config = Config(
            # The history of runs and the alerts tell inventories apart by this path.
            inventory=InventoryConfig("StackInventory", {"path": self.path}),
            runner=RunnerConfig(plugin, options),
            logging=LoggingConfig(enabled=False),
            core=given.core,
            ssh=given.ssh,
            user_defined=given.user_defined,
        )
        return Nornir(self.inventory, config, GlobalState(), runner=self._runner(config.runner))

    def _runner(self, runner: RunnerConfig) -> RunnerPlugin:
        if self.config_file and runner.plugin != "threaded":
            return self.config_file.create_runner(runner.options)
        workers = runner.options["num_workers"]
        if dask := self.inventory.defaults.data.get("dask"):
            return DaskRunner(**dask, num_workers=workers)
        return StackRunner(workers)


def merge_duplicates(problems: Iterable[Problem]) -> tuple[Problem, ...]:
    """Merge equal problems of several hosts. Sort them by file (hosts, groups, defaults) and line."""
    hosts: dict[tuple[str, int, str], dict[str, None]] = {}
    found: dict[tuple[str, int, str], Problem] = {}
    for problem in problems:
        key = (problem.file, problem.line, problem.text)
        found.setdefault(key, problem)
        if problem.host:
            hosts.setdefault(key, {})[problem.host] = None
    merged = [_of(problem, list(hosts.get(key, ()))) for key, problem in found.items()]
    return tuple(sorted(merged, key=lambda problem: (_ORDER.get(Path(problem.file).name, 0), problem.file, problem.line)))


def _of(problem: Problem, hosts: list[str]) -> Problem:
    more = len(hosts) - _NAMES
    names = ", ".join(hosts) if more <= 0 else f"{', '.join(hosts[:_NAMES])} and {more} more"
    return type(problem)(problem.file, problem.line, problem.text, names)
