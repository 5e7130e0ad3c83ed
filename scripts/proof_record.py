"""The record of the last pass of each proof, and whether it allows a release."""

import json
import subprocess
import sys
from typing import TypedDict

from scripts.release import read_version
from tests import ROOT
from tests.proofs import PARTS

RECORD = ROOT / "tests/proofs.json"
_CODE = (".", ":!tests/proofs.json", ":!*.md", ":!docs")


class Pass(TypedDict):
    """The last pass of a proof. The date is in UTC."""

    commit: str
    date: str
    seconds: int


def read_record() -> dict[str, Pass]:
    try:
        return dict(json.loads(RECORD.read_text()))
    except json.JSONDecodeError as error:
        sys.exit(f"tests/proofs.json is damaged: {error}. After a merge, keep the newer pass of each proof.")


def add_pass(name: str, new: Pass) -> None:
    RECORD.write_text(json.dumps({**read_record(), name: new}, indent=2, sort_keys=True) + "\n")


def read_gate() -> dict[str, str]:
    """Return the commit of each part that has passed with the present version, in the history of the last commit."""
    record = read_record()
    commits = {part.name: record[part.name]["commit"] for part in PARTS if part.name in record}
    known = {commit for commit in commits.values() if _succeeds("merge-base", "--is-ancestor", commit, "HEAD")}
    present = {commit for commit in known if _read_version(commit) == _read_version("HEAD")}
    return {name: commit for name, commit in commits.items() if commit in present}


def describe_gate() -> str:
    """Return the release notes about the gate. Exit with the reason if it does not allow a release of the last commit."""
    passed = read_gate()
    if missing := [part.name for part in PARTS if part.name not in passed]:
        sys.exit(f"These parts have not passed with this version: {', '.join(missing)}. Run: scripts/proofs gate")
    on_this_code = [_succeeds("diff", "--quiet", commit, "HEAD", "--", *_CODE) for commit in passed.values()]
    if not any(on_this_code):
        sys.exit("The code has changed since the last pass. Run the parts that exercise the change: scripts/proofs NAME...")
    if all(on_this_code):
        return "The whole gate of tests has passed on the code of this release."
    lines = [f"- `{name}`: {commit[:8]}" for name, commit in passed.items()]
    return "\n".join(["The code was repaired during the gate of tests. Its parts have passed on these commits:", "", *lines])


def git(*words: str) -> str:
    return subprocess.run(["git", *words], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def _succeeds(*words: str) -> bool:
    return subprocess.run(["git", *words], cwd=ROOT, check=False, capture_output=True).returncode == 0


def _read_version(commit: str) -> str:
    return read_version(git("show", f"{commit}:setup.cfg"))
