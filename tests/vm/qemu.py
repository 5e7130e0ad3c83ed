"""Test VMs: QEMU runs as a child process, and ssh reaches the VM through the loopback interface."""

from __future__ import annotations

import socket
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from nornir_stack.lab.host_system import LabError, run, wait_for
from nornir_stack.tasks.vm.hypervisor.kvm import KVM_PROBE

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PACKAGES = {"qemu-system-x86_64": "qemu-system-x86", "ssh": "openssh-client", "mke2fs": "e2fsprogs", "setpriv": "util-linux"}
ADDRESS = "10.0.2.15/24"  # QEMU's user-mode network forwards connections to this address
# An emulated VM may need more than the 90 s that systemd gives to a unit.
KERNEL_PARAMETERS = "console=ttyS0 net.ifnames=0 panic=-1 systemd.default_timeout_start_sec=900"
# Protection against the side channels of a real CPU only slows an emulated one.
EMULATION_PARAMETERS = "mitigations=off"
_BOOT_SECONDS, _STOP_SECONDS = 900.0, 300.0


def kvm_works(kernel: Path) -> bool:
    """Check whether KVM boots this kernel. The VM has no root file system, so the kernel must panic.

    It is not enough that /dev/kvm can be opened: on some machines the VM then hangs.
    """
    probe = ["sh", "-c", KVM_PROBE, "sh", str(kernel), "qemu-system-x86_64"]
    done = subprocess.run(probe, check=False, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return b"Kernel panic" in done.stdout


@dataclass(frozen=True)
class VmSpec:
    """A VM that QEMU can boot: a kernel and one disk.

    `identity` is the private key to log in as root. `host_key` is the public key of the VM's sshd.
    `devices` are more arguments for QEMU.
    """

    kernel: Path
    initrd: Path
    disk: Path
    console: Path
    identity: Path
    host_key: str
    accelerator: str
    cpus: int = 2
    memory_mib: int = 4096
    devices: tuple[str, ...] = ()

    @contextmanager
    def boot(self) -> Iterator[RunningVm]:
        """Boot the VM and wait for ssh. Kill QEMU at the end, even if this process is killed."""
        port = free_port()
        known = self.console.with_name("known_hosts")
        known.write_text(f"[127.0.0.1]:{port} {' '.join(self.host_key.split()[:2])}\n")
        with subprocess.Popen(self._argv(port), stdin=subprocess.DEVNULL) as process:
            vm = RunningVm(process, port, self.identity, known, self.console)
            try:
                vm.wait_ready()
                yield vm
            finally:
                process.kill()

    def _argv(self, port: int) -> list[str]:
        """Return QEMU's command line. The kernel kills QEMU when the parent process ends."""
        # Nested KVM and five-level page tables only cost time in an emulation.
        how = ("kvm", "max") if self.accelerator == "kvm" else ("tcg,thread=multi,tb-size=1024", "max,svm=off,la57=off")
        net = f"user,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:22"
        return [
            *("setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-accel", how[0], "-cpu", how[1]),
            *("-no-reboot", "-nodefaults", "-display", "none", "-smp", str(self.cpus), "-m", str(self.memory_mib)),
            *("-serial", f"file:{self.console}", "-kernel", str(self.kernel), "-initrd", str(self.initrd)),
            *("-append", f"root=/dev/vda rw {KERNEL_PARAMETERS} {EMULATION_PARAMETERS}"),
            *("-drive", f"file={self.disk},format=raw,if=none,id=root,cache=unsafe,discard=unmap"),
            *("-device", "virtio-blk-pci,drive=root,serial=root"),
            *("-netdev", f"{net},id=net", "-device", "virtio-net-pci,netdev=net,romfile=", "-device", "virtio-rng-pci"),
            *self.devices,
        ]


@dataclass(frozen=True)
class RunningVm:
    """A VM that runs."""

    process: subprocess.Popen[bytes]
    port: int
    identity: Path
    known_hosts: Path
    console: Path

    def ssh(self, command: str) -> list[str]:
        """Return the command line that runs a shell command in the VM as root."""
        options = [
            "User=root",
            f"IdentityFile={self.identity}",
            "IdentitiesOnly=yes",
            f"UserKnownHostsFile={self.known_hosts}",
            "GlobalKnownHostsFile=/dev/null",
            "StrictHostKeyChecking=yes",
            "BatchMode=yes",
            "ConnectTimeout=120",
            "LogLevel=ERROR",
        ]
        return ["ssh", "-F", "/dev/null", *(f"-o{each}" for each in options), "-p", str(self.port), "127.0.0.1", command]

    def read(self, command: str) -> str:
        """Return the output of a shell command. Raise LabError if it fails."""
        return run(*self.ssh(command))

    def stream(self, command: str) -> int:
        """Run a shell command with the output of this process. Return its exit code."""
        return subprocess.run(self.ssh(command), check=False, stdin=subprocess.DEVNULL).returncode

    def wait_ready(self) -> None:
        """Wait until sshd answers. Raise LabError with the end of the console if the VM stops."""

        def ready() -> bool:
            if self.process.poll() is not None:
                tail = self.console.read_text(errors="replace")[-800:] if self.console.exists() else ""
                raise LabError(f"The VM stopped while booting. End of its console: {tail}")
            return answers_ssh("127.0.0.1", self.port)

        wait_for(ready, _BOOT_SECONDS, f"sshd of the VM (console: {self.console})")

    def power_off(self) -> None:
        """Shut the VM down and wait until QEMU has ended."""
        subprocess.run(self.ssh("systemctl poweroff"), check=False, stdin=subprocess.DEVNULL)
        wait_for(lambda: self.process.poll() is not None, _STOP_SECONDS, "the VM to power off")


def answers_ssh(address: str, port: int) -> bool:
    """Check whether sshd answers. QEMU accepts the connection itself, but only sshd sends 'SSH-'."""
    try:
        with socket.create_connection((address, port), timeout=60) as connection:
            connection.settimeout(60)
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def free_port() -> int:
    with socket.socket() as connection:
        connection.bind(("127.0.0.1", 0))
        return int(connection.getsockname()[1])
