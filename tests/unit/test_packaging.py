"""The wheel has the same packages, files and commands as the checkout."""

import configparser
import json
import os
import shutil
import site
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from nornir_stack.cli.find_tasks import Entry, entries
from tests import ROOT

_BUILD_SECONDS = 240
_HOME = str(Path.home())  # the real one, which may have the address of a package index
_DATA = ("templates", "programs", "lists", "rules", "dashboards")  # folders with files that are not modules


def setup_cfg() -> configparser.ConfigParser:
    config = configparser.ConfigParser()
    config.read(ROOT / "setup.cfg")
    return config


def tree() -> dict[str, Path]:
    """Return the folders of all packages, by the names under which they are installed."""
    packages = {}
    for top, name in ((ROOT / "nornir_stack", "nornir_stack"), (ROOT / "tasks", "nornir_stack.tasks")):
        for init in top.rglob("__init__.py"):
            parts = init.parent.relative_to(top).parts
            if parts[:1] != ("tasks",):  # the link is for tools that read the checkout
                packages[".".join((name, *parts))] = init.parent
    return packages


def test_the_list_of_packages_is_the_tree() -> None:
    """setup.cfg lists the packages explicitly, because tasks/ is installed as nornir_stack.tasks."""
    assert setup_cfg()["options"]["packages"].split() == sorted(tree())


def test_the_link_serves_tools_that_read_the_checkout() -> None:
    """nornir_stack/tasks is a relative link to ../tasks."""
    assert (ROOT / "nornir_stack" / "tasks").readlink() == Path("../tasks")


@pytest.mark.parametrize(("name", "vulnerable"), [("jinja2", "3.1.5"), ("pymysql", "1.1.0"), ("cryptography", "44.0.0")])
def test_releases_with_known_holes_are_not_allowed(name: str, vulnerable: str) -> None:
    """The vulnerabilities are CVE-2025-27516 (Jinja2), CVE-2024-36039 (PyMySQL) and CVE-2024-12797 (cryptography)."""
    needed = {one.name: one for one in map(Requirement, setup_cfg()["options"]["install_requires"].split("\n")[1:])}
    assert vulnerable not in needed[name].specifier


def test_every_entry_point_names_something_that_exists() -> None:
    """Each entry point in setup.cfg can be imported, even after a task was renamed."""
    points = setup_cfg()["options.entry_points"]
    for group in points:
        for line in points.get(group, "").strip().splitlines():
            name, _, target = (part.strip() for part in line.partition("="))
            assert callable(Entry(name, group, target).load())


LOAD = """
from importlib.metadata import entry_points
for point in entry_points(group="nornir.plugins.connections"):
    point.load()
"""


def test_libraries_say_nothing_when_they_are_loaded() -> None:
    """A new release of a library may print a deprecation warning. Every run would then begin with this warning."""
    done = subprocess.run([sys.executable, "-c", LOAD], capture_output=True, text=True, check=False, timeout=_BUILD_SECONDS)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build the wheel from a copy, because the build writes files into its source folder."""
    folder = tmp_path_factory.mktemp("wheel")
    source = copy_sources(folder / "source")
    run(sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", str(folder), str(source), at=folder)
    return next(folder.glob("*.whl"))


def copy_sources(source: Path) -> Path:
    source.mkdir()
    for name in ("setup.cfg", "setup.py", "pyproject.toml", "LICENSE", "README.md"):
        if (ROOT / name).exists():
            shutil.copy(ROOT / name, source / name)
    for name in ("nornir_stack", "tasks"):
        shutil.copytree(ROOT / name, source / name, symlinks=True, ignore=shutil.ignore_patterns("__pycache__"))
    return source


def run(*argv: str, at: Path) -> str:
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}  # it would lead to the checkout
    environment["HOME"] = _HOME
    done = subprocess.run(argv, cwd=at, env=environment, capture_output=True, text=True, check=False, timeout=_BUILD_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.heavy
def test_the_wheel_has_every_file_of_the_packages(wheel: Path) -> None:
    """The wheel has all modules, templates and the typing marker, each once. It has no tests."""
    expected = {
        f"{name.replace('.', '/')}/{file.relative_to(folder)}"
        for name, folder in tree().items()
        for file in [*folder.glob("*.*"), *(file for data in _DATA for file in folder.glob(f"{data}/*"))]
        if file.is_file()
    }
    found = [name for name in zipfile.ZipFile(wheel).namelist() if ".dist-info/" not in name]
    assert sorted(found) == sorted(expected)


@pytest.mark.heavy
def test_the_wheel_works_away_from_the_checkout(wheel: Path, tmp_path: Path) -> None:
    """In a separate environment, the installed package imports its tasks, lists all chains, and has the templates of `init`."""
    run(sys.executable, "-m", "venv", "--without-pip", str(tmp_path / "venv"), at=tmp_path)
    python = tmp_path / "venv" / "bin" / "python"
    run(sys.executable, "-m", "pip", "--python", str(python), "install", "--quiet", "--no-deps", str(wheel), at=tmp_path)
    # dependencies come from this environment. A path in a .pth file does not add its editable installs
    library = next((tmp_path / "venv" / "lib").glob("python*/site-packages"))
    (library / "borrowed.pth").write_text("\n".join(site.getsitepackages()))
    where = run(str(python), "-c", "import nornir_stack.tasks; print(nornir_stack.tasks.__file__)", at=tmp_path)
    assert where.strip() == str(library / "nornir_stack" / "tasks" / "__init__.py")
    command = str(tmp_path / "venv" / "bin" / "nornir-stack")
    run(command, "init", "cloud", at=tmp_path)
    assert "no errors" in run(command, "inventory", "check", at=tmp_path / "cloud")
    listed = run(command, "list", "--json", at=tmp_path)
    assert [command["name"] for command in json.loads(listed)] == [entry.name for entry in entries()]
    assert '"error"' not in listed


@pytest.mark.parametrize("has_link", [True, False])
@pytest.mark.heavy
def test_editors_find_an_editable_install(tmp_path: Path, has_link: bool) -> None:
    """They read paths in .pth files, but do not run import hooks. A clone without links works, but only Python finds its modules."""
    source = copy_sources(tmp_path / "source")
    if not has_link:
        (source / "nornir_stack" / "tasks").unlink()
    run(sys.executable, "-m", "venv", "--without-pip", str(tmp_path / "venv"), at=tmp_path)
    python = str(tmp_path / "venv" / "bin" / "python")
    run(sys.executable, "-m", "pip", "--python", python, "install", "--quiet", "--no-deps", "-e", str(source), at=tmp_path)
    paths = [file.read_text().strip() for file in (tmp_path / "venv" / "lib").glob("python*/site-packages/__editable__*.pth")]
    assert (paths == [str(source)]) is has_link
    find = "import importlib.util as u; print(u.find_spec('nornir_stack').origin)"
    assert run(python, "-c", find, at=tmp_path).strip() == str(source / "nornir_stack" / "__init__.py")
