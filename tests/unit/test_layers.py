"""The order of modules: each one may import only the modules after it.

Every import counts: also a lazy one, one in a function, and one for type checkers.
"""

import ast
from functools import cache
from graphlib import TopologicalSorter
from importlib.util import resolve_name
from pathlib import Path

import pytest

import nornir_stack
from tests import ROOT

# A module has the place of the longest entry with which its name begins.
ORDER = """
    cli  importers

    tasks  tasks.site  tasks.web  tasks.maintenance  tasks.monitoring  tasks.openstack  tasks.ceph  tasks.galera
    tasks.loadbalancer  tasks.vm  tasks.networking  tasks.storage  tasks.system  tasks.keys

    testing  scheduler  notifications  lab  inventory  chains  execution  reports  file_tasks  rollback.apply
    present_state  http_probe
    connections.libvirt  connections.mongodb  connections.mysql  connections.netmiko  connections.openstack
    connections.port_probe  connections.tempest  connections.client
    node  arguments  results  rollback  connections  changes  remote_files  settings  validation  selection  commands
    command_limits
    entry_points  paths  caching  signatures  stored_formats  text  value_parsers  secret  lock_held_error
    errors  redaction
    quick_import  quick_exit  exit_codes  faces
""".split()  # noqa: SIM905  the lines show the layers
# The same for the files and folders of tasks/openstack, so that no two folders import each other.
OPENSTACK = """
    conversion  verification  renew_certificates  backups  audit  upkeep  status  installation  deploy  service_setup  proxies
    packstack  ceilometer  gnocchi  horizon  octavia  nova  rabbitmq  cinder  neutron  swift  keystone  firewall  existing
    ceph_access  mariadb  security  hosts  service_probe  api  config  topology  declared  services  ceph  settings
""".split()  # noqa: SIM905  as ORDER
ORDER[ORDER.index("tasks.ceph") : ORDER.index("tasks.ceph")] = [f"tasks.openstack.{name}" for name in OPENSTACK]
# Modules of the engine that tasks may import, in addition to the names of the package itself.
PUBLIC = {
    "caching",
    "faces",
    "file_tasks",
    "inventory",
    "remote_files.ini",
    "remote_files.user_texts",
    "secret",
    "settings",
    "stored_formats",
    "text",
    "value_parsers",
}
# The rounds in which Galera starts its members use `Plan`, which is not public.
INTERNAL_PLAN = ("tasks.galera.steps.plan_to_stages", "execution.chain_parts")


def module_name(path: Path) -> str:
    name = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
    return name if name.startswith("nornir_stack") else f"nornir_stack.{name}"


def short(module: str) -> str:
    return module.removeprefix("nornir_stack.")


FILES = {module_name(path): path for folder in ("nornir_stack", "tasks") for path in sorted((ROOT / folder).rglob("*.py"))}


@cache
def read_imports(path: Path) -> list[tuple[str, str]]:
    """List the module and the name of each import in a file. For `import module`, the name is empty."""
    package = module_name(path.with_name("__init__.py"))
    source = path.read_text()
    lines = source.split("\n")
    imports = []
    for top in ast.parse(source).body:
        if not any("import " in line for line in lines[top.lineno - 1 : top.end_lineno]):  # walking all code takes seconds
            continue
        for node in ast.walk(top):
            if isinstance(node, ast.Import):
                imports += [(alias.name, "") for alias in node.names]
            elif isinstance(node, ast.ImportFrom):
                module = resolve_name("." * node.level + (node.module or ""), package)
                imports += [(module, alias.name) for alias in node.names]
    return [(module, name) for module, name in imports if module.partition(".")[0] == "nornir_stack"]


@cache
def read_stub(package: str) -> dict[str, str]:
    """Map the names that a package loads on first use to their modules."""
    stub = FILES[package].with_suffix(".pyi")
    imports = read_imports(stub) if stub.exists() else []
    return {name: f"{module}.{name}" if module == package else module for module, name in imports}


def source_of(module: str, name: str) -> str:
    """Return the module that `from module import name` needs."""
    if name in read_stub(module):
        return read_stub(module)[name]
    return f"{module}.{name}" if f"{module}.{name}" in FILES else module


