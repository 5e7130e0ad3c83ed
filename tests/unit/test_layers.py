"""The order of modules: each one may import only the modules after it."""

from __future__ import annotations

import ast
from functools import cache
from graphlib import TopologicalSorter
from typing import TYPE_CHECKING

import pytest

import nornir_stack
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

ABOVE_TASKS = ("cli", "importers")
ENGINE = (
    *(
        "testing",
        "scheduler",
        "alerts",
        "notifications",
        "lab",
        "vm_image",
        "inventory",
        "reports",
        "cluster",
        "execution",
        "chain",
        "file_tasks",
        "node",
        "output_lines",
        "dry_run_steps",
        "arguments",
        "results",
        "rollback",
        "connections",
    ),
    *(
        "user_texts",
        "changes",
        "watching",
        "command_log",
        "remote_files",
        "settings",
        "validation",
        "peers",
        "unfiltered",
        "selection",
        "commands",
        "entry_points",
        "paths",
        "caching",
        "signatures",
        "stored_formats",
        "text",
        "values",
        "secret",
        "reveals",
        "errors",
    ),
    "redaction",
    "spellings",
)
TASKS = (
    "site",
    "web",
    "maintenance",
    "monitoring",
    "openstack",
    "ceph",
    "galera",
    "loadbalancer",
    "vm",
    "networking",
    "storage",
    "system",
)
OPENSTACK = (
    *(
        "audit",
        "upkeep",
        "verification",
        "renew_certificates",
        "deploy",
        "clusters",
        "deployment",
        "packstack",
        "ceilometer",
        "gnocchi",
        "horizon",
        "octavia",
        "nova",
        "firewall",
        "shape",
        "cinder",
        "databases",
        "neutron",
        "swift",
    ),
    *("keystone", "service_probe", "http_probe", "config", "certificates", "permissions", "secret_record"),
    *("turns", "systems", "topology", "services", "cloud", "settings"),
)
# Modules that tasks may import, in addition to the names of the package itself.
PUBLIC = (
    "nornir_stack",
    "nornir_stack.settings",
    "nornir_stack.inventory",
    "nornir_stack.text",
    "nornir_stack.values",
    "nornir_stack.secret",
    "nornir_stack.user_texts",
    "nornir_stack.caching",
    "nornir_stack.file_tasks",
    "nornir_stack.stored_formats",
    "nornir_stack.remote_files.ini",
)
# Methods that people expect on these classes: Chain.run, also in a notebook, and Report._repr_html_.
LATE = {("chain", "execution"), ("chain", "reports"), ("results", "reports")}
# The rounds in which Galera starts its members use `Plan`, which is not public.
INTERNAL_PLAN = ("nornir_stack.tasks.galera.steps.stages", "nornir_stack.chain")
# What tasks import for type checkers only: an optional package, and types whose module calls the functions that take them.
ONLY_FOR_TYPES = {
    "libvirt",
    "nornir_stack.tasks.openstack.config.settings",
    "nornir_stack.tasks.openstack.packstack.settings",
    "nornir_stack.tasks.openstack.topology",
}


def module_name(path: Path) -> str:
    name = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
    return name if name.startswith("nornir_stack") else f"nornir_stack.{name}"


FILES = {
    module_name(path): path
    for folder in ("nornir_stack", "tasks")
    for path in sorted((ROOT / folder).rglob("*.py"))
    if "tasks" not in path.relative_to(ROOT).parts[1:]
}


@cache
def import_statements(name: str) -> list[tuple[ast.Import | ast.ImportFrom, ast.stmt]]:
    """Return the imports of a module, each with the statement of the module that contains it."""
    source = FILES[name].read_text()
    lines = source.split("\n")
    found = []
    for top in ast.parse(source).body:
        if any("import " in line for line in lines[top.lineno - 1 : top.end_lineno]):  # walking all code takes seconds
            found += [(node, top) for node in ast.walk(top) if isinstance(node, ast.Import | ast.ImportFrom)]
    return found


def is_for_type_checkers(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.If) and ast.unparse(statement.test) == "TYPE_CHECKING"


def statements(name: str) -> list[tuple[ast.Import | ast.ImportFrom, bool]]:
    """Return the imports of a module without those for type checkers, and whether each runs when the module is loaded."""
    return [(node, node is top and not node.is_lazy) for node, top in import_statements(name) if not is_for_type_checkers(top)]


