"""What the domains tell `maintenance`."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

type Severity = Literal["severe", "warning"]


@dataclass(frozen=True)
class HealthProblem:
    """A problem that an operator should know. `subject` is a word or two, such as `disk /var`. `text` is a sentence."""

    severity: Severity
    subject: str
    text: str


type Findings = list[tuple[str, HealthProblem]]  # each with its host


def unchecked_hosts(missing: Mapping[str, str]) -> Findings:
    """Return a finding for each host that gave no answer."""
    return [(host, HealthProblem("severe", "host", f"Not checked: {why}")) for host, why in missing.items()]
