"""galera.recover after its controller was killed at any event: the next run ends with one cluster without data loss."""

from __future__ import annotations

import time
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from tests.integration.cluster_lab import DB, measured, primaries
from tests.integration.killed import Controllers, chosen
from tests.integration.life import Life, well

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab
    from tests.integration.killed import Share

BANK_EVERY = 3  # clients write in the first of every three cases


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    cluster = Life(boot(*DB, image="db"), tmp_path_factory.mktemp("recover-killed") / "inventory")
    well(cluster.form())
    cluster.whole()
    return cluster


@pytest.fixture(scope="module")
def whole(life: Life, tmp_path_factory: pytest.TempPathFactory) -> list[dict[str, Any]]:
    """Return the events of a complete recovery of three crashed members. Tests choose from them when to kill a run."""
    life.killed(*DB)
    controllers = Controllers(life, tmp_path_factory.mktemp("whole"), "recover")
    controllers.to_the_end()
    life.uuid()
    return controllers.journal()


def survived(life: Life, folder: Path, number: int, *, bank: bool) -> str:
    """Kill a recovery, and complete it with another. Return '' if the same cluster results without data loss.

    Otherwise return what went wrong.
    """
    uuid = life.uuid()
    controllers = Controllers(life, folder, "recover")
    clients = life.bank()
    begun, killed = time.monotonic(), "before it began"
    with ExitStack() as stack:
        watch = stack.enter_context(life.watched())
        if bank:
            stack.enter_context(clients)
            wait_for(lambda: len(clients.acked) > 10, 60, "10 transfers")
        life.killed(*DB)
        try:
            killed = controllers.killed_at(number)
            leaders = primaries(life.seen())
            said = controllers.to_the_end()
            assert life.uuid() == uuid, "another history"
            assert not watch.splits, f"two Primary components: {watch.splits[0]}"
            assert not (leaders and "bootstrap " in said), f"{leaders} were Primary, and somebody was bootstrapped\n{said}"
        except AssertionError as problem:
            return f"killed {killed}\n{problem}"
        if bank:
            so_far = len(clients.acked)
            wait_for(lambda: len(clients.acked) > so_far + 10, 60, "10 more transfers")
    life.audited(clients)
    gap = f", {len(clients.acked)} transfers, longest gap {clients.longest_gap:.1f} s" if bank else ""
    measured(f"{time.monotonic() - begun:6.1f} s, {watch.looks} looks{gap}; killed {killed}")
    return ""


def test_killed_at_an_event(life: Life, whole: list[dict[str, Any]], tmp_path: Path, share: Share) -> None:
    """The controller is killed at any event. One more run ends with the same cluster.

    No second member is bootstrapped, and no acknowledged transfer is lost.
    """
    numbers = chosen(whole, share)
    measured(f"{share}: {len(whole)} events")
    failures = []
    for case, number in enumerate(numbers):
        failure = survived(life, tmp_path / str(number), number, bank=case % BANK_EVERY == 0)
        if failure:
            failures.append(failure)
            life.whole()
    assert not failures, "\n\n".join(failures)
