"""A client waits for the database while the owner of the virtual IP loses its power."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from nornir_stack import Chain, Stage, hosts
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.loadbalancer.deploy import deploy
from nornir_stack.tasks.openstack.mariadb.keepalive import set_tcp_keepalive
from tests.integration.balancers import LB, WRITES, Twins
from tests.integration.cluster_lab import DB, inside, measured
from tests.integration.life import well

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab


def test_a_query_ends_when_its_load_balancer_dies(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """A query from before the change keeps the kernel's default, and hangs. A query that is only slow is not cut."""
    twins = Twins(boot(*DB, *LB, image="db"), tmp_path / "inventory")
    twins.inventory()
    well(twins.form())
    well(twins.run(deploy()))
    (owner,) = twins.holders()
    (client,) = set(LB) - {owner}
    inside(twins.lab, "db1", """mariadb -e "CREATE USER patient IDENTIFIED BY 'test'" """)

    def start_query(unit: str) -> None:
        login = f"--host={twins.virtual} --port={WRITES} --user=patient --password=test"
        inside(twins.lab, client, f"systemd-run --unit={unit} mariadb {login} -e 'SELECT SLEEP(600)'")
        time.sleep(15)  # longer than the first keepalive
        assert is_waiting(unit)

    def is_waiting(unit: str) -> bool:
        return twins.lab.enter(client, "systemctl", "is-active", unit).returncode == 0

    start_query("before")
    keepalive = Chain("keepalive", Stage("keepalive", [set_tcp_keepalive], hosts(client)))
    assert well(twins.run(keepalive)).changed
    assert well(twins.run(keepalive)).changed == ()
    start_query("after")

    began = time.monotonic()
    twins.lab.kill(owner)
    wait_for(lambda: not is_waiting("after"), 60, "the end of the query")
    measured(f"from the power cut to the end of the query: {time.monotonic() - began:.0f} s")
    assert is_waiting("before")
