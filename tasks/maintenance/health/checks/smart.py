"""Physical disks, by SMART. This needs smartctl on the host."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem
from nornir_stack.tasks.maintenance.settings import MAX_DISK_WEAR

# Attributes of ATA disks whose raw value should be 0, smartctl(8).
_SECTORS = {"5": "reallocated sectors", "197": "sectors that wait for reallocation", "198": "unreadable sectors"}
_VERDICT = re.compile(r"(?:self-assessment test result|SMART Health Status): *(.+)")
# A disk that sleeps, one without SMART, and a virtual one have no verdict. For the last, and for a RAID controller, smartctl asks for -d.
_NO_VERDICT = re.compile(r"Device is in .+ mode|[ ']-d |lacks SMART capability")


@dataclass(frozen=True)
class Drive:
    """A physical disk. `failure` is the disk's own verdict, empty if it passed. `warnings` are signs of age."""

    name: str
    failure: str = ""
    warnings: tuple[str, ...] = ()
    has_answered: bool = True


def parse_drives(text: str) -> tuple[Drive, ...]:
    """Parse `smartctl -H -A` of each disk (ATA, SCSI or NVMe)."""
    drives = []
    for part in text.split("\x1d")[1:]:
        name, _, output = part.partition("\n")
        has_answered = bool(_VERDICT.search(output) or _NO_VERDICT.search(output))
        drives.append(Drive(name, _find_failure(output), tuple(_find_warnings(output)), has_answered=has_answered))
    return tuple(drives)


def _find_failure(output: str) -> str:
    verdict = _VERDICT.search(output)
    if verdict and verdict[1].strip() not in {"PASSED", "OK"}:
        return verdict[1].strip()
    warning = re.search(r"Critical Warning: *(0x\w+)", output)
    return f"critical warning {warning[1]}" if warning and int(warning[1], 16) else ""


def _find_warnings(output: str) -> Iterator[str]:
    for number, what in _SECTORS.items():
        row = re.search(rf"^ *{number} \S+ .* (\d+)(?: .*)?$", output, re.MULTILINE)
        if row and int(row[1]):
            yield f"{row[1]} {what}"
    wear = re.search(r"Percentage Used: *(\d+)%", output)
    if wear and int(wear[1]) >= MAX_DISK_WEAR:
        yield f"{wear[1]} % of its life used"
    errors = re.search(r"Media and Data Integrity Errors: *([\d,]+)", output)
    if errors and int(errors[1].replace(",", "")):
        yield f"{errors[1]} media errors"


def drive_problems(drives: tuple[Drive, ...], _: Context) -> Iterator[HealthProblem]:
    """Report disks that fail, or will fail soon."""
    for drive in drives:
        if drive.failure:
            yield HealthProblem("severe", f"disk {drive.name}", f"SMART reports a failure: {drive.failure}. Replace the disk.")
        elif drive.warnings:
            yield HealthProblem("warning", f"disk {drive.name}", f"SMART reports {', '.join(drive.warnings)}.")
        elif not drive.has_answered:
            remedy = f"This shows the reason: smartctl -H /dev/{drive.name}"
            yield HealthProblem("warning", f"disk {drive.name}", f"smartctl cannot read its health. {remedy}")


SMART = HealthCheck(
    name="smart",
    script=r"""
if [ $container = no ] && has smartctl; then
    for disk in $(ask 20 lsblk -bdnro NAME,TYPE,SIZE | sed -n 's/ disk [1-9].*//p'); do
        printf '\035%s\n' "$disk"; limit 20 smartctl -n standby -H -A "/dev/$disk"
    done
fi""",
    parse=lambda sections: parse_drives(sections["smart"]),
    find_problems=drive_problems,
)
