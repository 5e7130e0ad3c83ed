"""The health of a host in the text format of Prometheus."""

from collections import Counter
from collections.abc import Sequence

from nornir_stack.tasks.maintenance.health.check_definition import Gauge, HealthProblem, Readings
from nornir_stack.tasks.maintenance.health.checks import CHECKS


def format_metrics(readings: Readings, problems: Sequence[HealthProblem], *, host: str) -> str:
    """Format the gauges of all checks. Each metric has one head."""
    gauges = [
        Gauge("problems", "Problems that an operator should know", count, {"severity": severity})
        for severity in ("severe", "warning")
        for count in [sum(problem.severity == severity for problem in problems)]
    ]
    subjects = Counter((problem.severity, problem.subject) for problem in problems)
    gauges += [
        Gauge("problem", "Problems of one subject", count, {"severity": severity, "subject": subject})
        for (severity, subject), count in subjects.items()
    ]
    gauges.append(Gauge("health_check_timestamp_seconds", "Time of the last health check", int(readings.now)))
    gauges += [gauge for check in CHECKS for gauge in check.gauges(readings.get(check))]
    metrics: dict[str, list[Gauge]] = {}
    for gauge in gauges:
        metrics.setdefault(f"nornir_stack_{gauge.name}", []).append(gauge)
    return "".join(
        f"# HELP {name} {found[0].description}.\n# TYPE {name} gauge\n"
        + "".join(_format_line(name, one, host) for one in found)
        for name, found in metrics.items()
    )


def _format_line(name: str, gauge: Gauge, host: str) -> str:
    labels = ",".join(f'{key}="{_escape(text)}"' for key, text in {"host": host, **gauge.labels}.items())
    value = int(gauge.value) if gauge.value == int(gauge.value) else round(gauge.value, 4)
    return f"{name}{{{labels}}} {value}\n"


def _escape(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
