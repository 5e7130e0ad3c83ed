"""The clock: its time service, and its offset from the clock of this machine."""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem, Sections, severity_above
from nornir_stack.text import parse_pairs


@dataclass(frozen=True)
class Clock:
    """The clock of a host.

    Attributes:
        offset: Seconds that the clock is ahead of this machine's clock, plus or minus `uncertainty`.
        service: The active time service. `host` in a container, which has the clock of its host. Empty without a service.
    """

    offset: float = 0.0
    uncertainty: float = 0.0
    service: str = ""
    synchronized: bool = True


def clock_offset(sent: float, received: float, begin: float, end: float) -> tuple[float, float]:
    """Calculate the offset of a host's clock and its uncertainty.

    The script began after `sent` and ended before `received`, by this machine's clock.

    >>> clock_offset(100.0, 103.0, 205.2, 207.8)
    (105.0, 0.2)
    """
    least, most = end - received, begin - sent
    return round((least + most) / 2, 3), round(abs(most - least) / 2, 3)


def parse_clock(sections: Sections) -> Clock:
    """Parse the time service, and calculate the offset from the times of the round trip."""
    offset, uncertainty = clock_offset(*(float(sections[name]) for name in ("sent", "received", "begin", "end")))
    found = parse_pairs(sections["clock"])
    return Clock(offset, uncertainty, found.get("service", ""), found.get("synchronized") != "no")


def clock_problems(clock: Clock, context: Context) -> Iterator[HealthProblem]:
    """Report a wrong clock, and a clock that is not synchronized."""
    if severity := severity_above(max(abs(clock.offset) - clock.uncertainty, 0.0), context.care.clock_offset):
        direction = "ahead of" if clock.offset > 0 else "behind"
        yield HealthProblem(severity, "clock", f"The clock is {abs(clock.offset):.1f} s {direction} the clock of this machine.")
    if not clock.service:
        yield HealthProblem("warning", "clock", "No time service is running. Install and start chrony.")
    elif not clock.synchronized:
        yield HealthProblem("warning", "clock", f"{clock.service} is running, but the clock is not synchronized.")


CLOCK = HealthCheck(
    name="clock",
    script="""\
if [ $container = yes ]; then echo "service host"; exit; fi
for unit in chrony chronyd systemd-timesyncd ntpsec ntp ntpd openntpd; do
    if systemctl is-active --quiet "$unit.service"; then echo "service $unit"; break; fi
done
echo "synchronized $(limit 5 timedatectl show -p NTPSynchronized --value)\"""",
    parse=parse_clock,
    find_problems=clock_problems,
)
