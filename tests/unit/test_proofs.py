"""scripts/proofs: each test belongs to a command, and the record says only what a real run has shown."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.proofs import DOMAINS, PROOFS

if TYPE_CHECKING:
    from pathlib import Path

    from tests.proofs import Proof

ONE_PROOF = """
PROOFS = (Proof("web", ("web",), program=("tests.trial",), data=("tests/trial.py",)),)
"""


def test_each_test_belongs_to_a_command() -> None:
    """`scripts/test` selects from tests/unit by markers, `--hosts` runs the stories, and a proof names each other test."""
    named = {test for proof in PROOFS for test in proof.tests}
    homeless = []
    for path in (ROOT / "tests").rglob("test_*.py"):
        file = str(path.relative_to(ROOT))
        if file not in named and not file.startswith(("tests/unit/", "tests/integration/stories/")):
            homeless += [
                f"{file}::{name}" for name in re.findall(r"^(?:def|class) ([Tt]est\w+)", path.read_text(), re.MULTILINE)
            ]
    assert set(homeless) - named == set(), "Add these tests to a proof in tests/proofs.py."


def test_a_proof_runs_the_unit_tests_that_scripts_test_leaves_out() -> None:
    """Those have the marker `campaign`."""
    (options,) = [proof.options for proof in PROOFS if "tests/unit" in proof.tests]
    assert "campaign" in options[options.index("-m") + 1].split(" or ")


def test_each_domain_has_a_proof_on_hosts() -> None:
    """A new folder of tasks/ needs one too."""
    domains = {path.parent.name for path in (ROOT / "tasks").glob("*/*.py")}
    assert domains == set(DOMAINS), "Update DOMAINS in tests/proofs.py."
    proved = {folder for proof in PROOFS if proof.tasks != DOMAINS for folder in proof.tasks}
    assert domains - proved == set(), "Add these folders to a proof in tests/proofs.py."


@pytest.mark.parametrize("proof", PROOFS, ids=lambda proof: proof.name)
def test_a_proof_covers_what_its_tests_import(proof: Proof) -> None:
    """Otherwise a change of these tasks would not make it stale."""
    paths = [ROOT / test.partition("::")[0] for test in proof.tests]
    assert all(path.exists() for path in (*paths, *map(ROOT.joinpath, proof.data)))
    sources = "".join(path.read_text() for path in paths if path.is_file())
    imported = {module.replace(".", "/") + "/" for module in re.findall(r"from nornir_stack\.tasks\.([\w.]+)", sources)}
    covered = tuple(f"{folder}/" for folder in proof.tasks)
    assert {module for module in imported if not module.startswith(covered)} == set()


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a repository with the real scripts and one proof, whose program passes."""
    for name in ("scripts/proofs", "scripts/proofs.py", "scripts/release", "tests/__init__.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    files = {
        ".gitignore": "__pycache__\n.venv\n",
        "tests/proofs.py": (ROOT / "tests/proofs.py").read_text() + ONE_PROOF,
        "tests/proofs.json": "{}",
        "tests/trial.py": "from tests import helper\n",
        "tests/helper.py": 'PROGRAMS = ("-m", "scripts.driver"), ("-m", "nornir_stack.node")\n',
        "scripts/driver.py": "",
        "tasks/web/page.py": "",
        "scripts/test-environment": "#!/bin/sh\n",
    }
    for name, text in files.items():
        write(tmp_path / name, text)
    (tmp_path / "scripts/test-environment").chmod(0o755)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/python").symlink_to(sys.executable)
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    return tmp_path


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def commit(checkout: Path) -> None:
    git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.net", "-c", "commit.gpgsign=false"]
    subprocess.run([*git, "add", "."], cwd=checkout, check=True)
    subprocess.run([*git, "commit", "--quiet", "--message=all"], cwd=checkout, check=True)


