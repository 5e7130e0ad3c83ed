"""Services that still run programs or libraries that an update replaced on the disk."""

from collections.abc import Iterator

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem
from nornir_stack.text import shorten_list


def stale_service_problems(services: tuple[str, ...], _: Context) -> Iterator[HealthProblem]:
    """Report services that need a restart."""
    if services:
        text = f"An update replaced files that these services use. Restart them: {shorten_list(services)}."
        yield HealthProblem("warning", "services", text)


STALE_SERVICES = HealthCheck(
    name="stale-services",
    script=r"""
for maps in $(grep -lsE ' /(usr/)?(lib|bin|sbin)[^ ]* \(deleted\)$' /proc/[0-9]*/maps 2>/dev/null); do
    grep -m 1 -o '[^/]*\.service' "${maps%/maps}/cgroup" 2>/dev/null
done | sort -u""",
    parse=lambda sections: tuple(sections["stale-services"].split()),
    find_problems=stale_service_problems,
)