def imports(name: str, *, late: bool = True) -> set[str]:
    """Return the project's modules that a module imports. With `late`, include lazy imports and those inside functions."""
    found: set[str] = set()
    for node, is_early in statements(name):
        if not (is_early or late):
            continue
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif node.module:
            for alias in node.names:
                full = f"{node.module}.{alias.name}"
                is_module = full in FILES and full != "nornir_stack.chain"  # that name is also the decorator
                found.add(full if is_module else node.module)
    return {one for one in found if one.split(".")[0] == "nornir_stack"}


def rank(name: str) -> tuple[int, ...]:
    """Return the position of a module in the order. Lower layers have larger positions."""
    parts = name.split(".")[1:]
    if parts[0] in ABOVE_TASKS:
        return (-1, ABOVE_TASKS.index(parts[0]))
    if parts[0] != "tasks":
        return (len(TASKS) + 1, ENGINE.index(parts[0]))
    if len(parts) == 1:
        return (-1, len(ABOVE_TASKS))
    if parts[1:] == ["openstack", "nova", "settings"]:  # the firewall needs the addresses of instances, and Nova the firewall
        parts = ["tasks", "openstack", "settings"]
    if parts[1:] == ["openstack", "neutron", "deploy"]:  # these chains update the firewall, which needs the rest of Neutron
        parts = ["tasks", "openstack", "nova"]
    if parts[1] == "openstack" and len(parts) > 2:
        return (TASKS.index("openstack"), OPENSTACK.index(parts[2]))
    return (TASKS.index(parts[1]),)


def is_allowed(name: str, other: str) -> bool:
    if (name, other) == INTERNAL_PLAN:
        return True
    if other == "nornir_stack" or (name.split(".")[1], other.split(".")[1]) in LATE:
        return True
    if name.startswith("nornir_stack.tasks.") and not other.startswith("nornir_stack.tasks."):
        return other.removesuffix(".__init__") in PUBLIC
    return rank(other) >= rank(name)


def test_imports_go_down() -> None:
    """A module imports only names after its own, and tasks import only public modules of the engine."""
    wrong = {
        f"{name} -> {other}".replace("nornir_stack.", "")
        for name in FILES
        if name != "nornir_stack"
        for other in imports(name)
        if not is_allowed(name, other)
    }
    assert wrong == set()


def test_no_import_cycle() -> None:
    """The imports that run when a module is loaded form no cycle."""
    graph = {name: imports(name, late=False) & set(FILES) - {name, "nornir_stack"} for name in FILES if name != "nornir_stack"}
    assert list(TopologicalSorter(graph).static_order())


def test_tasks_import_plainly() -> None:
    """An import for type checkers only could hide a cycle."""
    hidden = set()
    for name in FILES:
        for node, top in import_statements(name):
            if ".tasks." in name and is_for_type_checkers(top) and isinstance(node, ast.ImportFrom):
                hidden.add(node.module)
    assert hidden == ONLY_FOR_TYPES


def test_annotations_can_be_read():
    """Jupyter's help and Dask evaluate annotations. A name that only type checkers import needs them to be text."""
    sources = {name: path.read_text() for name, path in FILES.items()}
    hidden = [name for name, source in sources.items() if "\nif TYPE_CHECKING:" in source]
    assert [name for name in hidden if "from __future__ import annotations" not in sources[name]] == []


@pytest.mark.parametrize("module", ["asyncssh", "socket", "threading", "rich"])
def test_tasks_do_not_open_sockets_or_print(module: str) -> None:
    """Tasks reach hosts through `Node` and the clients. Reports show the results of tasks."""
    users = {name for name, path in FILES.items() if ".tasks" in name and f"import {module}\n" in path.read_text()}
    assert users == set()


def test_public_names() -> None:
    """Each name in `__all__` can be imported. Any other name raises AttributeError."""
    names: list[str] = vars(nornir_stack)["__all__"]
    assert None not in [getattr(nornir_stack, name) for name in names]
    with pytest.raises(AttributeError):
        getattr(nornir_stack, "no_such_name")  # noqa: B009  a bare attribute would look useless
