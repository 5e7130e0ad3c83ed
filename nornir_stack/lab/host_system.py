"""What the lab needs of this machine: programs, mounts, control groups and processes."""

import fcntl
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from nornir_stack.errors import NornirStackError, UsageError

PACKAGES = {
    "mmdebstrap": "mmdebstrap",
    "systemd-nspawn": "systemd-container",
    "ethtool": "ethtool",
    "ip": "iproute2",
    "apt-ftparchive": "apt-utils",
    "nft": "nftables",
    "losetup": "mount",
    "nsenter": "util-linux",
    "bsdtar": "libarchive-tools",
    "zstd": "zstd",
}
_CGROUPS = Path("/sys/fs/cgroup")
_APT = Path("/run/lock/nornir-stack-apt")
_APT_SECONDS = 600
_START_DAEMON = Path(__file__).with_name("start_daemon.sh")


class LabError(NornirStackError):
    """This machine cannot do what the lab needs."""


def run(*argv: str, check: bool = True, stdin: str = "", env: Mapping[str, str] | None = None) -> str:
    """Run a program and return its stdout. Raise LabError with its output if it fails."""
    done = subprocess.run(
        argv, check=False, capture_output=True, text=True, input=stdin, env=None if env is None else {**os.environ, **env}
    )
    if check and done.returncode:
        output = (done.stderr or done.stdout).strip()[-2000:]
        raise LabError(f"`{' '.join(argv[:6])}` failed with exit code {done.returncode}: {output}")
    return done.stdout


def missing_packages() -> list[str]:
    """List the Debian packages that the lab needs and this machine does not have."""
    found = [package for program, package in PACKAGES.items() if shutil.which(program, path=_path()) is None]
    if not Path("/usr/share/keyrings/debian-archive-keyring.gpg").exists():
        found.append("debian-archive-keyring")
    return sorted(set(found))


def install_packages(packages: list[str]) -> None:
    """Install Debian packages on this machine.

    Two labs take turns, because apt does not wait for the lock of its lists. Wait for other users of dpkg, such as automatic
    upgrades.
    """
    env = {"DEBIAN_FRONTEND": "noninteractive"}
    _APT.parent.mkdir(exist_ok=True)  # a container without systemd starts with an empty /run
    with _APT.open("w") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        run("apt-get", "update", "-q", env=env, check=False)
        timeout = f"DPkg::Lock::Timeout={_APT_SECONDS}"
        run("apt-get", "install", "-y", "-q", "--no-install-recommends", "-o", timeout, *packages, env=env)


def ensure_machine_id() -> None:
    """Give this machine an ID if systemd never booted it, as in a container. systemd-nspawn derives MAC addresses from the ID."""
    file = Path("/etc/machine-id")
    if not file.exists() or file.read_text().strip() in {"", "uninitialized"}:
        run("systemd-machine-id-setup")


def why_unsupported() -> str | None:
    """Return the reason why this machine cannot boot hosts, or None."""
    if os.geteuid() != 0:
        return "Booting hosts needs root. Run the command with sudo."
    if missing := missing_packages():
        if shutil.which("apt-get") is None:
            return f"This machine does not have {', '.join(missing)}, and no apt-get to install them."
        return None
    shown = ("ns/pid", f"task/{os.getpid()}/children")
    if not all(Path("/proc/self", each).exists() for each in shown) or not os.access("/sys/fs/cgroup", os.R_OK):
        return "This kernel does not show namespaces, control groups or child processes, so it cannot boot containers."
    return None


def require_root(what: str) -> None:
    """Raise UsageError unless this process is root. Other users do not see root's containers, and would report success."""
    if os.geteuid() != 0:
        raise UsageError(f"{what} needs root. Run the command with sudo.")


def _path() -> str:
    return f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"


_INSTANCES = Path("/proc/sys/fs/inotify/max_user_instances")
_ENOUGH = 1024


def raise_limits(on_progress: Callable[[str], None]) -> None:
    """Raise a kernel limit until the next boot, so that more than a dozen hosts can run.

    Each host needs about nine inotify instances, and the kernel's default is 128. Above the limit, systemd ends with "Failed to
    allocate manager object".
    """
    if int(_INSTANCES.read_text()) < _ENOUGH:
        with suppress(OSError):  # without the right to write it, a few hosts still run
            _INSTANCES.write_text(str(_ENOUGH))
            on_progress(f"raised fs.inotify.max_user_instances of this machine to {_ENOUGH} until its next boot")


def has_systemd() -> bool:
    """Check whether this machine's PID 1 is systemd."""
    return Path("/run/systemd/system").is_dir() and Path("/proc/1/comm").read_text().strip() == "systemd"


def mounts_below(path: Path) -> list[str]:
    """List the mount points at and below `path`, the latest first."""
    wanted = str(path.resolve())
    points = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    # proc(5): spaces, tabs, newlines and backslashes are in octal
    plain = [re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), point) for point in points]
    return [point for point in reversed(plain) if point == wanted or point.startswith(f"{wanted}/")]


def is_mounted(path: Path) -> bool:
    return str(path.resolve()) in mounts_below(path)


