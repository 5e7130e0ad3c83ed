"""Which of Tempest's tests a suite has, and what their outcomes mean."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Literal

from nornir_stack import TempestOutcome

type Suite = Literal["smoke", "interop", "full"]
# Tempest's folders, with the type of the service in the catalog. A service comes after those that its tests use.
SERVICES = {
    "identity": "identity",
    "image": "image",
    "network": "network",
    "object_storage": "object-store",
    "volume": "block-storage",
    "compute": "compute",
    "scenario": "compute",
}
_INTEROP = Path(__file__).with_name("lists") / "interop-2020.06.txt"


def select_tests(tests: Iterable[str], suite: Suite, pattern: str) -> dict[str, list[str]]:
    """Return the tests of a suite whose IDs match a regular expression, by service.

    An ID is a dotted name with tags, such as `tempest.api.image.v2.test_images.ListImagesTest.test_list[id-1e34,smoke]`.
    """
    wanted = interop_tags() if suite == "interop" else {"smoke"}
    selected: dict[str, list[str]] = {service: [] for service in SERVICES}
    for test in tests:
        tags = set(test.partition("[")[2].removesuffix("]").split(","))
        if (suite == "full" or tags & wanted) and re.search(pattern, test):
            selected[service_of(test)].append(test)
    return {service: found for service, found in selected.items() if found}


def selection_remedy(tests: Sequence[str], suite: Suite, pattern: str, *, can_log_in: bool) -> str:
    """Say what to change if none of the selected tests can run."""
    if not select_tests(tests, "full", pattern):
        return "Correct tests=."
    selected = select_tests(tests, suite, pattern)
    if not selected:
        return "Add suite=full."
    if "scenario" in selected and not can_log_in:
        return "Scenarios need user=NAME."
    return "The cloud does not have the service that they test."


def interop_tags() -> set[str]:
    """Return the tags of the tests that OpenStack's Interop guideline requires. Tests move, but keep their tags."""
    return {line.split()[0] for line in _INTEROP.read_text().splitlines() if line.startswith("id-")}


def service_of(test: str) -> str:
    """Return the key of `SERVICES` for a test. The API tests that must run alone are those of Nova's aggregates."""
    if ".scenario." in test:
        return "scenario"
    folder = test.split(".")[2]
    return folder if folder in SERVICES else "compute"


def format_counts(outcomes: Sequence[TempestOutcome]) -> str:
    """Count outcomes, as in `12 passed, 1 failed, 3 skipped`."""
    counts = Counter(outcome.status for outcome in outcomes)
    return f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped"


def describe_outcomes(suite: Suite, outcomes: Mapping[str, Sequence[TempestOutcome]]) -> str:
    """Return the totals, and a line for each service."""
    everything = [outcome for of_service in outcomes.values() for outcome in of_service]
    lines = [f"{f'{service}:':16}{format_counts(of_service)}" for service, of_service in outcomes.items()]
    return "\n".join([f"Tempest's suite {suite}: {format_counts(everything)}.", *lines])


def outcome_problems(outcomes: Mapping[str, Sequence[TempestOutcome]]) -> list[str]:
    """Return a problem for each cause of failures. A run in which no test passed proves nothing, so that is a problem too."""
    everything = [outcome for of_service in outcomes.values() for outcome in of_service]
    failed: dict[str, list[str]] = {}
    for outcome in everything:
        if outcome.status == "failed":
            failed.setdefault(outcome.reason, []).append(outcome.name)
    problems = []
    for reason, (first, *others) in failed.items():
        tests = f"{first} and {len(others)} more" if others else first
        problems.append(f"{tests}: {reason}")
    if not problems and not any(outcome.status == "passed" for outcome in everything):
        reasons = dict.fromkeys(outcome.reason for outcome in everything)
        return [f"Tempest skipped all tests: {'; '.join(reasons)}"]
    return problems
