"""Units of systemd that failed, that restart again and again, or that are stopped although they start at boot.

Each role enables its services. So the host knows which services the inventory declares, and no table repeats it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from nornir_stack import read_script
from nornir_stack.tasks.maintenance.health.check import Context, Gauge, HealthCheck, HealthProblem
from nornir_stack.text import format_time, parse_pairs

FAILED_UNITS = read_script("failed_units.sh")
_SHORT_RUN = 60_000_000  # microseconds. Some programs, such as irqbalance, end immediately where they are not useful
_MONOTONIC = "TimestampMonotonic"
_PROPERTIES = ",".join(
    (
        *("Id", "Type", "UnitFileState", "ActiveState", "SubState", "Result", "NRestarts", "TriggeredBy", "ConditionResult"),
        *(f"{event}{_MONOTONIC}" for event in ("StateChange", "Condition", "ActiveEnter", "ActiveExit", "ExecMainExit")),
    )
)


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


def is_stopped_service(unit: Mapping[str, str]) -> bool:
    """Check whether a service starts at boot and should run now, but was stopped or never started.

    These need not run: a `oneshot`, a service that waits for its socket or timer, one whose conditions the host does not meet, and a
    program that ended by itself right after its start.
    """
    if unit.get("ActiveState") != "inactive" or unit.get("UnitFileState") != "enabled":
        return False
    if unit.get("Type") == "oneshot" or unit.get("TriggeredBy"):
        return False
    condition, entered, left, ended = (
        int(unit.get(f"{event}{_MONOTONIC}") or 0) for event in ("Condition", "ActiveEnter", "ActiveExit", "ExecMainExit")
    )
    if condition and unit.get("ConditionResult") == "no":
        return False
    # `systemctl stop` changes the state first, and then the program ends.
    return not (0 < ended <= left and left - entered < _SHORT_RUN)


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
[ $# -eq 0 ] || systemctl show --no-pager -p {_PROPERTIES} -- "$@\"""",
    parse=lambda sections: parse_failed_units(sections["failed-units"], float(sections["end"])),
    find_problems=unit_problems,
    gauges=lambda units: [Gauge("failed_units", "Units of systemd that failed or are stopped", len(units))],
)
