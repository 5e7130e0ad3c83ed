"""galera.rolling_restart after its controller was killed at any event, under load: the next run completes the restart."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.bank import Bank
from tests.integration.cluster_lab import CONFIG, DB, measured
from tests.integration.killed import THIRDS, Controllers, chosen_in
from tests.integration.life import well
from tests.integration.test_galera_rolling_restart import Balanced

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab
    from tests.integration.killed import Share

PAUSE = 0.1  # seconds between two transfers. The usual load of two labs takes almost half of two cores


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Balanced:
    cluster = Balanced(boot(*DB, "lb1", image="db"), tmp_path_factory.mktemp("roll-killed") / "inventory")
    cluster.inventory()
    well(cluster.form())
    well(cluster.run(deploy()))
    cluster.whole()
    return cluster


@pytest.fixture(scope="module")
def whole(life: Balanced, tmp_path_factory: pytest.TempPathFactory) -> list[dict[str, Any]]:
    """Return the events of a complete rolling restart. Tests choose from them when to kill a run."""
    life.everywhere(f"touch {CONFIG}")
    controllers = Controllers(life, tmp_path_factory.mktemp("whole"), "roll")
    controllers.to_the_end()
    life.uuid()
    return controllers.journal()


def survived(life: Balanced, folder: Path, number: int) -> str:
    """Kill a rolling restart, and complete it with another. Return '' if all members are restarted and in service.

    Otherwise return what went wrong.
    """
    life.everywhere(f"touch {CONFIG}")
    before = life.started()
    controllers = Controllers(life, folder, "roll")
    begun, killed = time.monotonic(), "before it began"
    try:
        with life.watched() as watch, Bank([(life.virtual, 3307)], pause=PAUSE) as bank:
            wait_for(lambda: len(bank.acked) > 10, 60, "10 transfers")
            killed = controllers.killed_at(number)
            serving(bank.acked, lambda: bank.acked)
            controllers.to_the_end()
            serving(bank.acked, lambda: bank.acked)
        life.uuid()
        after = life.started()
        assert not [name for name in DB if before[name] == after[name]], "somebody was not restarted"
        assert life.out_of_service() == []
        assert not watch.splits, f"two Primary components: {watch.splits[0]}"
        assert well(life.run(rolling_restart())).changed == (), "a third run changed something"
        life.audited(bank)
    except AssertionError as problem:
        return f"killed {killed}\n{problem}"
    gap = f"{len(bank.acked)} transfers, longest gap {bank.longest_gap:.1f} s"
    measured(f"{time.monotonic() - begun:6.1f} s, {watch.looks} looks, {gap}; killed {killed}")
    return ""


def serving(before: set[int], now: Callable[[], set[int]]) -> None:
    """Assert that clients can write."""
    wait_for(lambda: len(now()) > len(before) + 10, 60, "10 more transfers")


@pytest.mark.parametrize("third", THIRDS)
def test_killed_at_an_event(life: Balanced, whole: list[dict[str, Any]], tmp_path: Path, third: str, share: Share) -> None:
    """The controller is killed at any event. Clients continue to write, and one more run restarts the remaining members."""
    numbers = chosen_in(third, whole, share)
    measured(f"{share}: {len(whole)} events")
    failures = []
    for number in numbers:
        failure = survived(life, tmp_path / str(number), number)
        if failure:
            failures.append(failure)
            life.whole()
            well(life.run(rolling_restart()))
    assert not failures, "\n\n".join(failures)
