"""No release is built unless the gate has passed on its code."""

import json
import shutil
import subprocess
import sys

import pytest

from tests import ROOT
from tests.proofs import CAMPAIGNS, PARTS

TWO_PARTS = """
GATE = {"story": (Proof("first", program=("tests.first",)), Proof("second", program=("tests.second",)))}
PARTS = GATE["story"]
"""
FAILS = "raise SystemExit(1)\n"


def test_each_test_on_hosts_is_run():
    """Otherwise the gate would pass without it."""
    named = {ROOT / test for proof in (*PARTS, *CAMPAIGNS) for test in proof.tests if test.startswith("tests/integration/")}
    assert named == set((ROOT / "tests/integration").glob("test_*.py")), "Give each file a place in tests/proofs.py."


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    """Return a repository with the real scripts, and a gate of two parts that pass."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    checkout = tmp_path / "checkout"
    shutil.copytree(ROOT / "scripts", checkout / "scripts", ignore=shutil.ignore_patterns("__pycache__"))
    files = {
        ".gitignore": "__pycache__\n.venv\nbuild\n",
        "setup.cfg": "[metadata]\nversion = 1\n",
        "tests/__init__.py": (ROOT / "tests/__init__.py").read_text(),
        "tests/proofs.py": (ROOT / "tests/proofs.py").read_text() + TWO_PARTS,
        "tests/proofs.json": "{}",
        "tests/first.py": "",
        "tests/second.py": "",
        "scripts/test-environment": f"#!/bin/sh\nmkdir -p .venv/bin; ln -sf {sys.executable} .venv/bin/python\n",
        "build/release/bin/pip": "#!/bin/sh\n",
        "build/release/bin/python": '#!/bin/sh\necho "built: $2"\n',
    }
    for name, text in files.items():
        (checkout / name).parent.mkdir(parents=True, exist_ok=True)
        (checkout / name).write_text(text)
        (checkout / name).chmod(0o755)
    subprocess.run(["git", "init", "--quiet"], cwd=checkout, check=True)
    commit(checkout)
    return checkout


def commit(checkout, name="README.md", text=""):
    """Write a file, commit all, and return the commit."""
    (checkout / name).write_text(text)
    git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.net", "-c", "commit.gpgsign=false"]
    subprocess.run([*git, "add", "."], cwd=checkout, check=True)
    subprocess.run([*git, "commit", "--quiet", "--message=all"], cwd=checkout, check=True)
    return subprocess.check_output([*git, "rev-parse", "HEAD"], cwd=checkout, text=True).strip()


def run(checkout, script, *words):
    done = subprocess.run([checkout / "scripts" / script, *words], check=False, capture_output=True, text=True)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def assert_no_release(checkout, reason):
    exit_code, printed = run(checkout, "release")
    assert (exit_code, reason in printed, "built:" in printed) == (1, True, False), printed


def test_a_release_needs_the_gate_on_its_code(checkout):
    """Only the pages may change afterwards. The passes of an earlier version do not count."""
    assert run(checkout, "proofs", "gate")[0] == 0
    assert_no_release(checkout, "have not passed with this version: first, second")  # the record is not committed
    commit(checkout, "README.md", "A new sentence.")
    assert run(checkout, "release") == (0, "built: The whole gate of tests has passed on the code of this release.")
    commit(checkout, "product.py")
    assert_no_release(checkout, "The code has changed since the last pass")
    commit(checkout, "setup.cfg", "[metadata]\nversion = 2\n")
    run(checkout, "proofs", "first")
    commit(checkout)
    assert_no_release(checkout, "have not passed with this version: second.")


def test_a_repair_during_the_gate(checkout):
    """A repair counts only when it is committed. Then the gate goes on, and the notes have the commit of each part."""
    broken = commit(checkout, "tests/second.py", FAILS)
    (checkout / "tests/second.py").write_text("")
    assert run(checkout, "proofs", "gate")[0] == 1
    assert list(json.loads((checkout / "tests/proofs.json").read_text())) == ["first"]
    repaired = commit(checkout)
    assert_no_release(checkout, "have not passed with this version: second.")
    assert run(checkout, "proofs", "gate")[0] == 0
    commit(checkout)
    exit_code, printed = run(checkout, "release")
    assert (exit_code, printed.endswith(f"- `first`: {broken[:8]} - `second`: {repaired[:8]}")) == (0, True)


def test_a_skipped_test_fails(tmp_path):
    """So no command passes, and no proof is recorded, without all of its tests."""
    (tmp_path / "test_one.py").write_text("import pytest\n\ndef test_one():\n    pytest.skip('no program')\n")
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-p", "no:cacheprovider", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, check=False, capture_output=True, text=True)
    assert done.returncode == 1
    assert "The test could not run" in done.stdout
