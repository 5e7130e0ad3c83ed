"""The face of each domain: a command has one name, and Python's tools understand it."""

from __future__ import annotations

import ast
import inspect
import json
import pkgutil
import pydoc
import re
import subprocess
import sys
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack import tasks
from nornir_stack.cli.find_tasks import entries, find
from nornir_stack.inventory.roles import known_roles
from tests import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


DOMAINS = dir(tasks)
EXAMPLES = [
    ROOT / "README.md",
    *sorted((ROOT / "docs").rglob("*.md")),
    *sorted((ROOT / "docs").rglob("*.ipynb")),
    *sorted((ROOT / "scripts/maintenance").glob("*.py")),
    *sorted((ROOT / "scripts/examples").glob("*.py")),
    *sorted((ROOT / "nornir_stack/cli/init/templates").glob("*.py")),
    *sorted((ROOT / "nornir_stack/cli/init/templates").glob("*.ipynb")),
]
_SECONDS = 600


def offered(domain: str) -> dict[str, Any]:
    face = getattr(tasks, domain)
    return {name: getattr(face, name) for name in dir(face)}


def run_python(*words: str) -> str:
    done = subprocess.run([sys.executable, *words], cwd=ROOT, capture_output=True, text=True, check=False, timeout=_SECONDS)
    assert done.stderr == ""
    return done.stdout


def test_each_command_has_its_python_name() -> None:
    """The commands are exactly the functions of the faces, and no face renames a function."""
    functions = {}
    for domain in DOMAINS:
        for name, value in offered(domain).items():
            if inspect.isfunction(value):
                assert value.__name__ == name
                functions[f"{domain}.{name}"] = value
    assert functions
    assert {entry.name: entry.load() for entry in entries()} == functions


def test_each_folder_with_a_face_is_a_domain() -> None:
    """Otherwise its commands would be missing without an error."""
    folders = [stub.parent.name for stub in (ROOT / "tasks").glob("*/**/__init__.pyi")]
    assert sorted(folders) == DOMAINS


@pytest.mark.parametrize("domain", DOMAINS)
def test_no_module_hides_a_command(domain: str) -> None:
    """Python stores an imported module in its package. lazy_loader prevents this only for the module that defines the command."""
    face = getattr(tasks, domain)
    modules = {module.name for module in pkgutil.iter_modules(face.__path__)}
    for name in modules.intersection(dir(face)).difference(DOMAINS):
        module = import_module(f"{face.__name__}.{name}")
        assert getattr(face, name) is getattr(module, name)
        assert getattr(face, name).__module__ == module.__name__


def test_a_command_survives_the_import_of_its_module() -> None:
    """The order of imports does not matter."""
    code = (
        "import nornir_stack.tasks.galera.deploy; from nornir_stack.tasks import galera; print(type(galera.deploy()).__name__)"
    )
    assert run_python("-c", code) == "FunctionChain\n"


def test_a_command_survives_a_lazy_import_of_its_module() -> None:
    """The doors have such imports. Python would then take the name of the command for that of its module."""
    code = """
from nornir_stack import tasks
from nornir_stack.cli.find_tasks import entries
for entry in entries():
    exec(f"lazy from {getattr(tasks, entry.domain).__name__}.{entry.name.partition('.')[2]} import unused")
print({type(getattr(getattr(tasks, entry.domain), entry.name.partition(".")[2])).__name__ for entry in entries()})
"""
    assert run_python("-c", code) == "{'function'}\n"


def test_names_are_known_without_their_modules() -> None:
    """Tab and the completion of the shell are fast, because they import only the faces."""
    code = """
import sys
from nornir_stack.cli.find_tasks import entries
from nornir_stack.tasks import nova
assert "drain_node" in dir(nova)
assert "nova.drain_node" in [entry.name for entry in entries()]
print(*sorted(name for name in sys.modules if name.startswith("nornir_stack.tasks.")))
"""
    assert run_python("-c", code).split() == ["nornir_stack.tasks.openstack", "nornir_stack.tasks.openstack.nova"]


@pytest.mark.parametrize("domain", DOMAINS)
def test_help_shows_the_purpose_and_the_commands(domain: str) -> None:
    """The docstring has an example, and each command that it mentions exists."""
    face = getattr(tasks, domain)
    page = pydoc.plain(pydoc.render_doc(face))
    assert face.__doc__.splitlines()[0] in page
    for entry in entries():
        if entry.domain == domain:
            assert f"\n    {entry.name.partition('.')[2]}(" in page
    mentions = re.findall(rf"\b({'|'.join(DOMAINS)})\.(\w+)", face.__doc__)
    assert mentions
    for other, name in mentions:
        assert name in offered(other)


def test_the_faces_offer_all_settings() -> None:
    """A script can read each key of the inventory with `settings_of`."""
    public = [value for domain in DOMAINS for value in offered(domain).values()]
    for classes in known_roles()[0].values():
        assert [cls for cls in classes if cls not in public] == []


@pytest.mark.parametrize("name", ["openstack.rabbitmq", "web.table"])
def test_a_step_is_not_a_command(name: str) -> None:
    """Only its chain runs it."""
    with pytest.raises(nornir_stack.UsageError, match="Unknown chain or task"):
        find(name)


TYPED_SCRIPT = """\
import nornir_stack
from nornir_stack.tasks import galera, nova

nr = nornir_stack.open("inventory")
reveal_type(galera.recover(lost=["db3"]).run(nr))
reveal_type(nornir_stack.survey(nr, galera.member_status, galera.DB)["db1"])
nova.drain_node(node=3)
galera.recovr()
"""


@pytest.mark.heavy
def test_mypy_understands_a_face(tmp_path: Path) -> None:
    """It knows the types of results, and finds a wrong argument and a wrong name."""
    script = tmp_path / "script.py"
    script.write_text(TYPED_SCRIPT)
    output = run_python("-m", "mypy", "--follow-imports=silent", f"--cache-dir={tmp_path / 'cache'}", str(script))
    report, member, argument, name, _summary = output.splitlines()
    assert report.endswith('.Report"')
    assert member.endswith('.Member"')
    assert 'Argument "node" to "drain_node" has incompatible type "int"' in argument
    assert 'has no attribute "recovr"' in name


def code_blocks(path: Path) -> list[str]:
    text = path.read_text()
    if path.suffix == ".md":
        return re.findall(r"(?ms)^```python\n(.*?)^```$", text)
    if path.suffix == ".ipynb":
        return ["".join(cell["source"]) for cell in json.loads(text)["cells"] if cell["cell_type"] == "code"]
    return [text]


def imported_names(code: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(code)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def test_examples_import_only_public_names() -> None:
    """Pages, notebooks, maintenance scripts and the files of `init` import from `nornir_stack`, its fixtures and the faces."""
    public = {"nornir_stack"}
    for module in (nornir_stack, tasks, import_module("nornir_stack.testing")):
        public |= {f"{module.__name__}.{name}" for name in dir(module)}
    for path in EXAMPLES:
        for block in code_blocks(path):
            own = {name for name in imported_names(block) if name.startswith("nornir_stack")}
            assert own - public == set(), path
