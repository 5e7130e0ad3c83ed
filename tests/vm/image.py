"""Disk images of test VMs, built from Debian's packages."""

from __future__ import annotations

import uuid
from contextlib import contextmanager
from typing import TYPE_CHECKING

from nornir_stack.lab import host_system
from nornir_stack.lab.host_system import run
from nornir_stack.lab.images import BASE_PACKAGES, bootstrap, cached_build

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

KERNEL_PACKAGES = ("initramfs-tools", "linux-image-cloud-amd64")


def build_vm_tree(suite: str, packages: tuple[str, ...], on_progress: Callable[[str], None]) -> Path:
    """Build a folder with a Debian that has a kernel, systemd, sshd and `packages`.

    It was never booted. The links `vmlinuz` and `initrd.img` are in its top folder.
    """
    names = tuple(sorted({*BASE_PACKAGES, *KERNEL_PACKAGES, *packages}))
    with cached_build("guest", suite, *names) as (tree, new):
        if new is not None:
            on_progress(f"building the VM image of {suite} (once, two minutes)")
            bootstrap(new, suite, names)
    return tree


@contextmanager
def overlay_mount(tree: Path, folder: Path) -> Iterator[Path]:
    """Mount a writable overlay over `tree`, which stays unchanged. `folder` holds the overlay's files."""
    upper, work, merged = (folder / name for name in ("upper", "work", "merged"))
    for each in (upper, work, merged):
        each.mkdir(parents=True)
    layers = f"lowerdir={tree},upperdir={upper},workdir={work}"
    run("mount", "-t", "overlay", "overlay", "-o", layers, str(merged))
    try:
        yield merged
    finally:
        host_system.unmount(merged)


def write_vm_files(root: Path, name: str, address: str, *, authorized: str, host_key: str) -> None:
    """Write the files that make the system in `root` the VM `name`. Call it before the first boot.

    Args:
        root: The top folder of the VM's system.
        name: The host name.
        address: The address of eth0 with its prefix. The kernel needs the parameter `net.ifnames=0`.
        authorized: The public key that can log in as root.
        host_key: The private key of sshd.
    """
    files = {
        "etc/hostname": (0o644, f"{name}\n"),
        "etc/hosts": (0o644, f"127.0.0.1 localhost\n127.0.1.1 {name}\n::1 localhost ip6-localhost ip6-loopback\n"),
        "etc/machine-id": (0o444, uuid.uuid4().hex + "\n"),
        "root/.ssh/authorized_keys": (0o600, authorized),
        "etc/ssh/ssh_host_ed25519_key": (0o600, host_key),
        "etc/systemd/network/10-eth0.network": (
            0o644,
            f"[Match]\nName=eth0\n\n[Network]\nAddress={address}\nLinkLocalAddressing=no\n",
        ),
    }
    for relative, (mode, text) in files.items():
        path = root / relative
        path.parent.mkdir(mode=0o700 if path.parent.name == ".ssh" else 0o755, parents=True, exist_ok=True)
        path.touch(mode=0o600)
        path.write_text(text)
        path.chmod(mode)


def write_disk(root: Path, image: Path, *, free_mib: int) -> None:
    """Write all files in `root`, also those of mounted file systems, to an ext4 file system in the sparse file `image`."""
    used = int(run("du", "--summarize", "--block-size=1M", str(root)).split()[0])
    size = used + used // 8 + free_mib  # inodes, journal and bitmaps need an eighth
    write_ext4(root, image, size)


def write_ext4(root: Path, image: Path, mib: int) -> None:
    """Write all files in `root` to an ext4 file system of this size (mke2fs(8))."""
    run("mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=1", "-m", "0", "-d", str(root), str(image), f"{mib}M")
