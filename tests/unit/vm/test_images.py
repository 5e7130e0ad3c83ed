"""The scripts that fetch and build images, in a real shell."""

from __future__ import annotations

import hashlib
import os
import signal
import struct
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.vm import images
from nornir_stack.tasks.vm.guest.ovs_bridges import _NIC_NAMES
from nornir_stack.tasks.vm.images import image_files
from nornir_stack.tasks.vm.settings import Image

if TYPE_CHECKING:
    from pathlib import Path


def header(version: int = 3, backing: int = 0, features: int = 0) -> bytes:
    """Write the first bytes of a qcow2 image (QEMU's docs/interop/qcow2.txt)."""
    return struct.pack(">4sIQI", b"QFI\xfb", version, backing, 0).ljust(72, b"\0") + struct.pack(">Q", features) + bytes(24)


def fetch(folder: Path, content: bytes, digest: str = "") -> tuple[int, str]:
    source = folder / "source image"
    source.write_bytes(content)
    arguments = [str(folder / "image"), str(source), digest or hashlib.sha256(content).hexdigest()]
    result = subprocess.run(["sh", "-c", images._FETCH, "sh", *arguments], check=False, capture_output=True, text=True)
    assert sorted(each.name for each in folder.iterdir()) == ["image.qcow2"] * (not result.returncode) + ["source image"]
    return result.returncode, result.stderr


@pytest.mark.parametrize(
    ("content", "text"),
    [
        (header(), ""),
        (header(2), ""),
        (header(features=1), ""),
        (header(backing=104), "has a backing file. The image was not installed"),
        (header(2, backing=104), "has a backing file. The image was not installed"),
        (header(features=4), "has an external data file. The image was not installed"),
        (header(features=5), "has an external data file. The image was not installed"),
        (bytes(512), "is not a qcow2 image. The image was not installed"),
        (b"", "is not a qcow2 image. The image was not installed"),
    ],
)
def test_image_cannot_refer_to_files_of_the_hypervisor(tmp_path: Path, content: bytes, text: str) -> None:
    """Otherwise a VM could read any file, such as /etc/shadow. A refused image is deleted."""
    status, error = fetch(tmp_path, content)
    assert (bool(status), text in error) == (bool(text), True)


def test_checksum_must_match(tmp_path: Path) -> None:
    """An incomplete download is deleted."""
    status, error = fetch(tmp_path, header(), "a" * 64)
    assert (status, "has the SHA-256 checksum" in error) == (1, True)


@pytest.mark.parametrize("script", [images._FETCH, images._BUILD])
def test_interrupted_script_leaves_no_files(tmp_path: Path, script: str) -> None:
    """An incomplete image has gigabytes. The next run deletes what a killed one left."""
    pool, endless, programs = tmp_path / "pool", tmp_path / "endless", tmp_path / "bin"
    (pool / "image.killed.new").mkdir(parents=True)
    os.utime(pool / "image.killed.new", (0, 0))
    os.mkfifo(endless)
    programs.mkdir()
    (programs / "mmdebstrap").write_text(f"#!/bin/sh\nexec cat {endless}\n")
    (programs / "mmdebstrap").chmod(0o755)
    arguments = [str(endless), "a" * 64] if script == images._FETCH else ["root", "bookworm", "dbus", "http://m/debian", "/k"]
    running = subprocess.Popen(
        ["sh", "-c", script, "sh", f"{pool}/image", *arguments],
        stdin=subprocess.DEVNULL,
        start_new_session=True,
        env={**os.environ, "PATH": f"{programs}:{os.environ['PATH']}"},
    )
    with endless.open("w"):  # waits until the script reads
        assert [*pool.iterdir()]
        os.killpg(running.pid, signal.SIGTERM)
        running.wait()
    assert [*pool.iterdir()] == []


def test_changed_declaration_is_a_new_image() -> None:
    """The name depends on the contents. A VM always starts from the declared image."""
    assert image_files(Image(), "/i") == image_files(Image(), "/i")
    assert image_files(Image(), "/i").disk != image_files(Image(packages=("lvm2",)), "/i").disk
    assert image_files(Image(source="/x.qcow2", sha256="a" * 64), "/i").kernel == ""


def test_bridges_and_vlans_are_not_nics(tmp_path: Path) -> None:
    """They have the MAC address of their NIC, but no device."""
    for name in ("eth2", "eth2.100", "public"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "address").write_text("52:54:00:00:00:01\n")
    (tmp_path / "eth2" / "device").mkdir()
    result = subprocess.run(["sh", "-c", _NIC_NAMES, "sh", str(tmp_path)], check=True, capture_output=True, text=True)
    assert result.stdout == "52:54:00:00:00:01 eth2\n"
