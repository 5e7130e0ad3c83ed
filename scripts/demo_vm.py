"""Run the demo in a VM without network access, where systemd is PID 1 and cgroups are v2. See scripts/demo."""

from __future__ import annotations

import configparser
import platform
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import nornir_stack
from nornir_stack.errors import NornirStackError, UsageError
from nornir_stack.execution.signals import handled_signals
from nornir_stack.lab import host_system as machine
from nornir_stack.lab import images as trees
from nornir_stack.lab import lab_of_inventory
from nornir_stack.lab.keys import create_key_pair
from nornir_stack.reports.report import Report
from tests.own_python import copy_python
from tests.vm import image, qemu

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).resolve().parents[1]
SUITE = "bookworm"
CHECKOUT, WHEELS = "opt/nornir-stack", "srv/wheels"
PACKAGES = (*machine.PACKAGES.values(), "debian-archive-keyring", "openssh-client")
FREE_MIB = 6144
_LEFT_OUT = shutil.ignore_patterns(".git", ".venv", ".*_cache", ".hypothesis", "__pycache__", "*.egg-info", "build", "dist")
_CLEAN = (
    "HOME=/root",
    "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
)  # pip obeys this machine's PIP_* before its own configuration
_NORMAL = 'echo "$(cat /proc/1/comm) $(stat -f -c %T /sys/fs/cgroup) $(systemd-detect-virt --vm)"'
_LEFT = (
    "ip -o link show type bridge; ls -d ~/.local/state/nornir-stack/lab/*; grep nornir-stack/lab /proc/mounts; losetup -l -n"
)


def main() -> int:
    """Run the demo twice. Return 0 if the second run changes nothing and `--down` removes everything."""
    prepare()
    with TemporaryDirectory(prefix="nornir-stack-vm-", dir="/var/tmp") as name:
        wanted = build(Path(name))
        tell(f"booting ({'KVM' if wanted.accelerator == 'kvm' else 'emulated, which takes ten to twenty times as long'})")
        began = time.monotonic()
        with wanted.boot() as running:
            tell(f"up in {time.monotonic() - began:.0f} s: {running.read(_NORMAL).strip()}")
            problem = prove(running)
            if problem:
                tell(f"end of the console:\n{running.console.read_text(errors='replace')[-2000:]}")
            running.power_off()
    tell(problem or "The demo ran twice. The second run changed nothing, and --down removed everything.")
    return 1 if problem else 0


def tell(line: str) -> None:
    print(f"vm: {line}", flush=True)


def prepare() -> None:
    """Install the required programs on this machine."""
    if platform.machine() != "x86_64":
        raise UsageError(f"The VM needs x86_64. This machine is {platform.machine()}.")
    missing = [package for program, package in qemu.PACKAGES.items() if shutil.which(program) is None]
    missing += machine.missing_packages()
    if missing:
        tell(f"installing {', '.join(missing)}")
        machine.install_packages(missing)


def build(folder: Path) -> qemu.VmSpec:
    """Build the VM. Its disk has everything that the demo needs, because the VM has no network."""
    tree = image.build_vm_tree(SUITE, PACKAGES, tell)
    wheels = fetch_wheels()
    authorized, host_key = create_key_pair(folder / "id_ed25519"), create_key_pair(folder / "host_key")
    tell("writing the disk")
    disk = folder / "disk.img"
    with image.overlay_mount(tree, folder / "overlay") as root, ExitStack() as mounted:
        image.write_vm_files(
            root, "demo", qemu.ADDRESS, authorized=authorized, host_key=(folder / "host_key").read_text(encoding="utf-8")
        )
        shutil.copytree(ROOT, root / CHECKOUT, symlinks=True, ignore=_LEFT_OUT)
        copy_python(root)
        for cached in lab_images():
            mounted.enter_context(bound(cached, root / "var/cache/nornir-stack" / cached.name))
        with bound(wheels, root / WHEELS):
            (root / "etc/pip.conf").write_text(f"[global]\nno-index = true\nfind-links = /{WHEELS}\n", encoding="utf-8")
            trees.run_in_chroot(root, "env", "-i", *_CLEAN, f"/{CHECKOUT}/scripts/environment", "")
        image.write_disk(root, disk, free_mib=FREE_MIB)
    kernel = tree / "vmlinuz"
    return qemu.VmSpec(
        kernel=kernel,
        initrd=tree / "initrd.img",
        disk=disk,
        console=folder / "console.log",
        identity=folder / "id_ed25519",
        host_key=host_key,
        accelerator="kvm" if qemu.kvm_works(kernel) else "tcg",
    )


def lab_images() -> list[Path]:
    """List the cached images and the package mirror of the demo's lab."""
    spec = lab_of_inventory(nornir_stack.open(str(ROOT / "inventory")).inventory)
    found = [trees.build_mirror(spec.suite, spec.mirror, tell), trees.build_base_image(spec.suite, tell)]
    found += [trees.build_image(name, spec.suite, spec.mirror, tell) for name in {host.image for host in spec.hosts}]
    return sorted(set(found))


def fetch_wheels() -> Path:
    """Download the Python packages of setup.cfg, once."""
    config = configparser.ConfigParser()
    config.read(ROOT / "setup.cfg", encoding="utf-8")
    wanted = ["setuptools >= 84", *config["options"]["install_requires"].strip().splitlines()]
    with trees.cached_build("wheels", platform.python_version(), *wanted) as (folder, new):
        if new is not None:
            tell("downloading Python packages")
            machine.run(sys.executable, "-m", "pip", "download", "--quiet", f"--dest={new}", *wanted)
    return folder


@contextmanager
def bound(source: Path, point: Path) -> Iterator[None]:
    """Bind-mount `source` at `point`."""
    point.mkdir(parents=True, exist_ok=True)
    machine.run("mount", "--bind", str(source), str(point))
    try:
        yield
    finally:
        machine.unmount(point)


def prove(running: qemu.RunningVm) -> str:
    """Run the demo twice and remove it. Return the first problem, or an empty string."""
    for number in ("first", "second"):
        began = time.monotonic()
        status = running.stream(f"cd /{CHECKOUT} && ./scripts/demo")
        tell(f"{number} run: {time.monotonic() - began:.0f} s, exit code {status}")
        if status:
            return f"The {number} run failed in the VM."
    if changed := Report.from_json(running.read(f"/{CHECKOUT}/.venv/bin/nornir-stack report --json")).changed:
        return f"The second run made {len(changed)} changes: {', '.join(changed)}"
    if status := running.stream(f"cd /{CHECKOUT} && ./scripts/demo --down"):
        return f"scripts/demo --down failed with exit code {status}."
    left = running.read(f"{_LEFT} 2>/dev/null || true").strip()
    return f"scripts/demo --down left: {left}" if left else ""


def interrupted(number: int, _frame: object) -> None:
    """Exit, and remove the VM and its folder on the way."""
    sys.exit(128 + number)


if __name__ == "__main__":
    for each in handled_signals():
        signal.signal(each, interrupted)
    try:
        sys.exit(main())
    except NornirStackError as error:
        sys.exit(f"demo: {error}")
    except subprocess.TimeoutExpired as error:
        sys.exit(f"demo: {error}")
