"""The scripts for copies in a bucket, with the real rclone and a folder as its storage."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.backups.bucket import RCLONE, UPLOAD

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.heavy
OLD, BROKEN, NEW = "20261101T000000Z-full", "20261102T000000Z-full", "20261103T000000Z-full"


@pytest.mark.parametrize("password", ["", "pass word"])
def test_the_rest_of_an_interrupted_upload_is_deleted(tmp_path: Path, password: str) -> None:
    """After an upload the bucket has only complete copies. Folders of others stay. A second run changes nothing."""
    program = f"#!/bin/sh\nexport RCLONE_CONFIG_STORE_TYPE=alias RCLONE_CONFIG_STORE_REMOTE={tmp_path}\nexec {shutil.which('rclone')} "
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/rclone").write_text(f'{program}"$@"\n')
    (tmp_path / "bin/rclone").chmod(0o755)
    for label in (OLD, BROKEN, NEW):
        (tmp_path / "local" / label / "data").mkdir(parents=True)
        for name in ("manifest.json", "data/info"):
            (tmp_path / "local" / label / name).write_text("{}")

    def upload(*labels: str) -> list[str]:
        words = ["sh", "-c", RCLONE + UPLOAD, "sh", "http://s3", "r", "key", "backups/shop", str(tmp_path / "local"), *labels]
        env = {**os.environ, "PATH": f"{tmp_path}/bin:{os.environ['PATH']}"}
        subprocess.run(words, input=f"{password}\nsecret\n", env=env, text=True, check=True)
        return sorted(path.name for path in (tmp_path / "backups/shop").iterdir())

    assert upload(OLD, BROKEN) == [OLD, BROKEN]
    for manifest in (tmp_path / "backups/shop" / BROKEN).glob("manifest.json*"):
        manifest.unlink()
    (tmp_path / "backups/shop/photos").mkdir()
    (tmp_path / "backups/shop/photos/a").write_text("a")
    for _ in range(2):
        assert upload(NEW) == [OLD, NEW, "photos"]
