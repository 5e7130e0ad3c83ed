"""List and run the proofs of tests/proofs.py, and keep the record of their passes. See scripts/proofs."""

from __future__ import annotations

import hashlib
import json
import os
import re
import signal
import subprocess
import sys
import time
from datetime import datetime, timezone
from functools import cache
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, TypedDict

from tests import ROOT
from tests.proofs import PROOFS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from tests.proofs import Proof

RECORD = ROOT / "tests/proofs.json"
_IMPORT = re.compile(r"^\s*from (tests[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)
_PROGRAM = re.compile(r'"-m",\s*"((?:tests|scripts)\.[\w.]+)"')
_LISTED_TEST = re.compile(r"tests/[\w/]+\.py")


class Pass(TypedDict):
    """The last pass of a proof: the hash of what it covers, the date in UTC, and the duration."""

    hash: str
    date: str
    seconds: int


def main(words: Sequence[str]) -> int:
    """Do what the command line says, and return the exit code."""
    if not words:
        print_table(PROOFS)
        return 0
    if words == ["stale"]:
        stale = list_stale()
        print_table(stale)
        return bool(stale)
    known = {proof.name: proof for proof in PROOFS}
    if unknown := [word for word in words if word not in known]:
        print(f"Unknown proof '{unknown[0]}'. Run scripts/proofs to list all.", file=sys.stderr)
        return 2
    if exit_code := subprocess.run(["scripts/test-environment", "proofs"], cwd=ROOT, check=False).returncode:
        return exit_code
    failed = [name for name in words if not prove(known[name])]
    return bool(failed)


def print_table(proofs: Iterable[Proof]) -> None:
    record = read_record()
    for proof in proofs:
        last = record.get(proof.name)
        if last is None:
            print(f"{proof.name:24}stale    has never passed")
        else:
            state = "current" if last["hash"] == hash_of(proof) else "stale"
            print(f"{proof.name:24}{state:9}passed on {last['date']} in {last['seconds'] / 60:.0f} min")


def list_stale() -> list[Proof]:
    """List the proofs that have not passed with the present content of what they cover."""
    hashes = {name: last["hash"] for name, last in read_record().items()}
    return [proof for proof in PROOFS if hashes.get(proof.name) != hash_of(proof)]


def read_record() -> dict[str, Pass]:
    try:
        return dict(json.loads(RECORD.read_text()))
    except json.JSONDecodeError as error:
        sys.exit(f"tests/proofs.json is damaged: {error}. After a merge, keep the newer pass of each proof.")


def prove(proof: Proof) -> bool:
    """Run a proof, and record it if it passes."""
    print(f"== {proof.name}", flush=True)
    for reader in (_list_files, _read, _list_helpers):
        reader.cache_clear()  # files may have changed during an earlier proof
    proved = hash_of(proof)  # before the run, so that an edit in the meantime makes the proof stale
    started = time.monotonic()
    # With this variable, pytest could leave tests out.
    environment = {name: value for name, value in os.environ.items() if name != "PYTEST_ADDOPTS"}
    for command in list_commands(proof):
        if subprocess.run(command, cwd=ROOT, env=environment, check=False).returncode:
            print(f"== {proof.name} FAILED. The record is unchanged.", flush=True)
            return False
    seconds = round(time.monotonic() - started)
    today = datetime.now(timezone.utc).date().isoformat()
    record = {**read_record(), proof.name: Pass(hash=proved, date=today, seconds=seconds)}
    RECORD.write_text(json.dumps(record, indent=2, sort_keys=True) + "\n")
    print(f"== {proof.name} passed in {seconds / 60:.0f} min. Commit {RECORD.name}.", flush=True)
    return True


def list_commands(proof: Proof) -> Iterator[list[str]]:
    if proof.tests:
        yield ["scripts/pytest-as-root", f"--numprocesses={proof.labs}", *proof.options, *proof.tests]
    if proof.program:
        yield [".venv/bin/python", "-m", *proof.program]


def hash_of(proof: Proof) -> str:
    """Return a hash of the proof's own definition, and of the names and contents of the files that it covers."""
    digest = hashlib.sha256(repr(proof).encode())
    for path in sorted(list_covered(proof)):
        digest.update(f"\0{path}\0".encode())
        digest.update(_read(path))
    return digest.hexdigest()


def list_covered(proof: Proof) -> set[str]:
    """List the files of the proof's folders of tasks/, its tests, its data, and the helpers that these tests use."""
    named = [f"tasks/{folder}" for folder in proof.tasks]
    named += [test.partition("::")[0] for test in proof.tests]
    named += proof.data
    folders = tuple(f"{name}/" for name in named)
    waiting = {path for path in _list_files() if path in named or path.startswith(folders)}
    covered: set[str] = set()
    while waiting:
        covered |= waiting
        waiting = {helper for path in waiting for helper in _list_helpers(path)} - covered
    return covered


@cache
def _list_files() -> frozenset[str]:
    """List the files that git tracks or would track."""
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "-z"]
    listed = subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout
    return frozenset(path for path in listed.split("\0") if (ROOT / path).is_file())


@cache
def _read(path: str) -> bytes:
    return (ROOT / path).read_bytes()


@cache
def _list_helpers(path: str) -> frozenset[str]:
    """List the files that a list of guards names, or that a module imports, starts or gets its fixtures from."""
    if path.startswith("tests/guards/") and path.endswith(".yaml"):
        return _list_files().intersection(_LISTED_TEST.findall(_read(path).decode()))
    if not (path.startswith(("tests/", "scripts/")) and path.endswith(".py")):
        return frozenset()
    source = _read(path).decode()
    candidates = [f"{folder}/conftest.py" for folder in PurePosixPath(path).parents]
    candidates += [f"{module.replace('.', '/')}.py" for module in _PROGRAM.findall(source)]
    for module, names in _IMPORT.findall(source):
        stem = module.replace(".", "/")
        candidates.append(f"{stem}.py")
        candidates += [f"{stem}/{name}.py" for name in re.findall(r"\w+", names)]
    return _list_files().intersection(candidates)


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end quietly after `| head`
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
