"""Units of systemd that failed, that restart again and again, that are frozen, or that are stopped although they start at boot.

Each role enables its services. So the host knows which services the inventory declares, and no table repeats it.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack import read_script
from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem
from nornir_stack.tasks.system.door import FROZEN_UNITS, UNIT_PROPERTIES, is_stopped_service
from nornir_stack.text import format_time, parse_pairs

FAILED_UNITS = read_script("failed_units.sh")


@dataclass(frozen=True)
class FailedUnit:
    """A unit that does not run as it should.

    Attributes:
        unit: The name of the unit.
        state: `failed`, `stopped` or, if systemd restarts the unit, `auto-restart`.
        result: Why it failed, in systemd's words.
        restarts: How often systemd restarted the unit.
        since: When its state changed, in seconds since 1970.
    """

    unit: str
    state: str
    result: str
    restarts: int
    since: int


def parse_failed_units(text: str, now: float) -> tuple[FailedUnit, ...]:
    """Parse the uptime and the blocks of `systemctl show`. Units that do not exist any more are ignored."""
    uptime, _, blocks = text.partition("\n")
    booted = now - float(uptime or 0)
    found = []
    for block in blocks.split("\n\n"):
        unit = parse_pairs(block, "=")
        if unit.get("ActiveState") in {"failed", "activating"} or is_stopped_service(unit):
            state = {"failed": "failed", "inactive": "stopped"}.get(unit["ActiveState"], unit["SubState"])
            since = int(booted + int(unit["StateChangeTimestampMonotonic"]) / 1e6)
            found.append(FailedUnit(unit["Id"], state, unit.get("Result", ""), int(unit.get("NRestarts") or 0), since))
    return tuple(found)


def unit_problems(units: tuple[FailedUnit, ...], context: Context) -> Iterator[HealthProblem]:
    """Report each unit that does not run as it should."""
    for one in units:
        if one.state == "failed":
            text = f"The unit failed ({one.result}) on {format_time(one.since)}."
            yield HealthProblem("severe", one.unit, f"{text} Read its log: journalctl -u {one.unit}.")
        elif one.state == "stopped":
            text = f"The service starts at boot, but has been stopped since {format_time(one.since)}."
            advice = "" if one.unit in context.cluster_units else f" Start it: systemctl start {one.unit}."
            yield HealthProblem("severe", one.unit, text + advice)
        else:
            times = f", {one.restarts} restarts" if one.restarts else ""
            yield HealthProblem("severe", one.unit, f"Crash loop{times}. Read its log: journalctl -u {one.unit}.")


UNITS = HealthCheck(
    name="failed-units",
    script=f"""{FAILED_UNITS}
set -- $(failed_units || unanswered systemctl) \
    $(systemctl list-units --all --plain --no-legend --no-pager --type=service --state=inactive | cut -d ' ' -f 1)
cut -d ' ' -f 1 /proc/uptime
[ $# -eq 0 ] || systemctl show --no-pager -p {UNIT_PROPERTIES} -- "$@\"""",
    parse=lambda sections: parse_failed_units(sections["failed-units"], float(sections["end"])),
    find_problems=unit_problems,
    gauges=lambda units: [Gauge("failed_units", "Units of systemd that failed or are stopped", len(units))],
)


def frozen_problems(units: tuple[str, ...], _context: Context) -> Iterator[HealthProblem]:
    """Report each frozen service."""
    for unit in units:
        advice = f"systemctl thaw {unit}; systemctl kill -s CONT {unit}"
        yield HealthProblem("severe", unit, f"The service is frozen. Let it continue: {advice}.")


FROZEN = HealthCheck(
    name="frozen-units",
    script=f"{FROZEN_UNITS}\nfrozen_units",
    parse=lambda sections: tuple(sections["frozen-units"].split()),
    find_problems=frozen_problems,
)