def run(checkout: Path, script: str, *words: str) -> tuple[int, str]:
    done = subprocess.run([checkout / "scripts" / script, *words], check=False, capture_output=True, text=True)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def test_a_pass_is_recorded(checkout: Path) -> None:
    """Before it, the proof is stale."""
    assert run(checkout, "proofs", "stale") == (1, "web stale has never passed")
    assert run(checkout, "proofs", "web")[0] == 0
    assert json.loads((checkout / "tests/proofs.json").read_text())["web"].keys() == {"hash", "date", "seconds"}
    assert run(checkout, "proofs", "stale") == (0, "")


def test_a_release_needs_a_pass_in_its_commit(checkout: Path) -> None:
    """A pass of uncommitted files does not count, because the release does not have them."""
    for tool in ("pip", "python"):
        write(checkout / "build/release/bin" / tool, f"#!/bin/sh\necho {tool}\n")
        (checkout / "build/release/bin" / tool).chmod(0o755)
    commit(checkout)
    run(checkout, "proofs", "web")
    exit_code, printed = run(checkout, "release")
    assert (exit_code, "No release was built" in printed) == (1, True)
    commit(checkout)
    assert run(checkout, "release") == (0, "pip python")


def test_a_damaged_record(checkout: Path) -> None:
    """Two branches that ran the same proof conflict in it."""
    write(checkout / "tests/proofs.json", "<<<<<<< HEAD\n")
    exit_code, printed = run(checkout, "proofs", "stale")
    assert (exit_code, printed.partition(":")[0]) == (1, "tests/proofs.json is damaged")


def test_a_failure_is_not_recorded(checkout: Path) -> None:
    """Nor is a proof whose packages could not be installed."""
    write(checkout / "scripts/test-environment", "#!/bin/sh\nexit 100\n")
    assert run(checkout, "proofs", "web")[0] == 100
    write(checkout / "scripts/test-environment", "#!/bin/sh\n")
    write(checkout / "tests/helper.py", "raise SystemExit(1)\n")
    assert run(checkout, "proofs", "web")[0] == 1
    assert (checkout / "tests/proofs.json").read_text() == "{}"


def test_an_unknown_name_installs_and_runs_nothing(checkout: Path) -> None:
    """The installation adds servers to the machine."""
    write(checkout / "scripts/test-environment", "#!/bin/sh\necho installing\n")
    assert run(checkout, "proofs", "web", "wbe") == (2, "Unknown proof 'wbe'. Run scripts/proofs to list all.")


@pytest.mark.parametrize("script", ["demo", "format", "install", "lint", "proofs", "release", "test"])
def test_a_script_explains_itself(checkout: Path, script: str) -> None:
    """`--help` does nothing else."""
    shutil.copy(ROOT / "scripts" / script, checkout / "scripts")
    exit_code, printed = run(checkout, script, "--help")
    assert (exit_code, bool(printed)) == (0, True)


def test_what_makes_a_proof_stale(checkout: Path) -> None:
    """Its tasks, its tests and their helpers do, even in a new file. The engine, the documentation and other domains do not."""
    run(checkout, "proofs", "web")
    for name in ("nornir_stack/node.py", "docs/index.md", "tasks/web2/page.py", "tests/other.py"):
        write(checkout / name, "# new\n")
    assert run(checkout, "proofs", "stale")[0] == 0
    for name in (
        "tasks/web/page.py",
        "tasks/web/new.sh",
        "tests/trial.py",
        "tests/helper.py",
        "tests/conftest.py",
        "scripts/driver.py",
    ):
        path = checkout / name
        before = path.read_text() if path.exists() else None
        path.write_text(f"{before or ''}# new\n")
        assert run(checkout, "proofs", "stale")[0] == 1, name
        if before is None:
            path.unlink()
        else:
            path.write_text(before)
    assert run(checkout, "proofs", "stale")[0] == 0


def test_a_skipped_test_fails(tmp_path: Path) -> None:
    """So no command passes, and no proof is recorded, without all of its tests."""
    write(tmp_path / "test_one.py", "import pytest\n\ndef test_one():\n    pytest.skip('no program')\n")
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-p", "no:cacheprovider", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, check=False, capture_output=True, text=True)
    assert done.returncode == 1
    assert "The test could not run" in done.stdout
