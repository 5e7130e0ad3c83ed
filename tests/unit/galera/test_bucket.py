"""The scripts for copies in a bucket, with the real rclone and a folder as its storage."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.backups.bucket import _DELETE, _DOWNLOAD, LIST_BUCKET, LIST_LOCKED, RCLONE, UPLOAD, WRITE_NOTES
from nornir_stack.tasks.galera.backups.catalog import LockedCopy, parse_store
from nornir_stack.tasks.galera.backups.encryption import password_lines
from nornir_stack.tasks.galera.backups.integrity import CHECK_IN_BUCKET, remove_damaged
from nornir_stack.tasks.galera.backups.locked_copies import format_notes, parse_locked
from tests.unit.galera.stored_cluster import LABEL, LAST_POSITION, OLD_STORE, SAMPLES, StoredCluster, write_programs

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.heavy
OLD, BROKEN, NEW = "20261101T000000Z-full", "20261102T000000Z-full", "20261103T000000Z-full"


@pytest.fixture
def run(tmp_path: Path):
    """Return a function that runs a script on the bucket."""
    program = f"export RCLONE_CONFIG_STORE_TYPE=alias RCLONE_CONFIG_STORE_REMOTE={tmp_path}\nexec {shutil.which('rclone')} "
    write_programs(tmp_path / "bin", {"rclone": f'{program}"$@"'})

    def run_script(password: str, script: str, *values: object) -> str:
        words = ["sh", "-c", RCLONE + script, "sh", "http://s3", "r", "key", "backups/shop", *map(str, values)]
        env = {**os.environ, "PATH": f"{tmp_path}/bin:{os.environ['PATH']}"}
        return subprocess.check_output(words, input=f"{password_lines(password)}secret\n", env=env, text=True)

    return run_script


def fill_bucket(folder: Path, run, password: str) -> None:
    """Upload a backup. Then both members copy their logs after it, with the key of this stream."""
    cluster = StoredCluster(folder / "local")
    shutil.rmtree(cluster.home / LABEL / "stream")
    run(password, UPLOAD, cluster.home, "", LABEL)
    cluster.stream_to_bucket(("http://s3", "r", "key", "backups/shop"), password, "secret", folder / "bin")


def test_copies_with_another_password(tmp_path: Path, run) -> None:
    """They are listed with their notes, and deleted whole. The notes do not disturb their own password."""
    fill_bucket(tmp_path, run, "old")
    assert parse_locked(run("new", LIST_LOCKED, "shop", "gone")) == (LockedCopy("shop", LABEL),)
    bucket = parse_store(run("old", LIST_BUCKET), is_bucket=True)
    (copy,) = bucket.backups
    run("old", WRITE_NOTES, "owner.1", *format_notes(bucket, copy.origin, ("a1", "b2")), "2 a later format")
    assert parse_store(run("old", LIST_BUCKET), is_bucket=True).backups == (copy,)
    assert parse_locked(run("new", LIST_LOCKED, "shop")) == (LockedCopy("shop", LABEL, "", copy.finished, ("a1", "b2")),)
    run("new", _DELETE, LABEL)
    assert [path.name for path in (tmp_path / "backups").rglob("*") if path.is_file()] == ["owner.1"]


def test_the_bucket_of_release_0_1(tmp_path: Path, run) -> None:
    """Its members encrypted marks and parts with the password itself."""
    run("pass word", UPLOAD, OLD_STORE, "", LABEL)
    bucket = parse_store(run("pass word", LIST_BUCKET), is_bucket=True)
    assert [(stream.time > 0, stream.problem) for stream in bucket.streams] == [(True, "")]
    assert remove_damaged(bucket, run("pass word", CHECK_IN_BUCKET, 1 << 20, LABEL)) == bucket
    run("pass word", _DOWNLOAD, tmp_path / "got", f"{LABEL}/data*", f"{LABEL}/stream/parts")
    for path in (*OLD_STORE.glob("*/stream/parts/*"), *OLD_STORE.glob("*/data/*"), OLD_STORE / LABEL / "data.tar.zst"):
        assert (tmp_path / "got" / path.relative_to(OLD_STORE)).read_bytes() == path.read_bytes()


@pytest.mark.parametrize("password", ["", "pass word"])
def test_damage_in_the_bucket(tmp_path: Path, run, password: str) -> None:
    """A file that cannot be decrypted is named like any other damage, and the others can still be downloaded."""
    assert parse_store(run(password, LIST_BUCKET), is_bucket=True).backups == ()
    fill_bucket(tmp_path, run, password)
    bucket = parse_store(run(password, LIST_BUCKET), is_bucket=True)
    assert (len(bucket.backups), [stream.position for stream in bucket.streams]) == (1, [LAST_POSITION] * 2)
    assert remove_damaged(bucket, run(password, CHECK_IN_BUCKET, 1 << 20, LABEL)) == bucket

    copy = tmp_path / "backups/shop" / LABEL
    for path in (min(copy.glob("stream/parts/*")), *copy.glob("manifest.json*")):
        path.write_bytes(path.read_bytes()[:99] + b"XXXXXXXX" + path.read_bytes()[107:])
    checked = remove_damaged(bucket, run(password, CHECK_IN_BUCKET, 1 << 20, LABEL))
    assert [stream.problem for stream in checked.streams] == [f"part 1 in {LABEL}/stream/parts is missing or damaged", ""]
    assert list(parse_store(run(password, LIST_BUCKET), is_bucket=True).damaged) == [LABEL]
    run(password, _DOWNLOAD, tmp_path / "got", f"{LABEL}/stream/parts", f"{LABEL}/stream/parts.db1")
    (part,) = (tmp_path / "got" / LABEL).glob("stream/parts.db1/*")
    assert part.read_bytes() == (SAMPLES / "members/db1/mysql-bin.000003").read_bytes()


@pytest.mark.parametrize("password", ["", "pass word"])
def test_the_empty_folders_of_a_deleted_backup_are_not_damage(tmp_path, run, password):
    """SeaweedFS lists them for some time. A backup that has lost all files but one part is still damaged."""
    fill_bucket(tmp_path, run, password)
    copy = tmp_path / "backups/shop" / LABEL
    part = min(copy.glob("stream/parts/*"))
    for path in [path for path in copy.rglob("*") if path.is_file() and path != part]:
        path.unlink()
    assert list(parse_store(run(password, LIST_BUCKET), is_bucket=True).damaged) == [LABEL]
    part.unlink()
    bucket = parse_store(run(password, LIST_BUCKET), is_bucket=True)
    assert (bucket.damaged, bucket.streams) == ({}, ())


@pytest.mark.parametrize("password", ["", "pass word"])
def test_the_rest_of_an_interrupted_upload_is_deleted(tmp_path: Path, run, password: str) -> None:
    """After an upload the bucket has only complete copies. Folders of others stay. A second run changes nothing."""
    for label in (OLD, BROKEN, NEW):
        (tmp_path / "local" / label / "data").mkdir(parents=True)
        for name in ("manifest.json", "data/info"):
            (tmp_path / "local" / label / name).write_text("{}")

    def upload(*labels: str) -> list[str]:
        run(password, UPLOAD, tmp_path / "local", "", *labels)
        return sorted(path.name for path in (tmp_path / "backups/shop").iterdir())

    assert upload(OLD, BROKEN) == [OLD, BROKEN]
    for manifest in (tmp_path / "backups/shop" / BROKEN).glob("manifest.json*"):
        manifest.unlink()
    (tmp_path / "backups/shop/photos").mkdir()
    (tmp_path / "backups/shop/photos/a").write_text("a")
    for _ in range(2):
        assert upload(NEW) == [OLD, NEW, "photos"]
