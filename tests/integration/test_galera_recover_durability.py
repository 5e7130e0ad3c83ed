"""Lost commits when all members stop at the same time, for each value of innodb_flush_log_at_trx_commit."""

from __future__ import annotations

import os
import random
from contextlib import closing
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.recover import recover
from tests.integration.bank import ACCOUNTS, START, audit
from tests.integration.cluster_lab import DB, PASSWORD, measured
from tests.integration.life import Life, well
from tests.integration.power_cut import Box
from tests.integration.usermode import reason_against

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

COMMITS = 60  # acknowledged commits before the end, at least
CUTS = int(os.environ.get("NORNIR_STACK_CUTS", "3"))  # power cuts for each setting


@pytest.fixture(scope="module")
def box(tmp_path_factory: pytest.TempPathFactory) -> Box:
    return Box(tmp_path_factory.mktemp("power"))


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    cluster = Life(boot(*DB, image="db"), tmp_path_factory.mktemp("durability") / "inventory")
    well(cluster.form())
    return cluster


@pytest.mark.parametrize("flush", [0, 1, 2])
def test_all_servers_are_killed(life: Life, flush: int) -> None:
    """If only the servers are killed, the values 1 and 2 lose no acknowledged commit, because the kernel has the data.

    With 0 the test prints the loss. The sum of all accounts stays correct with each value.
    """
    life.whole()
    life.everywhere(f"mariadb -e 'SET GLOBAL innodb_flush_log_at_trx_commit = {flush}'")
    with life.bank() as bank:
        wait_for(lambda: len(bank.acked) > COMMITS, 60, "transfers")
        life.killed(*DB)
    well(life.run(recover()))
    where = {"host": life.address("db1"), "user": "app", "password": PASSWORD, "database": "my_test_db"}
    with closing(pymysql.connect(**where)) as link:  # type: ignore[call-overload]
        transfers, total = audit(link)
    lost = bank.acked - transfers
    measured(f"flush {flush}, all servers killed: {len(bank.acked)} acknowledged, {len(lost)} lost")
    assert total == ACCOUNTS * START
    assert flush == 0 or lost == set()


@pytest.mark.skipif(bool(reason_against()), reason=reason_against())
@pytest.mark.parametrize(("flush", "sync"), [(1, 1), (1, 0), (0, 0), (2, 0)])
def test_a_power_cut_of_all_members(box: Box, flush: int, sync: int, seed: int) -> None:
    """With 1, which the library writes, a member keeps each commit that it acknowledged.

    No member has a gap: only the last commits are lost. If the binary log is not flushed (sync_binlog 0), the value 1 may lose
    the very last commit. With 0 and 2 the test prints the loss.
    """
    draw = random.Random(seed)  # noqa: S311  a sample
    for _ in range(CUTS):
        loss = box.cut(flush, sync, COMMITS, draw.uniform(0, 1.5))
        measured(
            f"flush {flush}, sync_binlog {sync}: {loss.acknowledged} acknowledged ({loss.per_second:.0f}/s), lost {loss.lost},"
            f" by each member {loss.lost_by_each}, at {', '.join(loss.positions)}"
        )
        assert (len(loss.rows), len(loss.positions)) == (3, 3)
        assert loss.gaps == 0
        if flush == 1:
            assert loss.lost_by_each[0] <= (0 if sync else 1), "the others may still have had it in their queues"
