"""Encrypted archives, with the real tar and OpenSSL of this machine."""

from __future__ import annotations

import gzip
import io
import subprocess
import tarfile
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Node, Secret, Stage, bind, hosts
from nornir_stack.connections.plugins import register_connections
from nornir_stack.tasks import maintenance, system
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.maintenance.archives import encryption, pack_and_send
from nornir_stack.tasks.maintenance.archives.list_and_expire import _INSPECT
from nornir_stack.tasks.maintenance.settings import Archive
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from pathlib import Path

SECRET = Secret(literal="the-secret-of-archives-q8Zr1mVx")
NAME = "ctl-20261129T030000Z-0123456789ab.tar.gz"
KEY = "a-private-key-of-the-host"


class Packed:
    """The archive of the host `ctl`, which has one private file. `data` has the settings of all hosts."""

    def __init__(self, folder: Path, data: dict[str, Any], storage_host: str = "keep") -> None:
        self.data = data
        self.key = folder / "etc/key"
        self.key.parent.mkdir(exist_ok=True)
        self.key.write_text(KEY)
        self.key.chmod(0o640)
        self.file = folder / "work" / NAME
        settings = Archive(paths=(str(self.key.parent),), storage_host=storage_host)
        assert self.run(bind(pack_and_send.pack_archive, archive=NAME, settings=settings)) == ""
        self.key.unlink()

    def run(self, task: Any, *, dry_run: bool = False) -> str:
        roles = {"controller" if "openstack" in self.data else "web": ["ctl"], "other": ["keep"]}
        nr = fleet(roles, {name: {"connection": "local", **self.data} for name in ("ctl", "keep")})
        report = Chain("test", Stage("run", [task], hosts("ctl"))).run(nr, dry_run=dry_run)
        assert KEY not in report.to_json()
        return reasons(report)

    def unpack(self, *, dry_run: bool = False) -> str:
        return self.run(bind(maintenance.unpack_archive, archive=str(self.file), path=str(self.key)), dry_run=dry_run)

    def members(self) -> dict[str, bytes]:
        with tarfile.open(self.file) as tar:
            return {member.name: tar.extractfile(member).read() for member in tar if member.isfile()}

    def replace(self, members: dict[str, bytes]) -> None:
        with tarfile.open(self.file, "w:gz") as tar:
            for name, content in members.items():
                member = tarfile.TarInfo(name)
                member.size = len(content)
                tar.addfile(member, io.BytesIO(content))


def own(secret: Secret) -> dict[str, Any]:
    return {"maintenance": {"archive": {"secret": secret}}}


def of_cloud(secret: Secret) -> dict[str, Any]:
    return {"openstack": {"secret": secret}}


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    register_connections()
    monkeypatch.setattr(pack_and_send, "STATE", str(tmp_path / "work"))
    monkeypatch.setattr(pack_and_send, "_PACK", pack_and_send._PACK.replace("command -v virsh", "false"))
    monkeypatch.setattr(encryption, "_WORK", str(tmp_path / "temporary"))
    stand_in(monkeypatch, system.packages, lambda task, **_: Node(task).result())


def test_the_storage_host_can_verify_an_archive_but_not_read_it(tmp_path: Path) -> None:
    packed = Packed(tmp_path, own(SECRET))
    assert sorted(path.name for path in packed.file.parent.iterdir()) == [NAME, f"{NAME}.sha256"]
    members = packed.members()
    assert list(members) == ["extra/format", "extra/key", "encrypted"]
    with pytest.raises(gzip.BadGzipFile):
        gzip.decompress(members["encrypted"])
    shown = subprocess.run(["sh", "-c", _INSPECT, "sh", packed.file], capture_output=True, text=True, check=True).stdout
    assert shown.endswith(f":{encryption.secret_ids(SECRET)[-1]} format 2\n")
    subprocess.run(["sh", "-c", 'sha256sum --quiet -c "$0.sha256"', NAME], cwd=packed.file.parent, check=True)


@pytest.mark.parametrize("declare", [own, of_cloud])
def test_a_file_comes_back_after_changes_of_the_secret(tmp_path: Path, declare) -> None:
    """The archive is from the second of three secrets. No decrypted copy remains."""
    second = next_secret(SECRET)
    packed = Packed(tmp_path, declare(second))
    packed.data = declare(SECRET)
    assert "does not have the secret" in packed.unpack()
    packed.data = declare(next_secret(second))
    assert (packed.unpack(dry_run=True), packed.key.exists()) == ("", False)
    assert packed.unpack() == ""
    assert (packed.key.read_text(), packed.key.stat().st_mode & 0o777) == (KEY, 0o640)
    assert list((tmp_path / "temporary").iterdir()) == []


def test_the_secret_of_the_cloud_still_opens_its_archives(tmp_path: Path) -> None:
    """The operator has declared one for archives since."""
    packed = Packed(tmp_path, of_cloud(SECRET))
    packed.data |= own(Secret(literal="another-secret-of-archives-Wc5Hk2Jd9"))
    assert (packed.unpack(), packed.key.read_text()) == ("", KEY)


def test_a_forged_archive_changes_nothing(tmp_path: Path) -> None:
    packed = Packed(tmp_path, own(SECRET))
    members = packed.members()
    forged = bytearray(members["encrypted"])
    forged[len(forged) // 2] ^= 1
    packed.replace({**members, "encrypted": bytes(forged)})
    assert ("damaged or forged" in packed.unpack(), packed.key.exists()) == (True, False)


def test_each_host_has_its_own_keys(tmp_path: Path) -> None:
    packed = Packed(tmp_path, own(SECRET))
    packed.file = packed.file.rename(packed.file.with_name(NAME.replace("ctl", "keep")))
    assert ("the name of another host" in packed.unpack(), packed.key.exists()) == (True, False)


def test_an_archive_that_stays_on_its_host_is_plain(tmp_path: Path) -> None:
    packed = Packed(tmp_path, own(SECRET), storage_host="ctl")
    assert packed.members()[str(packed.key)[1:]] == KEY.encode()
    assert "unpack it with `tar -xzf`" in packed.unpack()


def test_a_truncated_or_missing_archive_is_refused(tmp_path: Path) -> None:
    packed = Packed(tmp_path, own(SECRET))
    packed.file.write_bytes(packed.file.read_bytes()[:-20])
    assert "is damaged. Copy it again" in packed.unpack()
    packed.file.unlink()
    assert "Copy it from the storage host" in packed.unpack()
