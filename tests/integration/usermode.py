"""VMs with their own kernel on a lab's bridge. They can use LVM, iSCSI, bonds and Nova, which containers cannot.

The kernel is Debian's user-mode Linux (package user-mode-linux). It is a process of this machine, needs no KVM, and takes a
fifth of the time of QEMU's processor emulation. Packages are installed into the disk images on this machine.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import ConnectionOptions, Group, Host, ParentGroups

from nornir_stack.lab.host_system import run, wait_for
from nornir_stack.lab.images import BASE_PACKAGES, bootstrap, cached_build
from nornir_stack.lab.keys import create_key_pair
from tests.vm import image, qemu

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from typing import Any

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

KERNEL = "linux.uml"
MODULES = Path("/usr/lib/uml/modules")
SECOND_DISK = "/dev/ubdb"
_OWN = frozenset({"ssh.service", "systemd-networkd.service"})
_ALIEN = "qemu-system-*"
_KEPT = "qemu-system-x86_64"
_FREE_MIB = 2048
_BOOT_SECONDS = 900.0
_WORDS = ("root=/dev/ubda", "rw", "con=null", "con0=null,fd:1", "panic=-1")
# The VM restarts its own process. Sometimes a signal then kills it, because no process handles the signal any longer.
_AGAIN = """
ulimit -c 0
until "$@"; do tail -n 20 "$0" | grep -q "reboot: Restarting system" || exit 1; done
"""
_PATIENT = {"etc/cinder/cinder.conf": ("backend_stats_polling_interval = 3600",), "etc/nova/nova.conf": ()}


@dataclass(frozen=True)
class Machine:
    """A VM: its number in the lab, name, address, disks, the file with its host key, and the file with its console output."""

    number: int
    name: str
    address: str
    known_hosts: Path
    disks: tuple[Path, ...]
    console: Path


@cache
def reason_against() -> str:
    """Return why such a VM cannot run on this machine, or ''.

    Without a root file system the kernel starts, reports this and ends.
    """
    if not shutil.which(KERNEL):
        return f"{KERNEL} is not here: install user-mode-linux"
    argv = ("sh", "-c", 'ulimit -c 0; exec timeout -s KILL 60 "$@"', "sh", KERNEL, "mem=64M", "con=null", "con0=null,fd:1")
    done = subprocess.run(argv, check=False, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return "" if b"Unable to mount root fs" in done.stdout else "Linux for user mode does not boot here"


def made(
    lab: Lab,
    folder: Path,
    name: str,
    packages: Sequence[str],
    *,
    suite: str = "bookworm",
    more_mib: int = 0,
    number: int = 0,
    files: Mapping[str, str | Path] = MappingProxyType({}),
) -> Machine:
    """Create the VM's disks in `folder`: a Debian with `packages`, whose services are disabled, and an empty second disk.

    `files` maps paths in the VM to a text, or to a file of this machine. The test is skipped if no VM can run.
    """
    if reason := reason_against():
        pytest.skip(reason)
    tree = tree_of(packages, suite)
    host_key = create_key_pair(folder / "host_key")
    address = str(lab.spec.network[100 + number])
    (folder / "known_hosts").write_text(f"{address} {' '.join(host_key.split()[:2])}\n")
    with image.overlay_mount(tree, folder / "overlay") as root:
        image.write_vm_files(
            root,
            name,
            f"{address}/{lab.spec.network.prefixlen}",
            authorized=(lab.spec.state / "id_ed25519.pub").read_text(),
            host_key=(folder / "host_key").read_text(),
        )
        _quiet(root)
        shutil.copytree(MODULES, root / "lib/modules", dirs_exist_ok=True)
        for where, source in files.items():
            place = root / where.lstrip("/")
            place.parent.mkdir(parents=True, exist_ok=True)
            if isinstance(source, str):
                place.write_text(source)
            else:
                shutil.copyfile(source, place)
        image.write_disk(root, folder / "root.img", free_mib=_FREE_MIB)
    disks = [folder / "root.img"]
    if more_mib:
        disks.append(folder / "more.img")
        with disks[-1].open("wb") as file:
            file.truncate(more_mib << 20)
    return Machine(number, name, address, folder / "known_hosts", tuple(disks), folder / "console")


def tree_of(packages: Sequence[str], suite: str = "bookworm") -> Path:
    """Return a Debian with these packages. It is built once."""
    names = tuple(sorted({*BASE_PACKAGES, *packages}))
    with cached_build("machine", suite, *names) as (wanted, new):
        if new is not None:
            bootstrap(new, suite, names)
    return wanted


def _quiet(root: Path) -> None:
    """Disable services until a test configures them. Remove the iSCSI name, which would be the same in all VMs."""
    system = root / "etc/systemd/system"
    for unit in (*(system / "multi-user.target.wants").iterdir(), *(system / "sockets.target.wants").glob("*iscsi*")):
        if unit.name not in _OWN:
            unit.unlink(missing_ok=True)
    (root / "etc/iscsi/initiatorname.iscsi").unlink(missing_ok=True)
    for path, more in _PATIENT.items():
        if (root / path).exists():
            _patient(root / path, *more)
    for name in ("iptables", "ip6tables"):  # nf_tables of this kernel does not support IP
        link = root / "etc/alternatives" / name
        if link.is_symlink():
            link.unlink()
            link.symlink_to(f"/usr/sbin/{name}-legacy")
    # libvirt starts each emulator that it finds, to read its capabilities
    for program in (root / "usr/bin").glob(_ALIEN):
        if program.name != _KEPT:
            program.unlink()


def _patient(path: Path, *more: str) -> None:
    """Raise Cinder's RPC timeout. Each of its root commands starts Python (rootwrap), which takes seconds in this VM."""
    lines = "\n".join(("[DEFAULT]", "rpc_response_timeout = 900", *more))
    path.write_text(path.read_text().replace("[DEFAULT]", lines, 1))


