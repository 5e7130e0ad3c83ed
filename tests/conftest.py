"""Options and fixtures of all tests. A run depends only on the commit and on these options, never on the date."""

from __future__ import annotations

import gc
import os
import signal
from typing import TYPE_CHECKING

import hypothesis
import pytest

from nornir_stack.lab import LabSpec

if TYPE_CHECKING:
    from collections.abc import Generator


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--campaign", action="store_true", help="run all cases of the tests that have too many for each day")
    parser.addoption("--suite", default=LabSpec.suite, help="the Debian release of lab hosts, unless a test names one")


def pytest_configure(config: pytest.Config) -> None:
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:  # as in jobs that a script starts with `&`
        signal.signal(signal.SIGINT, signal.default_int_handler)
    # A machine under load is slow. Therefore no case has a time limit, and neither has the search for cases.
    hypothesis.settings.register_profile(
        "fixed",
        deadline=None,
        suppress_health_check=[hypothesis.HealthCheck.too_slow],
        derandomize=True,
        max_examples=500 if config.getoption("campaign") else 25,
    )
    hypothesis.settings.load_profile("fixed")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector away from the modules and the collected tests. It would search them again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def _fail_if_skipped(report: pytest.TestReport | pytest.CollectReport) -> None:
    """Turn a skip into a failure. Otherwise a green run, or the record of a proof, could mean that nothing was tested."""
    if report.skipped:
        report.outcome = "failed"
        report.longrepr = f"The test could not run: {report.longrepr}"


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    _fail_if_skipped(report)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    _fail_if_skipped(report)
    return report


@pytest.fixture(scope="session")
def campaign(request: pytest.FixtureRequest) -> bool:
    """Return whether all cases run."""
    return bool(request.config.getoption("campaign"))


@pytest.fixture(scope="session")
def seed() -> int:
    """Return the seed for tests that draw their cases. Set NORNIR_STACK_SEED to try other cases."""
    return int(os.environ.get("NORNIR_STACK_SEED", "1"))
