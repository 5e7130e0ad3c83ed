"""Services that still run programs or libraries that an update replaced on the disk."""

from collections.abc import Iterator

from nornir_stack import read_script
from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem
from nornir_stack.text import shorten_list


def stale_service_problems(services: tuple[str, ...], _: Context) -> Iterator[HealthProblem]:
    """Report services that need a restart."""
    if services:
        text = f"An update replaced files that these services use: {shorten_list(services)}. Run maintenance.patch."
        yield HealthProblem("warning", "services", text)


STALE_SERVICES = HealthCheck(
    name="stale-services",
    script=read_script("stale_services.sh"),
    parse=lambda sections: tuple(sections["stale-services"].split()),
    find_problems=stale_service_problems,
)
