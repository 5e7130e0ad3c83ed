"""One host as a systemd-nspawn container: its disk, an overlay over a cached image; its processes; its NICs."""

import os
import pickle
import shlex
import signal
import socket
import subprocess
import sys
import zlib
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from nornir_stack.lab import host_system
from nornir_stack.lab.host_system import LabError, run, wait_for
from nornir_stack.lab.keys import write_host_files
from nornir_stack.lab.spec import OWN_SEGMENT, HostSpec, LabSpec

_POWEROFF = signal.SIGRTMIN + 4  # systemd(1): power off
_BOOT_SECONDS, _STOP_SECONDS = 60.0, 60.0
# The first fails at each boot of a kernel without NVMe. The second fails now and then in a container, when it misses /run/lock/lvm.
_DEVICE_UNITS = ("nvmf-autoconnect.service", "lvm2-monitor.service")
_UNIT_START_SECONDS = 90  # systemd's default
_AFTER_EXIT = Path(__file__).with_name("after_exit.sh")


@dataclass(frozen=True)
class Container:
    """A host of a lab, running or not. This object has no state: it reads everything from this machine."""

    spec: LabSpec
    host: HostSpec

    @property
    def folder(self) -> Path:
        return self.spec.state / "containers" / self.host.name

    @property
    def root(self) -> Path:
        return self.folder / "root"

    @property
    def name(self) -> str:
        """The name of the container and of its control group."""
        return f"{self.spec.name}-{self.host.name}"

    @property
    def unit(self) -> str:
        """The container's unit, if this machine's PID 1 is systemd."""
        return f"nornir-stack-{self.name}.service"

    @property
    def log(self) -> Path:
        return self.folder / "console.log"

    @property
    def reboot_note(self) -> Path:
        """The file that says how to boot the host after its own reboot. Without it, the host stays off."""
        return self.folder / "reboot"

    @property
    def address(self) -> str:
        return self.host.address.partition("/")[0]

    # processes

    @property
    def supervisor(self) -> int:
        """The PID of systemd-nspawn, or 0."""
        try:
            pid, started = (self.folder / "pid").read_text().split()
        except OSError, ValueError:
            return 0
        return int(pid) if host_system.start_time(int(pid)) == started else 0

    @property
    def init(self) -> int:
        """The PID of the host's init on this machine, or 0."""
        supervisor = self.supervisor
        return next(host_system.child_pids(supervisor), 0) if supervisor else 0

    @property
    def running(self) -> bool:
        return self.supervisor != 0

    def answers_ssh(self) -> bool:
        """Check whether sshd answers."""
        try:
            # A booting host may drop the first packet, and TCP repeats it only after a second. So do not wait for that.
            with socket.create_connection((self.address, 22), timeout=0.3 * host_system.slowdown_factor()) as plug:
                # But wait for the answer. A new attempt would start another sshd in a slow host.
                plug.settimeout(host_system.slowdown_factor())
                return plug.recv(4) == b"SSH-"
        except OSError:
            return False

    def start(self, image: Path, mirror: Path) -> None:
        """Boot the host, unless it runs. Return without waiting for sshd."""
        if self.running:
            return
        self._clean_up("")
        self._mount_root(image)
        argv = self._argv(mirror)
        self.reboot_note.write_bytes(pickle.dumps((self, image, mirror)))
        after_exit = shlex.join(["/bin/sh", str(_AFTER_EXIT), sys.executable, str(self.reboot_note)])
        if host_system.has_systemd():
            self._start_unit(argv, after_exit)
        else:
            host_system.start_daemon(self.name, argv, log=self.log, note=self.folder / "pid", after_exit=after_exit)
        self._connect_nics()

    def _start_unit(self, argv: list[str], after_exit: str) -> None:
        """Start the container as a systemd unit, so that it has its own control group and survives the caller's session."""
        properties = ["Delegate=yes", "KillMode=mixed", "TasksMax=16384", f"ExecStopPost={after_exit} $EXIT_STATUS"]
        properties += [f"{stream}=append:{self.log}" for stream in ("StandardOutput", "StandardError")]
        options = [f"--property={each}" for each in properties]
        run("systemd-run", f"--unit={self.unit}", "--collect", "--quiet", "--service-type=exec", *options, "--", *argv)
        pid = int(run("systemctl", "show", "--property=MainPID", "--value", self.unit))
        (self.folder / "pid").write_text(f"{pid} {host_system.start_time(pid)}\n")

    def _argv(self, mirror: Path) -> list[str]:
        argv = [
            "systemd-nspawn",
            f"--directory={self.root}",
            "--boot",
            "--register=no",
            "--keep-unit",
            "--quiet",
            f"--network-bridge={self.spec.bridge}",
            f"--machine={self.name}",
            f"--hostname={self.host.name}",
            "--console=read-only",  # if nothing reads the console, a host with many units hangs while it shuts down
            "--link-journal=no",
            "--resolv-conf=off",
            "--timezone=off",
            "--system-call-filter=@swap @memlock",  # as on a real server. MongoDB locks its passwords into memory.
            f"--bind-ro={mirror}:/srv/mirror",
            "--tmpfs=/dev/mapper",  # as on any server. Cinder's fake driver writes images there, as plain files
        ]
        argv += [f"--network-veth-extra={self._veth_name(nic)}:{nic}" for nic, _ in self.host.nics]
        if disk := self.attach_disk():
            argv.append(f"--bind={disk}")
        if Path("/dev/net/tun").exists():
            argv.append("--bind=/dev/net/tun")  # for Open vSwitch's userspace datapath, tunnels and QEMU
        # The rest is for the host's systemd. On an emulated processor, it would give up units that only need more time.
        argv += [f"systemd.mask={unit}" for unit in _DEVICE_UNITS]
        return [*argv, f"systemd.default_timeout_start_sec={_UNIT_START_SECONDS * host_system.slowdown_factor():.0f}"]

    def wait_ready(self) -> None:
        """Wait until sshd answers. Raise LabError with the host's last messages if it stops, or does not answer in time."""

        def ready() -> bool:
            if not self.running:
                raise LabError(f"{self.host.name} stopped while booting.")
            return self.answers_ssh()

        try:
            wait_for(ready, _BOOT_SECONDS, f"sshd on {self.host.name} ({self.address})")
        except LabError as error:
            if self.init:  # the console does not have the messages of services
                warnings = self.enter("journalctl", "--boot", "--priority=warning", "--lines=20", "--no-pager").stdout
                raise LabError(f"{error} The last warnings in its journal:\n{warnings}") from None
            tail = self.log.read_text(errors="replace")[-800:] if self.log.exists() else ""
            raise LabError(f"{error} End of its console, {self.log}: {tail}") from None

    def stop(self) -> None:
        """Shut the host down."""
        self._signal_and_wait(_POWEROFF, "power off")

    def kill(self) -> None:
        """Kill all processes of the host. The kernel closes their connections, unless `unplug` was called before."""
        self._signal_and_wait(signal.SIGKILL, "end")

    def unplug(self) -> None:
        """Take all links of the host down. Its next boot creates new ones."""
        for link in filter(None, [self.link, *self.further_links]):
            run("ip", "link", "set", link, "down", check=False)  # a host that does not run has no links

    def _signal_and_wait(self, number: int, what: str) -> None:
        """Send a signal to the host's init, and wait until systemd-nspawn has cleaned up."""
        self.reboot_note.unlink(missing_ok=True)
        link, init = self.link, self.init
        with suppress(ProcessLookupError):
            if init:
                os.kill(init, number)
            elif supervisor := self.supervisor:
                os.kill(supervisor, signal.SIGKILL)
        if self.running:
            self.resume()  # a paused systemd-nspawn would not notice it
        wait_for(lambda: not self.running, _STOP_SECONDS, f"{self.host.name} to {what}")
        self._clean_up(link)
        (self.folder / "pid").unlink(missing_ok=True)

    def _clean_up(self, link: str) -> None:
        """Remove what a stopped host of this name left on this machine."""
        if host_system.has_systemd():
            run("systemctl", "stop", self.unit, check=False)  # waits until the unit's name is free again
        else:
            host_system.remove_cgroup(self.name)
        # Use the full name. If systemd-nspawn had to shorten it, the link also has the long name, and a short one may be
        # another host's.
        for name in {link, f"vb-{self.name}", *self.further_links} - {""}:
            run("ip", "link", "delete", name, check=False)  # otherwise it disappears a moment later, and disturbs the next boot
        for kind in ("propagate", "unix-export"):  # left by a systemd-nspawn that was killed
            host_system.remove(Path("/run/systemd/nspawn") / kind / self.name)

    def pause(self) -> None:
        """Pause all processes of the host."""
        if host_system.has_systemd():
            run("systemctl", "freeze", self.unit)
        else:
            host_system.freeze(self.name, frozen=True)

    def resume(self) -> None:
        """Resume all processes of the host."""
        if host_system.has_systemd():
            run("systemctl", "thaw", self.unit, check=False)
        else:
            host_system.freeze(self.name, frozen=False)

    def enter(self, *argv: str) -> subprocess.CompletedProcess[str]:
        """Run a program in the host as root, without ssh."""
        init = self.init
        if not init:
            raise LabError(f"{self.host.name} does not run.")
        inside = ("nsenter", "-t", str(init), "-m", "-u", "-i", "-n", "-p", "-C", "--", *argv)
        return subprocess.run(inside, check=False, capture_output=True, text=True)

    # disk

    def _mount_root(self, image: Path) -> None:
        for name in ("upper", "work", "root"):
            (self.folder / name).mkdir(parents=True, exist_ok=True)
        if not host_system.is_mounted(self.root):
            layers = f"lowerdir={self._image_of_disk(image)},upperdir={self.folder / 'upper'},workdir={self.folder / 'work'}"
            run("mount", "-t", "overlay", "overlay", "-o", layers, str(self.root))
        if not self._prepared.exists():  # written last, so a killed `up` is completed by the next one
            write_host_files(self.root, self.spec, self.host)
            self._prepared.touch()

    @property
    def _prepared(self) -> Path:
        return self.folder / "prepared"

    @property
    def image(self) -> Path | None:
        """The image under the host's disk, or None before its first boot."""
        note = self.folder / "image"
        if self._prepared.exists() and note.exists():
            return Path(note.read_text().strip())
        return None

    def _image_of_disk(self, image: Path) -> Path:
        """Return the image under the host's disk. The disk depends on it, so a newer image does not replace it."""
        lower = self.image
        if lower is None:
            (self.folder / "image").write_text(f"{image}\n")
            lower = image
        if not lower.is_dir():
            raise LabError(
                f"{self.host.name}: its image {lower} was deleted. Run: nornir-stack lab down, then nornir-stack lab up"
            )
        return lower

    def attach_disk(self) -> str:
        """Attach the extra disk and return its loop device, or '' without such a disk."""
        if not self.host.disk_mib:
            return ""
        image = self.folder / "disk.img"
        if not image.exists():
            with image.open("wb") as file:
                file.truncate(self.host.disk_mib << 20)
        attached = run("losetup", "--list", "--noheadings", "--output=NAME", f"--associated={image}").split()
        if attached:
            device = attached[0]
        elif self.device and not host_system.file_of_loop(self.device):
            device = run("losetup", "--show", self.device, str(image)).strip()
        else:
            device = run("losetup", "--find", "--show", str(image)).strip()
        (self.folder / "device").write_text(device)
        return device

    @property
    def device(self) -> str:
        """The last loop device of the extra disk, or ''. The host's files name it, so the disk gets it again if it is free."""
        note = self.folder / "device"
        return note.read_text() if note.exists() else ""

    def delete_disk(self) -> None:
        """Delete all that a stopped host has written, also its extra disk."""
        host_system.unmount(self.root)
        image = self.folder / "disk.img"
        if image.exists():
            for device in run("losetup", "--list", "--noheadings", "--output=NAME", f"--associated={image}").split():
                run("partx", "--delete", device, check=False)  # partitions would keep the device busy
                run("losetup", "--detach", device)
        host_system.remove(self.folder)

    # network

    def _veth_name(self, nic: str) -> str:
        """Return the name of a NIC's other end on this machine. Linux allows 15 characters."""
        return f"nx-{zlib.crc32(f'{self.name}/{nic}'.encode()):08x}"

    @property
    def further_links(self) -> list[str]:
        """The other ends of the host's additional NICs."""
        return [self._veth_name(nic) for nic, _ in self.host.nics]

    def _connect_nics(self) -> None:
        """Connect each NIC to its segment, as soon as systemd-nspawn has created it."""
        for nic, segment in self.host.nics:
            outer = self._veth_name(nic)
            wait_for(partial(self._nic_exists, outer), 20, f"the NIC {nic} of {self.host.name} (console: {self.log})")
            run("ip", "link", "set", outer, "master", self.spec.segments.get(segment, self.spec.bridge), "up")
            if segment == OWN_SEGMENT:  # Open vSwitch in userspace would forward this machine's packets without their checksums
                run("ethtool", "-K", outer, "tx", "off")

    def _nic_exists(self, outer: str) -> bool:
        if not self.running:
            raise LabError(f"{self.host.name} stopped while booting. Read its console: {self.log}")
        return (Path("/sys/class/net") / outer).exists()

    @property
    def link(self) -> str:
        """The name of the host's link on the bridge, or ''."""
        init = self.init
        if not init:
            return ""
        inside = run("nsenter", "-t", str(init), "-n", "ip", "-o", "link", "show", "host0", check=False)
        index = inside.partition("@if")[2].partition(":")[0]
        for line in run("ip", "-o", "link", "show", "master", self.spec.bridge).splitlines():
            number, name = line.split(": ")[:2]
            if number == index:
                return name.partition("@")[0]
        return ""
