"""Large files in /var/log. journald limits its own files, so they are ignored."""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem, severity_above
from nornir_stack.tasks.maintenance.health.trends import describe_growth, estimate_growth, log_points
from nornir_stack.text import format_size


@dataclass(frozen=True)
class Log:
    """A large log. `written` is the time of the last write."""

    path: str
    size: int
    written: int


@dataclass(frozen=True)
class Logs:
    """The large logs, largest first, and the size of /var/log with all its files."""

    large: tuple[Log, ...] = ()
    total_size: int = 0


def parse_logs(text: str, total: str = "") -> Logs:
    """Parse find's `%s %T@ %p` and the output of du."""
    rows = [line.split(" ", 2) for line in text.splitlines()]
    large = tuple(Log(path, int(size), int(float(written))) for size, written, path in rows)
    return Logs(large, int(total.split("\t", maxsplit=1)[0] or 0))


def log_problems(logs: Logs, context: Context) -> Iterator[HealthProblem]:
    """Report logs that are too large."""
    for log in logs.large:
        if severity := severity_above(log.size, context.care.log_size):
            growth = estimate_growth(log_points(context.history, log.path), 0.0)
            more = f" and {describe_growth(growth)}" if growth else ""
            text = f"{log.path} has {format_size(log.size)}{more}. Run maintenance.limit_logs."
            yield HealthProblem(severity, "log", text)


LOGS = HealthCheck(
    name="logs",
    script=r"""
find /var/log -xdev -path /var/log/journal -prune -o -type f -size +1024k -printf '%s %T@ %p\n' 2>/dev/null |
    sort -rn | head -n 30
section logs-size; du -sx -B1 /var/log 2>/dev/null""",
    parse=lambda sections: parse_logs(sections["logs"], sections["logs-size"]),
    find_problems=log_problems,
    gauges=lambda logs: [Gauge("log_bytes", "Size of /var/log", logs.total_size)],
)
