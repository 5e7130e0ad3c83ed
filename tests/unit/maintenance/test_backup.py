"""`maintenance.backup`: which archives are created, confirmed, verified and deleted."""

from __future__ import annotations

import io
import subprocess
import tarfile
from typing import TYPE_CHECKING

from nornir.core.inventory import Defaults, Groups, Host, Hosts, Inventory

from nornir_stack import validation as schema
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.maintenance.archives.list_and_expire import (
    CONTENT,
    ArchiveStatus,
    StoredArchive,
    archive_name,
    archives_stored_on,
    expected_backups,
    expired_archives,
    parse_archive_status,
    tar_paths,
)
from nornir_stack.tasks.maintenance.archives.pack_and_send import STORE
from nornir_stack.tasks.maintenance.backup import archive_problems, backup_blockers
from nornir_stack.tasks.maintenance.settings import Archive, Backup, Care

if TYPE_CHECKING:
    from pathlib import Path

NOW, TIME, DIGEST, OTHER = 1_796_000_000.0, "20261129T030000Z", "0123456789ab", "ba9876543210"
ON = Archive(storage_host="keep1", keep=2)


def kept(node: str, number: int, digest: str = DIGEST, hours: float = 1, mode: str = "600") -> StoredArchive:
    time = f"202611{number:02}T030000Z"
    path = f"/var/backups/site/{node}/{node}-{time}-{digest}.tar.gz"
    return StoredArchive(path, node, time, digest, NOW - hours * 3600, 2000, mode)


def sight(digest: str = DIGEST, wanted: Archive | None = ON, keeper: str = "keep1", *archives: StoredArchive) -> ArchiveStatus:
    return ArchiveStatus(NOW, TIME, digest, archives, wanted, keeper)


def keeper(*archives: StoredArchive) -> ArchiveStatus:
    return sight("", None, "keep1", *archives)


def test_oldest_archives_are_deleted() -> None:
    """`keep` archives of each host stay, including the new one."""
    archives = [kept("ctl", 1), kept("ctl", 2), kept("net", 1), kept("ctl", 3)]
    assert expired_archives(archives, {"ctl": 2, "net": 2}) == [archives[0].path]
    assert expired_archives(archives, {"ctl": 2, "net": 2}, ["ctl", "net"]) == [archives[0].path, archives[1].path]
    assert expired_archives(archives, {"net": 1}) == []


def test_a_new_archive_comes_after_all_others() -> None:
    """The clock is in the second of the newest archive, or before it."""
    names = [archive_name("ctl", sight(), [kept("ctl", day), kept("net", 30)]) for day in (28, 29, 30)]
    assert [name.split("-")[1] for name in names] == [TIME, "20261129T030001Z", "20261130T030001Z"]


def test_paths_that_an_archive_lacks() -> None:
    """Not each host has the default paths. A mounted folder is packed if it is declared itself."""
    settings = Archive(paths=("/root/.ssh", "/srv/", "/srv/own", "/opt/app"))
    text = "absent /root/.ssh\nabsent /opt/app\nmount /\nmount /srv\nmount /srv/own\nmount /srv/data\nmount /srv2\n"
    left_out = parse_archive_status(text, settings, "keep1").left_out
    assert left_out == ("/opt/app, which does not exist", "/srv/data, which is another file system")


def test_inventory_without_archives_is_refused() -> None:
    """A host that does not answer may have one."""
    assert "No host has 'maintenance: archive:'" in backup_blockers(Survey({"ctl": keeper()}))[0]
    assert backup_blockers(Survey({"ctl": keeper()}, {"net": "unreachable"})) == []


def test_missing_archive_is_an_error() -> None:
    """A missing archive is an error, and so is an archive that other users can read."""
    name = kept("ctl", 28).path.rpartition("/")[2]
    wanted = {"ctl": ("keep1", name)}
    assert archive_problems(Survey({"keep1": keeper(kept("ctl", 28))}), wanted) == []
    assert archive_problems(Survey({"keep1": keeper()}), wanted) == ["ctl: its new archive is missing on keep1."]
    (problem,) = archive_problems(Survey({"keep1": keeper(kept("ctl", 28, mode="644"))}), wanted)
    assert "has the mode 644 instead of 600" in problem


