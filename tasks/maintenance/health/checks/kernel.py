"""A required reboot: for a newer kernel, or for packages that ask for a reboot."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack import read_script
from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem
from nornir_stack.text import shorten_list


@dataclass(frozen=True)
class Kernel:
    """The running and the newest installed kernel, both empty in a container, and the packages that ask for a reboot."""

    running: str = ""
    newest: str = ""
    packages: tuple[str, ...] = ()

    @property
    def reboot_reason(self) -> str:
        """Why the host needs a reboot. Empty if it does not."""
        if self.newest and self.newest != self.running:
            return f"kernel {self.newest} is installed, {self.running} is running"
        return f"requested by {shorten_list(self.packages)}" if self.packages else ""


def parse_kernel(text: str, packages: str = "") -> Kernel:
    """Parse the running kernel, the images in /boot, and the packages. Only images of the same flavour count."""
    running, *images = text.splitlines() or [""]
    versions = [image.rpartition("vmlinuz-")[2] for image in images]
    same = [version for version in versions if _flavour(version) == _flavour(running) and "rescue" not in version]
    return Kernel(running, max(same, key=_version_key, default=""), tuple(sorted(set(packages.split()))))


def _flavour(version: str) -> str:
    """Return `amd64` for `6.1.0-18-amd64`, `x86_64` for `5.14.0-427.el9.x86_64`."""
    return re.split(r"[-.]", version)[-1]


def _version_key(version: str) -> tuple[tuple[int, str], ...]:
    """Compare numbers as numbers: 6.1.0-9 is older than 6.1.0-18."""
    return tuple((int(part), "") if part.isdigit() else (-1, part) for part in re.findall(r"\d+|[a-z]+", version.lower()))


def kernel_problems(kernel: Kernel, _: Context) -> Iterator[HealthProblem]:
    """Report that a reboot is required."""
    if reason := kernel.reboot_reason:
        yield HealthProblem("warning", "reboot", f"A reboot is required ({reason}). Run maintenance.patch.")


KERNEL = HealthCheck(
    name="kernel",
    script=read_script("kernel.sh"),
    parse=lambda sections: parse_kernel(sections["kernel"], sections["reboot-packages"]),
    find_problems=kernel_problems,
    gauges=lambda kernel: [Gauge("reboot_required", "1 if the host needs a reboot", bool(kernel.reboot_reason))],
)
