"""What a health check consists of. Each module of `checks` defines one or more."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, cast

from nornir_stack import Node
from nornir_stack.tasks.maintenance.health.trends import Sample
from nornir_stack.tasks.maintenance.settings import Care

type Severity = Literal["severe", "warning"]


class Sections(dict[str, str]):
    """The output of a script: section to text. A missing section is empty."""

    def __missing__(self, name: str) -> str:
        return ""


@dataclass(frozen=True)
class HealthProblem:
    """A problem that an operator should know. `subject` is a word or two, such as `disk /var`. `text` is a sentence."""

    severity: Severity
    subject: str
    text: str


@dataclass(frozen=True)
class Gauge:
    """A value for Prometheus. Its full name begins with `nornir_stack_`. `description` has no period at its end."""

    name: str
    description: str
    value: float
    labels: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class HealthCheck[T]:
    """One health check.

    Attributes:
        name: The name of the check, and of the first section of its output.
        script: Shell code that prints what the check needs. It runs in a subshell, with the functions of `prelude.sh`.
        parse: Reads the output of the script.
        follow_up: Reads the result in another round trip instead, if the script has printed anything.
        find_problems: Compares the result with the limits of the inventory.
        gauges: Values for Prometheus.
        argument: `$1` of the script.
    """

    name: str
    script: str
    parse: Callable[[Sections], T]
    follow_up: Callable[[Node], T] | None = None
    find_problems: Callable[[T, Context], Iterable[HealthProblem]]
    gauges: Callable[[T], Iterable[Gauge]] = lambda _: ()
    argument: Callable[[Care], str] = lambda _: ""


@dataclass(frozen=True)
class Readings:
    """What the checks read on a host. Sizes are in bytes, times in seconds since 1970 by the clock of the host.

    Attributes:
        values: Name of a check to its result. `get` returns it with its type.
        timed_out: Programs that did not answer in time.
        unanswered: Programs that have failed, so that their empty answers mean nothing.
    """

    now: float
    boot_id: str = ""
    machine_id: str = ""
    values: Mapping[str, Any] = field(default_factory=dict)
    timed_out: tuple[str, ...] = ()
    unanswered: tuple[str, ...] = ()

    def get[T](self, check: HealthCheck[T]) -> T:
        """Return the result of a check."""
        return cast("T", self.values[check.name])


@dataclass(frozen=True)
class Context:
    """Further data for a check.

    Attributes:
        history: The samples of the host. The last one is from this run.
        cluster_units: Units that an operator must not start by hand, because the order of the hosts matters.
    """

    readings: Readings
    care: Care
    history: Sequence[Sample] = ()
    cluster_units: Collection[str] = ()

    @property
    def now(self) -> float:
        return self.readings.now


def severity_above(value: float, limits: Sequence[float]) -> Severity | None:
    """Compare a value that should be low with its limits: warning, severe."""
    return "severe" if value >= limits[1] else "warning" if value >= limits[0] else None


def severity_below(value: float, limits: Sequence[float]) -> Severity | None:
    """Compare a value that should be high with its limits: warning, severe."""
    return "severe" if value <= limits[1] else "warning" if value <= limits[0] else None
