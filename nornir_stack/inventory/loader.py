"""Load an inventory folder: hosts.yaml, groups.yaml and defaults.yaml. Report all errors together."""

from __future__ import annotations

import gc
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Groups, Hosts, Inventory
from nornir.core.state import GlobalState

from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import InventoryError
from nornir_stack.execution.runner import StackRunner
from nornir_stack.inventory.address_checks import check_addresses
from nornir_stack.inventory.checks import check_hostnames, check_names, check_settings
from nornir_stack.inventory.common_keys import OWN_KEYS, check_data
from nornir_stack.inventory.hosts_and_groups import DefaultsEntry, Sources, build, read_entries, read_entry
from nornir_stack.inventory.networks import Network, read_networks
from nornir_stack.inventory.problems import ProblemList
from nornir_stack.inventory.roles import ExtraSettings, Roles, add_hostnames, known_roles
from nornir_stack.inventory.routes import add_routes
from nornir_stack.inventory.yaml_source import Problem, read_source

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from nornir_stack.inventory.roles import Roles


def load(path: str | Path = "inventory", *, roles: ExtraSettings | None = None) -> LoadedInventory:
    """Load an inventory folder. Errors of the files are in the result, not raised.

    Args:
        path: The folder.
        roles: Settings classes by role, in addition to the entry points `nornir_stack.roles`.
    """
    with _paused_garbage_collector():
        return _load(path, roles)


@contextmanager
def _paused_garbage_collector() -> Iterator[None]:
    """Pause it while a large inventory is created. It would search all objects again and again, and none of them is garbage."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def _load(path: str | Path, roles: ExtraSettings | None) -> LoadedInventory:
    folder = Path(path).expanduser()
    known, broken = known_roles(roles)
    early = [Problem(str(folder), 0, text) for text in broken]
    sources = Sources(*(read_source(folder / f"{name}.yaml") for name in ("hosts", "groups", "defaults")))
    files = (sources.hosts, sources.groups, sources.defaults)
    if folder.is_file():
        early.append(Problem(str(folder), 0, f"this is a file. Name the folder of the inventory: {folder.parent}"))
    elif not (folder / "hosts.yaml").exists():
        early.append(Problem(str(folder), 0, "the folder has no hosts.yaml"))
    elif not sources.hosts.data and not sources.hosts.unreadable:
        early.append(Problem(sources.hosts.file, 0, "the file has no hosts"))
    problems, networks = ProblemList(sources, Inventory(Hosts(), Groups(), Defaults())), dict[str, Network]()
    if not any(source.unreadable for source in files):  # otherwise the checks would only report consequences
        problems, networks = _checked(sources, known)
    all_problems = [*early, *(problem for source in files for problem in source.problems), *problems.problems]
    return LoadedInventory(
        str(path), problems.inventory, merge_duplicates(all_problems), merge_duplicates(problems.warnings), networks, known
    )


def _checked(sources: Sources, roles: Roles) -> tuple[ProblemList, dict[str, Network]]:
    """Build the inventory and run all checks."""
    settings = {cls.key for classes in roles.values() for cls in classes}
    keys = settings | OWN_KEYS
    hosts, groups = read_entries(sources.hosts, keys), read_entries(sources.groups, keys)
    defaults = read_entry(sources.defaults, (), DefaultsEntry, sources.defaults.data, keys)
    problems = ProblemList(sources, build(sources, hosts, groups, defaults))
    check_names(problems)
    check_data(problems, settings)
    add_hostnames(problems.inventory, roles)
    networks, found = read_networks(defaults.data)
    for problem in found:
        problems.add_at(sources.defaults, ("data", *problem.path), problem.text)
    settings_by_host = check_settings(problems, roles)
    check_addresses(problems, settings_by_host, networks)
    check_hostnames(problems)
    add_routes(problems, settings_by_host)
    return problems, networks


WORKERS = 50
_NAMES = 3
_ORDER = {"hosts.yaml": 1, "groups.yaml": 2, "defaults.yaml": 3}


@dataclass(frozen=True)
class LoadedInventory:
    """A loaded inventory folder. If it has `problems`, its inventory is incomplete and `require` raises them."""

    path: str
    inventory: Inventory
    problems: tuple[Problem, ...]
    warnings: tuple[Problem, ...]
    networks: Mapping[str, Network]
    roles: Roles

    def require(self) -> LoadedInventory:
        """Return the object itself.

        Raises:
            InventoryError: The files have errors. The exception lists all of them.
        """
        if self.problems:
            raise InventoryError([str(problem) for problem in self.problems])
        return self

    def nornir(self, *, workers: int = WORKERS) -> Nornir:
        """Create a Nornir object, as InitNornir does, without a log file.

        Args:
            workers: On how many hosts a task runs at the same time.

        Raises:
            InventoryError: The files have errors.
        """
        self.require()
        register_connections()
        config = Config.from_dict(
            inventory={"plugin": "StackInventory", "options": {"path": self.path}},
            runner={"plugin": "threaded", "options": {"num_workers": workers}},
            logging={"enabled": False},
        )
        if dask := self.inventory.defaults.data.get("dask"):
            from nornir_stack.execution.dask.runner import DaskRunner  # noqa: PLC0415  few inventories need it

            return Nornir(self.inventory, config, GlobalState(), runner=DaskRunner(**dask, num_workers=workers))
        return Nornir(self.inventory, config, GlobalState(), runner=StackRunner(workers))


def merge_duplicates(problems: Iterable[Problem]) -> tuple[Problem, ...]:
    """Merge equal problems of several hosts. Sort them by file (hosts, groups, defaults) and line."""
    hosts: dict[tuple[str, int, str], list[str]] = {}
    found: dict[tuple[str, int, str], Problem] = {}
    for problem in problems:
        key = (problem.file, problem.line, problem.text)
        found.setdefault(key, problem)
        if problem.host and problem.host not in hosts.setdefault(key, []):
            hosts[key].append(problem.host)
    merged = [_of(problem, hosts.get(key, [])) for key, problem in found.items()]
    return tuple(sorted(merged, key=lambda problem: (_ORDER.get(Path(problem.file).name, 0), problem.line)))


def _of(problem: Problem, hosts: list[str]) -> Problem:
    more = len(hosts) - _NAMES
    names = ", ".join(hosts) if more <= 0 else f"{', '.join(hosts[:_NAMES])} and {more} more"
    return type(problem)(problem.file, problem.line, problem.text, names)