@contextmanager
def running(
    lab: Lab, machine: Machine, *, memory_mib: int = 4096, cards: int = 1, security: str = "apparmor"
) -> Iterator[subprocess.Popen[bytes]]:
    """Boot the VM, and wait for ssh. Kill the VM at the end. A reboot inside the VM works.

    All NICs (`eth0`, `eth1`, ...) are on the lab's bridge. The first has the VM's address.
    """
    with ExitStack() as stack:
        words = [f"mem={memory_mib}M", *(f"ubd{i}={path}" for i, path in enumerate(machine.disks)), *_WORDS]
        for card in range(cards):
            tap = stack.enter_context(_plugged(f"tap{card}-{lab.spec.name}-{machine.number}", lab.spec.bridge))
            words.append(f"eth{card}=tuntap,{tap},52:54:00:77:{card:02x}:{machine.number + 1:02x}")
        words += [f"security={security}", f"umid={machine.name}", f"uml_dir={machine.console.parent}"]
        # Each process of the VM is also a process of this machine. All end with the first one.
        alone = ("setpriv", "--pdeathsig", "KILL", "unshare", "--fork", "--pid", "--kill-child", "--mount-proc")
        argv = [*alone, *on_one_processor(machine.number), "sh", "-c", _AGAIN, str(machine.console), KERNEL, *words]
        console = stack.enter_context(machine.console.open("wb"))
        process = stack.enter_context(subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=console, stderr=console))
        stack.callback(process.kill)
        wait_for(
            lambda: process.poll() is not None or qemu.answers_ssh(machine.address, 22),
            _BOOT_SECONDS,
            f"sshd of {machine.name}",
        )
        assert process.poll() is None, machine.console.read_text(errors="replace")[-2000:]
        yield process


def on_one_processor(number: int = 0) -> tuple[str, ...]:
    """Return the words before a command that keep it on one processor. VMs with other numbers use other processors.

    At each system call, the kernel and the process that it runs take turns. On two processors each must be woken, which takes a
    fifth more work, and twice the time on a busy machine.
    """
    there = sorted(os.sched_getaffinity(0))
    return ("taskset", "--cpu-list", str(there[number % len(there)]))


@contextmanager
def _plugged(tap: str, bridge: str) -> Iterator[str]:
    run("ip", "tuntap", "add", tap, "mode", "tap")
    try:
        run("ip", "link", "set", tap, "master", bridge, "up")
        yield tap
    finally:
        run("ip", "link", "delete", tap, check=False)


def known(nr: Nornir, lab: Lab, machine: Machine, roles: Sequence[str], data: Mapping[str, Any]) -> None:
    """Add the VM to the inventory as a host with these roles."""
    groups = [nr.inventory.groups.setdefault(role, Group(role, defaults=nr.inventory.defaults)) for role in roles]
    extras = {
        "known_hosts": str(machine.known_hosts),
        "client_keys": [str(lab.spec.state / "id_ed25519")],
        "config": [],
        "connect_timeout": 90,
    }
    nr.inventory.hosts[machine.name] = Host(
        machine.name,
        hostname=machine.address,
        username="root",
        groups=ParentGroups(groups),
        data=dict(data),
        connection_options={"ssh": ConnectionOptions(None, None, None, None, None, extras)},
        defaults=nr.inventory.defaults,
    )