def test_parse_archive_status() -> None:
    """Files with other names are ignored. Names of hosts may have dashes."""
    one = "/srv/a b/ctl-1/ctl-1-20261128T030000Z-0123456789ab.tar.gz"
    text = f"now 1796000000 {TIME}\ndigest {DIGEST}ffff  -\nkept 5.5 2000 600 {one}\nkept 5 1 600 /srv/x/ctl-1/other.tar.gz\n"
    assert parse_archive_status(text, ON, "keep1") == ArchiveStatus(
        NOW, TIME, DIGEST, (StoredArchive(one, "ctl-1", "20261128T030000Z", DIGEST, 5.5, 2000, "600"),), ON, "keep1"
    )
    assert tar_paths(ON) == ["etc", "root/.ssh", "var/spool/cron"]
    assert tar_paths(None) == []


def test_health_check_expects_archives_on_the_storage_host() -> None:
    """A storage host has the archives of all hosts that name it, and its own if it names no other."""
    own = {"ctl": {"storage_host": "keep1"}, "keep1": {"folder": "/srv/own"}, "net": None}
    hosts = Hosts(
        {
            name: Host(name, data={"maintenance": {"archive": value}} if value else {}, defaults=Defaults())
            for name, value in own.items()
        }
    )
    inventory = Inventory(hosts, Groups(), Defaults())
    assert expected_backups(inventory, "keep1") == {
        "of ctl": Backup(files="/var/backups/site/ctl/*.tar.gz"),
        "of keep1": Backup(files="/srv/own/keep1/*.tar.gz"),
    }
    assert archives_stored_on(inventory, "ctl") == {}
    (finding,) = Care.check({"ctl": Care(archive=Archive(storage_host="keep"))}, inventory)
    assert (finding.field, finding.text) == ("archive.storage_host", "Unknown host 'keep'. Did you mean 'keep1'?")


def test_archives_are_outside_the_archived_paths() -> None:
    """Otherwise each archive would include the older ones."""
    _, complaints = schema.validate(Care, {"archive": {"paths": ["/var/"], "folder": "/var/backups/site"}})
    assert complaints[0].text == "The folder /var/backups/site is in the archived path /var/. Choose a folder outside it."


def test_incomplete_archive_gets_no_name(tmp_path: Path) -> None:
    """If the disk becomes full during the copy, nothing remains that a later run could use as an archive."""
    came, shelf, programs = (tmp_path / name for name in ("came", "shelf/ctl", "programs"))
    for folder in (came, shelf, programs):
        folder.mkdir(parents=True)
    with tarfile.open(came / "ctl.tar.gz", "w:gz") as archive:
        for name in ("came", "shelf"):
            archive.add(tmp_path / name, name, recursive=False)
    subprocess.run(["sh", "-c", "sha256sum ctl.tar.gz >ctl.tar.gz.sha256"], cwd=came, check=True)
    words = ["sh", "-c", STORE, "sh", str(came), "ctl.tar.gz", str(shelf)]
    (programs / "mv").write_text('#!/bin/sh\nshift $(($# - 2))\nhead -c 9 "$1" >"$2"; exit 1\n')
    (programs / "mv").chmod(0o755)
    (programs / "chown").symlink_to("/bin/true")  # only root may change the owner
    full = subprocess.run(words, env={"PATH": f"{programs}:/usr/bin:/bin"}, capture_output=True, check=False)
    assert (full.returncode, list(shelf.iterdir())) == (1, [])
    (programs / "mv").unlink()
    subprocess.run(words, env={"PATH": f"{programs}:/usr/bin:/bin"}, capture_output=True, check=True)
    assert [path.name for path in shelf.iterdir()] == ["ctl.tar.gz"]


def test_broken_link_is_packed(tmp_path: Path) -> None:
    """Paths that do not exist are left out."""
    (tmp_path / "extra").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "gone")
    paths = [str(tmp_path / name)[1:] for name in ("link", "gone")]
    script = f'{CONTENT}\npack "$@"'
    done = subprocess.run(["sh", "-c", script, "sh", str(tmp_path / "extra"), *paths], capture_output=True, check=True)
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        assert archive.getnames() == [paths[0], "extra"]


def test_target_of_a_link_is_packed(tmp_path: Path) -> None:
    """Somebody moved a declared folder to a larger disk, and left a link."""
    (tmp_path / "extra").mkdir()
    (tmp_path / "disk").mkdir()
    (tmp_path / "disk" / "data").write_text("precious")
    (tmp_path / "link").symlink_to(tmp_path / "disk")
    words = [str(tmp_path / "extra"), str(tmp_path / "link")[1:]]
    done = subprocess.run(["sh", "-c", f'{CONTENT}\npack "$@"', "sh", *words], capture_output=True, check=True)
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        assert archive.extractfile(str(tmp_path / "disk" / "data")[1:]).read() == b"precious"  # type: ignore[union-attr]
        assert archive.getmember(words[1]).issym()