def imports_of(module: str) -> set[str]:
    imported = {source_of(*pair) for pair in read_imports(FILES[module])}
    return imported.union(read_stub(module).values())


def domain_of(module: str) -> str:
    """Return the folder in tasks/ that has a module, or an empty text."""
    return module.split(".")[2] if module.startswith("nornir_stack.tasks.") else ""


def place_of(module: str) -> int:
    entries = [entry for entry in ORDER if f"{short(module)}.".startswith(f"{entry}.")]
    assert entries, f"Give {module} a place in ORDER."
    return ORDER.index(max(entries, key=len))


def test_imports_go_down() -> None:
    """A module imports only modules of its own place and of later ones."""
    wrong = []
    for module in FILES.keys() - {"nornir_stack"}:
        for other in imports_of(module) - {"nornir_stack"}:
            if place_of(other) < place_of(module):
                wrong.append(f"{short(module)} -> {short(other)}")
    assert sorted(wrong) == []


def test_no_import_cycle() -> None:
    """The error names the modules of a cycle."""
    TopologicalSorter({module: imports_of(module) for module in FILES}).prepare()


def test_hidden_imports_count() -> None:
    """The tests above see lazy imports, those in functions, and the modules behind the names of a stub."""
    assert "nornir_stack.reports.html" in imports_of("nornir_stack.reports.report")
    assert "nornir_stack.execution.dask.worker" in imports_of("nornir_stack.execution.dask.find_workers")
    assert source_of("nornir_stack", "Stage") == "nornir_stack.execution.chain_parts"


def test_tasks_import_only_public_modules() -> None:
    """Tasks import from the engine as users do."""
    internal = set()
    for module, path in FILES.items():
        for other, name in read_imports(path):
            source = short(source_of(other, name))
            is_public = name in read_stub(other) or source in PUBLIC or source.startswith("tasks")
            if short(module).startswith("tasks") and not is_public:
                internal.add((short(module), source))
    assert internal == {INTERNAL_PLAN}


def test_domains_use_each_other_through_doors() -> None:
    """A domain imports another one only from its door.py, and a door offers only what is used."""
    entered, used = [], set()
    for module, path in FILES.items():
        for other, name in read_imports(path):
            if domain_of(module) and domain_of(other) not in {"", domain_of(module)}:
                used.add((other, name))
                if other != f"nornir_stack.tasks.{domain_of(other)}.door":
                    entered.append(f"{short(module)} -> {short(other)}")
    assert entered == []
    for door in (module for module in FILES if module.endswith(".door")):
        statements = ast.parse(FILES[door].read_text()).body[1:]
        offered = {(door, alias.asname or alias.name) for statement in statements for alias in statement.names}
        assert offered - used == set()


def test_annotations_can_be_read():
    """Jupyter's help and Dask evaluate annotations. A name that only type checkers import needs them to be text."""
    sources = {name: path.read_text() for name, path in FILES.items()}
    hidden = [name for name, source in sources.items() if "\nif TYPE_CHECKING:" in source]
    assert [name for name in hidden if "from __future__ import annotations" not in sources[name]] == []


@pytest.mark.parametrize("module", ["asyncssh", "socket", "threading", "rich"])
def test_tasks_do_not_open_sockets_or_print(module: str) -> None:
    """Tasks reach hosts through `Node` and the clients. Reports show the results of tasks."""
    users = {name for name, path in FILES.items() if ".tasks" in name and f"import {module}\n" in path.read_text()}
    assert users <= {
        f"nornir_stack.tasks.openstack.swift.s3_{name}" for name in ("filter", "repairs")
    }  # they run in Swift's proxy


def test_public_names() -> None:
    """Each name in `__all__` can be imported. Any other name raises AttributeError."""
    names: list[str] = vars(nornir_stack)["__all__"]
    assert None not in [getattr(nornir_stack, name) for name in names]
    with pytest.raises(AttributeError):
        getattr(nornir_stack, "no_such_name")  # noqa: B009  a bare attribute would look useless