def unmount(path: Path) -> None:
    """Unmount all file systems at and below `path`. Raise LabError if one is in use."""
    for point in mounts_below(path):
        run("umount", point)


def remove(path: Path) -> None:
    """Remove a folder. First unmount what is mounted in it: a build that was killed leaves this machine's /dev there."""
    unmount(path)
    if path.exists():
        shutil.rmtree(path)


def file_of_loop(device: str) -> str:
    """Return the file of a loop device, or '' if the device is free."""
    try:
        return (Path("/sys/block") / Path(device).name / "loop/backing_file").read_text().strip()
    except FileNotFoundError:
        return ""


def cgroup_paths(name: str) -> list[Path]:
    """Return the folders of a control group, one in each hierarchy that systemd uses.

    If PID 1 is not systemd, containers from one terminal share a control group, and their services end with 219/CGROUP. So each
    container gets its own.
    """
    roots = [_CGROUPS / "systemd", _CGROUPS / "unified"]
    if not roots[0].exists():
        roots = [_CGROUPS]
    return [root / name for root in roots if root.exists()]


def start_daemon(name: str, argv: list[str], *, log: Path, note: Path, after_exit: str) -> None:
    """Start a program in the background, in its own session and control group. Write its PID and `start_time` to `note`.

    The shell command `after_exit` runs outside of that control group, and gets the exit status as a further argument.
    """
    folders = cgroup_paths(name)
    for folder in folders:
        folder.mkdir(exist_ok=True)
    freeze(name, frozen=False)  # a killed lab may have left the group frozen
    note.unlink(missing_ok=True)
    parent = f'exec </dev/null >>"$2" 2>&1; sh "$@"; exec {after_exit} "$?"'
    run("setsid", "--fork", "sh", "-c", parent, "sh", str(_START_DAEMON), str(log), str(note), *map(str, folders), "--", *argv)
    wait_for(note.exists, 10, f"{argv[0]} to start")


@cache
def slowdown_factor() -> float:
    """Return the factor for all time limits. It is larger if QEMU emulates this machine's processor."""
    return 15.0 if run("systemd-detect-virt", "--vm", check=False).strip() == "qemu" else 1.0


def wait_for(condition: Callable[[], bool], seconds: float, what: str) -> None:
    """Wait until `condition()` is true. Raise LabError after `seconds` times `slowdown_factor()`."""
    seconds *= slowdown_factor()
    began = time.monotonic()
    end, pause = began + seconds, 0.02 * slowdown_factor()
    while not condition():
        now = time.monotonic()
        if now > end:
            raise LabError(f"Timeout after {seconds:.0f} s while waiting for {what}.")
        # if a check takes long, check less often: the host needs the processor too
        time.sleep(max(pause, min(2 * (now - began), 0.5)))
        began = time.monotonic()


def remove_cgroup(name: str) -> None:
    """Kill all processes in a control group, and remove the group."""
    folders = cgroup_paths(name)
    freeze(name, frozen=False)

    def gone() -> bool:
        for inner in sorted((path for folder in folders for path, _, _ in os.walk(folder)), key=len, reverse=True):
            with suppress(OSError):
                for pid in (Path(inner) / "cgroup.procs").read_text().split():
                    if pid != "0":  # a process of another PID namespace; kill(0) would end our own group
                        os.kill(int(pid), signal.SIGKILL)
            with suppress(OSError):  # busy until its last process has ended
                Path(inner).rmdir()
        return not any(folder.exists() for folder in folders)

    wait_for(gone, 20, f"the processes of {name} to end")


def freeze(name: str, *, frozen: bool) -> None:
    """Pause or resume all processes of a control group."""
    for folder in cgroup_paths(name):
        if (folder / "cgroup.freeze").exists():
            (folder / "cgroup.freeze").write_text("1" if frozen else "0")
            if frozen:
                wait_for(partial(_is_frozen, folder), 60, f"the processes of {name} to pause")
            return
    if frozen:
        raise LabError("This machine does not have cgroup v2, so it cannot pause a host.")


def _is_frozen(cgroup: Path) -> bool:
    return "frozen 1" in (cgroup / "cgroup.events").read_text()


def child_pids(pid: int) -> Iterator[int]:
    """Return the PIDs of the child processes of `pid`."""
    with suppress(OSError):
        for task in Path(f"/proc/{pid}/task").iterdir():
            yield from map(int, (task / "children").read_text().split())


def start_time(pid: int) -> str:
    """Return the start time of a process in clock ticks, or '' if it has ended. A later process can have the same PID."""
    try:
        fields = (Path("/proc") / str(pid) / "stat").read_text().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] == "Z" else fields[19]


def memory_of(pid: int) -> int:
    """Return the memory of a process and its descendants in bytes (Pss)."""
    total, todo = 0, [pid]
    while todo:
        current = todo.pop()
        with suppress(OSError, IndexError, ValueError):
            text = (Path("/proc") / str(current) / "smaps_rollup").read_text()
            total += int(text.partition("\nPss:")[2].split()[0]) * 1024
        todo += child_pids(current)
    return total
