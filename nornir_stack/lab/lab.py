"""A lab: boot hosts on this machine, simulate faults, save and load it, and remove all of it."""

import fcntl
import os
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from nornir_stack.errors import UsageError
from nornir_stack.lab import host_system
from nornir_stack.lab.container import Container
from nornir_stack.lab.host_system import LabError, run
from nornir_stack.lab.images import OnProgress, build_image, build_mirror, clear_cache
from nornir_stack.lab.keys import write_keys
from nornir_stack.lab.saves import Save
from nornir_stack.lab.spec import HostSpec, LabSpec


@dataclass(frozen=True)
class HostStatus:
    """The state of a host. `memory` is in bytes."""

    name: str
    address: str
    running: bool
    answers_ssh: bool
    memory: int


def _ignore(_: str) -> None:
    pass


class Lab:
    """The hosts of a `LabSpec`. This object has no state: other processes can use the same lab."""

    def __init__(self, spec: LabSpec, on_progress: OnProgress = _ignore) -> None:
        self.spec = spec
        self.on_progress = on_progress
        self.hosts = {host.name: Container(spec, host) for host in spec.hosts}

    def container(self, name: str) -> Container:
        self.spec.host(name)
        return self.hosts[name]

    def up(self) -> bool:
        """Boot all hosts that do not run, and wait until sshd answers on all. Return whether a host was booted."""
        self._prepare_machine()
        with self._locked():
            write_keys(self.spec)
            dead = [container for container in self.hosts.values() if not container.running]
            self._create_bridges()
            for container in self.hosts.values():
                if container.running:
                    container.resume()  # a `save` that was killed leaves it paused
            if dead:
                self._boot(dead)
        with ThreadPoolExecutor(max(1, len(self.hosts))) as pool:
            list(pool.map(lambda container: container.wait_ready(), self.hosts.values()))
        return bool(dead)

    def _prepare_machine(self) -> None:
        reason = host_system.why_unsupported()
        if reason:
            raise UsageError(reason)
        if missing := host_system.missing_packages():
            self.on_progress(f"installing {', '.join(missing)} on this machine")
            host_system.install_packages(missing)

    def _boot(self, dead: Sequence[Container]) -> None:
        host_system.raise_limits(self.on_progress)
        host_system.ensure_machine_id()
        kinds = {(container.host.image, self.spec.suite_of(container.host)) for container in dead}
        mirrors = {suite: build_mirror(suite, self.spec.mirror_of(suite), self.on_progress) for _, suite in kinds}
        images = {(image, suite): build_image(image, suite, self.spec.mirror, self.on_progress) for image, suite in kinds}
        self.on_progress(f"booting {', '.join(container.host.name for container in dead)}")
        # First the disks that need a certain device, so that a new disk does not take it.
        for container in sorted(dead, key=lambda container: not container.device):
            suite = self.spec.suite_of(container.host)
            container.start(images[container.host.image, suite], mirrors[suite])

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Lock the lab. Two simultaneous `up` would boot its hosts twice."""
        self.spec.state.mkdir(parents=True, exist_ok=True, mode=0o700)
        with (self.spec.state / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def _create_bridges(self) -> None:
        there = run("ip", "-o", "link", "show", "type", "bridge")
        for bridge in (self.spec.bridge, *self.spec.segments.values()):
            if f" {bridge}:" not in there:
                run("ip", "link", "add", bridge, "type", "bridge", "forward_delay", "0", "stp_state", "0")
            run("ip", "link", "set", bridge, "up")
        for bridge in self.spec.segments.values():
            # otherwise this machine answers there for all of its addresses
            (Path("/proc/sys/net/ipv4/conf") / bridge / "arp_ignore").write_text("8")
            with suppress(OSError):
                (Path("/proc/sys/net/ipv6/conf") / bridge / "disable_ipv6").write_text("1")
        bridge = self.spec.bridge
        # A booting host misses the first ARP request, and by default the next one follows after a second. Repeat it faster,
        # for three seconds in total as by default.
        for name, value in (("retrans_time_ms", 50), ("mcast_solicit", 60), ("ucast_solicit", 60)):
            with suppress(OSError):
                (Path("/proc/sys/net/ipv4/neigh") / bridge / name).write_text(str(value))
        wanted = f"{self.spec.gateway}/{self.spec.network.prefixlen}"
        if f" {wanted} " not in run("ip", "-o", "address", "show", "dev", bridge):
            taken = [line.split()[1] for line in run("ip", "-o", "-4", "address").splitlines() if f" {wanted} " in line]
            if taken:
                raise UsageError(
                    f"This machine uses the network {self.spec.network} already ({taken[0]}). Set another one in the inventory."
                )
            run("ip", "address", "add", wanted, "dev", bridge)

    def down(self, *, cache: bool = False) -> None:
        """Remove all processes, mounts, control groups, loop devices, files and bridges of the lab.

        Args:
            cache: Also remove the cached images, packages and saves of all labs.
        """
        host_system.require_root("Taking a lab down")
        self._remove_hosts()
        host_system.remove(self._unpacked)  # left by a `load` that was killed
        if cache:
            clear_cache()

    def _remove_hosts(self) -> None:
        if self.spec.state.exists():
            with self._locked():
                containers = [*self.hosts.values(), *self._former_hosts()]
                with ThreadPoolExecutor(max(1, len(containers))) as pool:
                    list(pool.map(lambda container: container.kill(), containers))
                run("nft", "delete", "table", *self._table.split(), check=False)
                for container in containers:
                    container.delete_disk()
        run("ip", "link", "delete", self.spec.bridge, check=False)
        for segment in Path("/sys/class/net").glob(f"{self.spec.bridge}.*"):  # also those of an earlier inventory
            run("ip", "link", "delete", segment.name, check=False)
        host_system.remove(self.spec.state)

    def _former_hosts(self) -> Iterator[Container]:
        """Find hosts of an earlier version of the inventory."""
        for folder in (self.spec.state / "containers").glob("*"):
            if folder.name not in self.hosts:
                disk = int((folder / "disk.img").exists())
                yield Container(self.spec, HostSpec(folder.name, f"{self.spec.gateway}/32", disk_mib=disk))

    def status(self) -> list[HostStatus]:
        """Return the state of each host."""
        with ThreadPoolExecutor(max(1, len(self.hosts))) as pool:
            return list(pool.map(self._status, self.hosts.values()))

    def _status(self, container: Container) -> HostStatus:
        running = container.running
        return HostStatus(
            container.host.name,
            container.address,
            running,
            running and container.answers_ssh(),
            host_system.memory_of(container.init) if running else 0,
        )

    # saves

    def save(self, name: str) -> None:
        """Save the files of all hosts, with the lab's keys and secrets. Running hosts pause meanwhile, and then continue."""
        save = Save(self.spec, name)
        containers = self._booted(list(self.hosts))
        self._prepare_machine()
        with self._locked(), ExitStack() as paused:
            manifest = save.plan(containers)
            self.on_progress(f"saving {', '.join(manifest.hosts)}")
            os.sync()  # shortens the pause
            for container in containers:
                if container.running:
                    paused.callback(container.resume)
                    container.pause()
            os.sync()  # brings all writes to an extra disk into its file
            save.write(manifest)

    def load(self, name: str) -> None:
        """Replace the lab with a save, and boot all hosts as after a power cut. Hosts that the save does not have are new.

        Raises:
            UsageError: The save is unknown, or has other addresses. The lab is unchanged.
            LabError: The save is damaged. The lab is unchanged.
        """
        save = Save(self.spec, name)
        self._prepare_machine()
        save.read_manifest()
        self.on_progress(f"unpacking the save '{name}'")
        self.spec.state.parent.mkdir(parents=True, exist_ok=True)
        with save.folder.with_name(".lock").open("w") as lock:  # the lab's own lock is among the files that are replaced
            fcntl.flock(lock, fcntl.LOCK_EX)
            host_system.remove(self._unpacked)
            try:
                save.unpack(self._unpacked)
                self._remove_hosts()
                self._unpacked.rename(self.spec.state)
            finally:
                host_system.remove(self._unpacked)
            self.up()

    @property
    def _unpacked(self) -> Path:
        return self.spec.state.with_name(f"{self.spec.state.name}.unpacked")

    # faults

    def _booted(self, names: Sequence[str]) -> list[Container]:
        """Return the containers of these hosts. Refuse if this user cannot see them, because nothing would happen to them."""
        containers = [self.container(name) for name in names]
        host_system.require_root("Changing the hosts of a lab")
        if not self.spec.state.exists():
            raise UsageError(
                f"The lab '{self.spec.name}' does not exist in {self.spec.state}. Run: nornir-stack lab up. If you booted it as"
                " another user than root, keep your home folder with 'sudo -E'."
            )
        return containers

    def start(self, *names: str) -> None:
        """Boot hosts that were stopped or killed, with their old files, and wait until sshd answers."""
        containers = self._booted(names)
        with self._locked():
            self._create_bridges()
            if stopped := [container for container in containers if not container.running]:
                self._boot(stopped)
        for container in containers:
            container.wait_ready()

    def stop(self, *names: str) -> None:
        """Shut hosts down, one after the other."""
        for container in self._booted(names):
            container.stop()

    def kill(self, *names: str) -> None:
        """Cut the power of these hosts at the same time. Unlike in a real power cut, the page cache survives.

        The links go down first. Otherwise the kernel would close the hosts' connections, and their peers would not need a timeout.
        """
        containers = self._booted(names)
        with ThreadPoolExecutor(max(1, len(containers))) as pool:
            list(pool.map(lambda container: container.unplug(), containers))
            list(pool.map(lambda container: container.kill(), containers))

    def reset(self, *names: str) -> None:
        """Boot these hosts again with new disks."""
        self.kill(*names)
        for name in names:
            self.container(name).delete_disk()
        with self._locked():
            self._create_bridges()
            self._boot([self.container(name) for name in names])
        for name in names:
            self.container(name).wait_ready()

    def pause(self, name: str) -> None:
        """Pause all processes of a host. Its network stays up, but nothing answers."""
        self.container(name).pause()

    def resume(self, name: str) -> None:
        """Resume all processes of a host."""
        self.container(name).resume()

    def enter(self, name: str, *argv: str) -> subprocess.CompletedProcess[str]:
        """Run a program in a host as root, without ssh. It works without a network."""
        return self.container(name).enter(*argv)

    def ssh_command(self, name: str) -> list[str]:
        """Return the command line that opens a shell on a host."""
        self.spec.host(name)
        return ["ssh", "-F", str(self.spec.state / "ssh_config"), name]

    # network

    def disconnect(self, *names: str) -> None:
        """Disconnect hosts from all other hosts and from this machine."""
        self._set_links(self._booted(names), "down")

    def partition(self, *groups: Sequence[str]) -> None:
        """Separate groups of hosts. This machine still reaches all hosts. A later call replaces an earlier one."""
        table = self._table
        links = [[self._link(name) for name in group] for group in groups]
        drops = [
            f'        iifname "{one}" oifname "{other}" drop'
            for number, group in enumerate(links)
            for one in group
            for others in links[:number] + links[number + 1 :]
            for other in others
        ]
        chain = ["    chain forward {", "        type filter hook forward priority 0;", *drops, "    }"]
        again = [f"table {table} {{}}", f"delete table {table}", f"table {table} {{", *chain, "}", ""]
        run("nft", "-f", "-", stdin="\n".join(again))

    def reconnect(self) -> None:
        """Reconnect all hosts, and end all partitions."""
        host_system.require_root("Reconnecting hosts")
        self._set_links([container for container in self.hosts.values() if container.running], "up")
        run("nft", "delete", "table", *self._table.split(), check=False)

    def _set_links(self, containers: Sequence[Container], state: str) -> None:
        links = []
        for container in containers:
            links += [self._link(container.host.name), *container.further_links]
        for link in links:
            run("ip", "link", "set", link, state)

    @property
    def _table(self) -> str:
        return f"bridge nornir_stack_{self.spec.name}"

    def _link(self, name: str) -> str:
        link = self.container(name).link
        if not link:
            raise LabError(f"{name} does not have a link on the bridge. Check with 'nornir-stack lab status' that it runs.")
        return link
