"""The shell scripts that checksum and rename copied disks."""

from __future__ import annotations

import hashlib
import subprocess
from typing import TYPE_CHECKING

from nornir_stack.tasks.vm.migration.manifest import CHECKSUMS
from nornir_stack.tasks.vm.migration.offline_copy import _COMMIT, _UNCOMMITTED
from nornir_stack.tasks.vm.migration.preflight import PARTIAL_SUFFIX

if TYPE_CHECKING:
    from pathlib import Path


def run(script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["sh", "-c", script, "sh", *arguments], check=False, capture_output=True, text=True)


def test_copies_never_replace_other_files(tmp_path: Path) -> None:
    """A second run renames the rest. A missing copy is an error."""
    new, done = tmp_path / "a b", tmp_path / "c"
    (tmp_path / f"a b{PARTIAL_SUFFIX}").write_text("new")
    done.write_text("done")
    assert run(_UNCOMMITTED, PARTIAL_SUFFIX, str(new), str(done)).stdout == f"{new}\n"
    for _ in range(2):
        assert not run(_COMMIT, PARTIAL_SUFFIX, str(new), str(done)).returncode
        assert (new.read_text(), done.read_text()) == ("new", "done")
    (tmp_path / f"c{PARTIAL_SUFFIX}").write_text("other")
    assert run(_UNCOMMITTED, PARTIAL_SUFFIX, str(new), str(done)).stdout == f"{done}\n"
    assert run(_COMMIT, PARTIAL_SUFFIX, str(new), str(done)).returncode
    assert done.read_text() == "done"
    assert run(_COMMIT, PARTIAL_SUFFIX, str(tmp_path / "missing")).returncode


def test_missing_file_has_no_checksum(tmp_path: Path) -> None:
    """Paths may contain spaces."""
    (tmp_path / "a b").write_text("new")
    digest = hashlib.sha256(b"new").hexdigest()
    output = run(CHECKSUMS, f"{tmp_path}/a b", f"{tmp_path}/c").stdout
    assert output == f"{digest} {tmp_path}/a b\nabsent {tmp_path}/c\n"
