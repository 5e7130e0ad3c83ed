"""The Galera chains through Dask. A worker or the scheduler is killed in the middle, and the next run completes the work."""

from __future__ import annotations

import json
import os
import threading
from collections import Counter
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Result, Stage, Status, role, survey
from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.steps.checks import is_complete
from tests.dask_cluster import DaskCluster
from tests.integration.cluster_lab import CONFIG, DB, measured
from tests.integration.life import Life, well

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.results.events import Event

pytestmark = [pytest.mark.parametrize("victim", ["worker", "scheduler"])]


@pytest.fixture(scope="module")
def dask(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DaskCluster]:
    with closing(DaskCluster(tmp_path_factory.mktemp("dask"))) as cluster:
        cluster.start(far=2)
        yield cluster


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], dask: DaskCluster, tmp_path_factory: pytest.TempPathFactory) -> Life:
    cluster = Life(boot(*DB, image="db"), tmp_path_factory.mktemp("galera") / "inventory")
    with (cluster.folder / "defaults.yaml").open("a") as file:
        file.write(f"  site: far\n  dask: {json.dumps(dask.settings)}\n")
    return cluster


def run_and_kill(life: Life, dask: DaskCluster, chain: Chain, victim: str, verb: str) -> None:
    """Run a chain, and kill a process when the second member starts or restarts its server. Then start the process again."""
    members: set[str] = set()
    killed: list[Event] = []
    changes: Counter[tuple[str, ...]] = Counter()
    turn = threading.Lock()

    def listener(event: Event) -> None:
        text = event.data.get("description", "")
        with turn:
            changes[event.path, event.host, text] += 1
            if verb in text.lower().split() and "mariadb" in text:
                members.add(event.host)
            if len(members) == 2 and not killed:
                killed.append(event)
                assert dask.scheduler
                dask.kill(pids[event.host] if victim == "worker" else dask.scheduler.pid)

    with load(life.folder).nornir() as nr:
        pids = survey(nr, lambda task: Result(task.host, os.getpid()), role("db"))
        report = chain.run(nr, listeners=[listener])
    assert killed, list(changes)
    (event,) = killed
    host = report.stage(event.path).host(event.host)
    measured(f"{victim} killed at {event.path}, `{event.data['description']}`: {host.error}")
    assert host.status is Status.UNREACHABLE
    assert "The task began to change the host" in host.error
    assert changes[event.path, event.host, event.data["description"]] == 1
    dask.start(far=2)


def test_deploy(life: Life, dask: DaskCluster, victim: str) -> None:
    """The next run ends with one cluster, and a third run changes nothing. There are never two Primary components."""
    life.lab.reset(*DB)
    with life.watched() as watch:
        run_and_kill(life, dask, deploy(), victim, "start")
        well(life.form())
    life.uuid()
    assert not watch.splits
    assert well(life.form()).changed == ()


def test_rolling_restart(life: Life, dask: DaskCluster, victim: str) -> None:
    """The next run restarts the remaining members. No acknowledged write of the clients is lost."""
    life.whole()
    life.everywhere(f"touch {CONFIG}")
    uuid, before = life.uuid(), life.started()
    with life.watched() as watch, life.bank() as bank:
        wait_for(lambda: len(bank.acked) > 10, 60, "10 transfers")
        run_and_kill(life, dask, rolling_restart(), victim, "restart")
        # The host completes the restart by itself. Until then, the next run refuses to stop another member.
        well(life.run(Chain("wait", Stage("joined", [], role("db"), after=is_complete()))))
        well(life.run(rolling_restart()))
    assert life.uuid() == uuid
    assert not before.items() & life.started().items()
    assert not watch.splits
    life.audited(bank)
    assert well(life.run(rolling_restart())).changed == ()
