"""The encryption of backups, by the real rclone."""

from __future__ import annotations

import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack import RefusedError, Secret
from nornir_stack.secret import reveal
from nornir_stack.tasks.galera.backups.encryption import DECRYPT, ENCRYPT, with_password
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.heavy
PASSWORD = "-pass word \\ $HOME"
FILES = {"data.tar.zst": b"rows", "binlogs/mysql-bin.000001": b"events", "tables/results.txt": b"", "manifest.json": b"{}"}


def run(script: str, folder: Path, password: str = PASSWORD) -> int:
    galera = {"cluster_name": "t", "address": "10.0.0.1"} | ({"backup_password": Secret(literal=password)} if password else {})
    command = with_password(fleet({"db": ["db1"]}, {"db1": {"galera": galera}}).inventory, script, str(folder), label="test")
    return subprocess.run(command.argv, input=reveal(command.stdin or ""), check=False).returncode


def content(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    """Return an encrypted backup."""
    for name, data in FILES.items():
        (tmp_path / "a backup" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "a backup" / name).write_bytes(data)
    assert run(ENCRYPT, tmp_path / "a backup") == 0
    return tmp_path / "a backup"


def test_only_the_password_opens_a_backup(backup: Path) -> None:
    """The manifest stays readable. Another password gives none of the other files."""
    assert set(content(backup)) == {name if name == "manifest.json" else f"{name}.bin" for name in FILES}
    other = shutil.copytree(backup, backup.parent / "other")
    run(DECRYPT, other, "another password")
    assert not any(data for name, data in content(other).items() if name != "manifest.json")
    assert run(DECRYPT, backup.parent) == 0
    assert content(backup) == FILES


def test_a_password_has_one_line(tmp_path: Path) -> None:
    """Without a password, a script reads an empty one. It would read only the first line of a longer one."""
    assert run('[ -z "$password" ]', tmp_path, "") == 0
    with pytest.raises(RefusedError, match="has several lines"):
        run(":", tmp_path, "first line\nsecond line")
