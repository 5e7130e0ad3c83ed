"""List and run the proofs of tests/proofs.py. See scripts/proofs."""

from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from scripts.proof_record import RECORD, Pass, add_pass, describe_gate, git, read_gate, read_record
from tests import ROOT
from tests.proofs import CAMPAIGNS, GATE, PARTS

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from tests.proofs import Proof

CLONE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "nornir-stack/proofs"


def main(words: list[str]) -> int:
    """Do what the command line says, and return the exit code."""
    if not words:
        print_table()
        return 0
    if words == ["released"]:
        print(describe_gate())
        return 0
    passed = read_gate()
    known: dict[str, Sequence[Proof]] = {proof.name: [proof] for proof in (*PARTS, *CAMPAIGNS)}
    known |= GATE
    known["gate"] = [part for part in PARTS if part.name not in passed]
    if unknown := [word for word in words if word not in known]:
        print(f"Unknown proof '{unknown[0]}'. Run scripts/proofs to list all.", file=sys.stderr)
        return 2
    return run_in_clone(list(dict.fromkeys(proof for word in words for proof in known[word])))


def print_table() -> None:
    record = read_record()
    for title, proofs in {**GATE, "campaigns": CAMPAIGNS}.items():
        print(title)
        for proof in proofs:
            last = record.get(proof.name)
            state = f"{last['commit'][:8]}  {last['date']} {last['seconds'] / 60:3.0f} min" if last else "has not passed"
            print(f"  {proof.name:24}{state}")


def run_in_clone(proofs: Sequence[Proof]) -> int:
    """Run proofs on the last commit, and return the exit code. The checkout may change meanwhile."""
    commit = git("rev-parse", "HEAD")
    if git("status", "--porcelain", "--", ".", f":!{RECORD}"):
        print("Uncommitted changes are not tested.", flush=True)
    CLONE.mkdir(parents=True, exist_ok=True)
    with CLONE.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"Other proofs are running in {CLONE}. Wait until they end.")
        check_out(commit)
        if exit_code := subprocess.run(["scripts/test-environment", "proofs"], cwd=CLONE, check=False).returncode:
            return exit_code
        failed = [proof.name for proof in proofs if not prove(proof, commit)]
    print(f"== Failed: {', '.join(failed)}." if failed else f"== All have passed. Commit {RECORD.name}.")
    return bool(failed)


def check_out(commit: str) -> None:
    """Give the clone the files of a commit. It keeps its .venv."""
    in_clone = ("-C", str(CLONE))
    git(*in_clone, "init", "--quiet")
    git(*in_clone, "fetch", "--quiet", str(ROOT), "HEAD")
    git(*in_clone, "checkout", "--quiet", "--force", "--detach", commit)
    git(*in_clone, "clean", "--quiet", "--force", "-d")


def prove(proof: Proof, commit: str) -> bool:
    """Run a proof, and record it if it passes."""
    print(f"== {proof.name} on {commit[:8]}", flush=True)
    started = time.monotonic()
    for command in list_commands(proof):
        if subprocess.run(command, cwd=CLONE, check=False).returncode:
            print(f"== {proof.name} FAILED. The record is unchanged.", flush=True)
            return False
    seconds = round(time.monotonic() - started)
    add_pass(proof.name, Pass(commit=commit, date=datetime.now(UTC).date().isoformat(), seconds=seconds))
    print(f"== {proof.name} passed in {seconds / 60:.0f} min.", flush=True)
    return True


def list_commands(proof: Proof) -> Iterator[list[str]]:
    if proof.tests:
        yield ["scripts/pytest-as-root", f"--numprocesses={proof.labs}", *proof.options, *proof.tests]
    if proof.program:
        yield [".venv/bin/python", "-m", *proof.program]


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end quietly after `| head`
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
