"""The seed disk, read with mtools, fsck and tar."""

from __future__ import annotations

import io
import json
import subprocess
import tarfile
from dataclasses import replace
from ipaddress import ip_interface
from typing import TYPE_CHECKING

import pytest
import yaml  # type: ignore[import-untyped]  # the parser of cloud-init
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nornir_stack.secret import Secret
from nornir_stack.settings import Line
from nornir_stack.tasks.vm.guest.fat12 import fat12_image
from nornir_stack.tasks.vm.guest.seed_disk import UNIT, GuestIdentity, GuestNic, first_boot_files, nocloud, seed_disk
from tests import ROOT
from tests.unit.readers import accepted
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path

_KEY = Secret(literal="-----BEGIN KEY-----\nsecret words\n-----END KEY-----\n")
_NICS = [GuestNic("52:54:00:00:00:01", ip_interface("10.0.0.11/24"), "10.0.0.1"), GuestNic("52:54:00:00:00:02")]
IDENTITY = GuestIdentity(
    "vm1", "0001", _NICS, ["ssh-ed25519 AAAA operator"], _KEY, "ssh-ed25519 BBBB", ["192.0.2.53"], ["example.net"]
)


def read(image: Path, name: str) -> bytes:
    return subprocess.run(["mtype", "-i", str(image), f"::{name}"], check=True, capture_output=True).stdout


def test_file_system_is_valid(tmp_path: Path) -> None:
    """It has the label that cloud-init looks for, and all files have their names and contents."""
    image = tmp_path / "seed"
    image.write_bytes(seed_disk(IDENTITY))
    subprocess.run(["fsck.fat", "-n", str(image)], check=True, capture_output=True)
    assert b"CIDATA" in subprocess.run(["blkid", "-p", str(image)], check=True, capture_output=True).stdout
    assert json.loads(read(image, "meta-data")) == {"instance-id": "0001", "local-hostname": "vm1"}
    config = json.loads(read(image, "user-data").partition(b"\n")[2])
    assert config["ssh_keys"]["ed25519_private"] == _KEY.reveal()
    ethernets = json.loads(read(image, "network-config"))["ethernets"]
    assert ethernets["nic0"]["addresses"] == ["10.0.0.11/24"]
    assert "addresses" not in ethernets["nic1"]
    assert ethernets["nic0"]["nameservers"] == {"addresses": ["192.0.2.53"], "search": ["example.net"]}
    assert "nameservers" not in ethernets["nic1"]  # only the NIC of the default route has them
    assert ethernets["nic0"]["routes"] == [{"to": "0.0.0.0/0", "via": "10.0.0.1"}]


def test_only_root_can_read_keys(tmp_path: Path) -> None:
    """Otherwise sshd refuses the keys."""
    image = tmp_path / "seed"
    image.write_bytes(seed_disk(IDENTITY))
    with tarfile.open(fileobj=io.BytesIO(read(image, "files.tar"))) as tar:
        modes = {entry.name: entry.mode for entry in tar}
        resolver = tar.extractfile("etc/resolv.conf")
        assert resolver is not None
        assert resolver.read() == b"search example.net\nnameserver 192.0.2.53\n"
        network = tar.extractfile("etc/systemd/network/10-nic0.network")
        assert network is not None
        assert b"\nPermanentMACAddress=52:54:00:00:00:01\n" in (text := network.read())
    assert b"Gateway=10.0.0.1\n" in text
    assert modes["etc/ssh/ssh_host_ed25519_key"] == modes["root/.ssh/authorized_keys"] == 0o600
    assert modes["root/.ssh"] == 0o700


def test_same_identity_gives_same_disk() -> None:
    """The disk contains no time and no random value."""
    assert seed_disk(IDENTITY) == seed_disk(IDENTITY)


def test_image_reads_its_seed_disk_at_boot() -> None:
    """The unit is enabled, and the script is executable."""
    with tarfile.open(fileobj=io.BytesIO(first_boot_files())) as tar:
        entries = {entry.name: entry for entry in tar}
    assert entries[f"etc/systemd/system/sysinit.target.wants/{UNIT}"].linkname == f"../{UNIT}"
    assert entries["usr/local/sbin/nornir-stack-seed"].mode == 0o755


def test_files_must_fit() -> None:
    """Nothing is truncated."""
    with pytest.raises(ValueError, match="do not fit"):
        fat12_image("CIDATA", {"big": bytes(1 << 20)})


_NAMES = st.text("abcdefghijklmnopqrstuvwxyz-0123456789", min_size=1, max_size=40).filter(lambda name: name[0] != "-")


@settings(max_examples=12, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(files=st.dictionaries(_NAMES, st.binary(max_size=3000), min_size=1, max_size=5))
def test_all_names_and_sizes_work(tmp_path: Path, files: dict[str, bytes]) -> None:
    """What mtools reads is what was written, and fsck finds no error."""
    image = tmp_path / "disk"
    image.write_bytes(fat12_image("CIDATA", files))
    subprocess.run(["fsck.fat", "-n", str(image)], check=True, capture_output=True)
    assert {name: read(image, name) for name in files} == files


@given(comment=accepted(Line))
def test_cloud_init_reads_the_keys(comment: str) -> None:
    """cloud-init reads the file with PyYAML. An emoji in the comment of a key was an error, and no key could log in to the VM."""
    key = f"ssh-ed25519 AAAA {comment}"
    text = nocloud(replace(IDENTITY, authorized_keys=[key]))["user-data"]
    assert yaml.safe_load(text.encode())["users"][0]["ssh_authorized_keys"] == [key]


@pytest.mark.parametrize("name", ["no", "null", "101"])
def test_cloud_init_reads_the_name_as_text(name: str) -> None:
    """Without quotes, YAML reads these host names as a flag, as nothing and as a number.

    Source: https://github.com/ubicloud/ubicloud/pull/746
    """
    assert yaml.safe_load(nocloud(replace(IDENTITY, name=name))["meta-data"])["local-hostname"] == name


def test_the_seed_is_unpacked_only_at_the_first_boot(tmp_path: Path) -> None:
    """Later it would overwrite the keys and addresses that were changed since. A failed attempt is repeated."""
    shell = Shell(tmp_path, "findmnt", "resize2fs", "blkid", "mount", "umount")
    shell.write({"etc/hostname": "vm1", "proc/sys/kernel/hostname": "", "var/lib/other": ""})
    script = shell.move((ROOT / "tasks/vm/guest/first_boot.sh").read_text(), "/var/lib", "/etc/hostname", "/proc/sys")
    shell.replace("tar", "exit 2")
    assert shell.run(script).returncode == 2
    shell.replace("tar", "")
    assert [shell.run(script).returncode for _ in range(2)] == [0, 0]
    assert len(shell.calls("tar -x")) == 2
