"""galera.deploy after its controller was killed at any point: the next run ends with one cluster of three members."""

from __future__ import annotations

import random
import time
from typing import TYPE_CHECKING, Any

import pytest

from tests.integration.cluster_lab import DATADIR, DB, NO_CLUSTER, Cluster, inside, measured
from tests.integration.killed import THIRDS, Controllers, chosen_in

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab
    from tests.integration.killed import Share

MOMENTS = 60
_HISTORY = f"sed -n 's/^uuid: *//p' {DATADIR}/grastate.dat 2>/dev/null; true"
_LOOK = "mariadb -e 'SHOW FULL PROCESSLIST; SHOW STATUS LIKE \"wsrep_l%\"'; journalctl -u mariadb -n 40 --no-pager"


@pytest.fixture(scope="module")
def cluster(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    return Cluster(boot(*DB, image="db"), tmp_path_factory.mktemp("killed") / "inventory")


@pytest.fixture(scope="module")
def whole(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> tuple[list[dict[str, Any]], float]:
    """Return the events of a complete run, and its duration in seconds. Tests choose from them when to kill a run."""
    cluster.lab.reset(*DB)
    controllers = Controllers(cluster, tmp_path_factory.mktemp("whole"), "form")
    controllers.to_the_end()
    cluster.uuid()
    events = controllers.journal()
    return events, events[-1]["at"] - events[0]["at"]


def survived(cluster: Cluster, folder: Path, kill: Callable[[Controllers], str]) -> str:
    """Kill a run, and complete it with another. Return '' if one cluster results, otherwise what went wrong.

    The cluster must have three members and keep its UUID.
    """
    cluster.lab.reset(*DB)
    controllers = Controllers(cluster, folder, "form")
    begun, killed, said = time.monotonic(), "before it began", ""
    with cluster.watched() as watch:
        try:
            killed = kill(controllers)
            begun_again = time.monotonic()
            histories = {inside(cluster.lab, name, _HISTORY).strip() for name in DB}
            said = controllers.to_the_end()
            uuid = cluster.uuid()
            assert histories - {*NO_CLUSTER} <= {uuid}, f"a history was given up: {histories}, now {uuid}"
            assert not watch.splits, f"two Primary components: {watch.splits[0]}"
            inside(cluster.lab, DB[0], "mariadb -e 'CREATE DATABASE after_the_kill'")
            assert all(cluster.rows("SET wsrep_sync_wait = 15; SHOW DATABASES LIKE 'after_the_kill'").values())
        except AssertionError as problem:
            looks = "\n".join(f"{name}: {cluster.lab.enter(name, 'sh', '-c', _LOOK).stdout}" for name in DB)
            return f"killed {killed}\n{problem}\n{said}\n{looks}"
    now = time.monotonic()
    measured(f"{begun_again - begun:6.1f} s + {now - begun_again:6.1f} s, {watch.looks} looks; killed {killed}")
    return ""


@pytest.mark.parametrize("third", THIRDS)
def test_killed_at_an_event(
    cluster: Cluster,
    whole: tuple[list[dict[str, Any]], float],
    tmp_path: Path,
    third: str,
    share: Share,
) -> None:
    """The controller is killed with SIGKILL at any event of its log. One more run ends with one cluster of three members."""
    events, seconds = whole
    numbers = chosen_in(third, events, share)
    measured(f"{share}: {len(events)} events in {seconds:.1f} s")
    failures = []
    for number in numbers:

        def kill(controllers: Controllers, number: int = number) -> str:
            return controllers.killed_at(number)

        failure = survived(cluster, tmp_path / str(number), kill)
        failures += [failure] if failure else []
    assert not failures, "\n\n".join(failures)


def test_killed_at_a_moment(
    cluster: Cluster,
    whole: tuple[list[dict[str, Any]], float],
    tmp_path: Path,
    seed: int,
    share: Share,
) -> None:
    """The controller is killed at a random time, mostly during a remote command. One more run ends with one cluster.

    The first, third and so on kill two runs, one after the other.
    """
    _, seconds = whole
    draw = random.Random(seed)  # noqa: S311  a sample
    moments = [[draw.uniform(0, seconds) for _ in range(2 - case % 2)] for case in range(MOMENTS)]
    measured(f"{share}: killed after {moments} s of {seconds:.1f} (NORNIR_STACK_SEED={seed})")

    failures = []
    for case, delays in share.of(list(enumerate(moments))):

        def kill(controllers: Controllers, delays: list[float] = delays) -> str:
            return ", then ".join(controllers.killed_after(delay) for delay in delays)

        failure = survived(cluster, tmp_path / str(case), kill)
        failures += [failure] if failure else []
    assert not failures, "\n\n".join(failures)
