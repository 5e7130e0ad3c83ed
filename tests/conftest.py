"""Options and fixtures of all tests. A campaign runs a seeded sample of its cases, unless `--campaign` selects all."""

from __future__ import annotations

import gc
import os
import random
import signal
from typing import TYPE_CHECKING

import hypothesis
import pytest

if TYPE_CHECKING:
    from collections.abc import Generator

SEED = pytest.StashKey[int]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--campaign", action="store_true", help="run all cases of the tests marked campaign, not a seeded sample")


def pytest_configure(config: pytest.Config) -> None:
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:  # as in jobs that a script starts with `&`
        signal.signal(signal.SIGINT, signal.default_int_handler)
    # A machine under load is slow. Therefore no case has a time limit. A campaign searches for new examples. Other runs repeat theirs,
    # so that they fail only because of a change.
    hypothesis.settings.register_profile("sample", deadline=None, max_examples=25, derandomize=True)
    hypothesis.settings.register_profile("campaign", deadline=None, max_examples=500)
    hypothesis.settings.load_profile("campaign" if config.getoption("campaign") else "sample")
    config.stash[SEED] = int(os.environ.get("NORNIR_STACK_SEED") or random.SystemRandom().randrange(10**6))


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector away from the modules and the collected tests. It would search them again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_report_header(config: pytest.Config) -> str:
    """Print the seed, so that a failed sample can be repeated."""
    what = "all cases" if config.getoption("campaign") else "a sample"
    return f"campaigns: {what}; again with NORNIR_STACK_SEED={config.stash[SEED]}"


@pytest.fixture(scope="session")
def campaign(request: pytest.FixtureRequest) -> bool:
    """Return whether all cases run."""
    return bool(request.config.getoption("campaign"))


@pytest.fixture(scope="session")
def seed(request: pytest.FixtureRequest) -> int:
    """Return the seed of the sample."""
    return request.config.stash[SEED]
