"""Two of five members join at the same time."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.cluster_lab import DATADIR, DB, measured
from tests.integration.life import well
from tests.integration.served import Served

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

# A donor waits 10 seconds before it sends. So the view with this member is part of the SST of the other joiner.
START_LATER = r"""
mkdir -p /run/systemd/system/mariadb.service.d
printf '[Service]\nExecStartPre=/bin/sleep 5\n' >/run/systemd/system/mariadb.service.d/later.conf
systemctl daemon-reload
"""


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_two_members_join_together(boot: Callable[..., Lab], tmp_path: Path, suite: str) -> None:
    """Two empty members join together, in a new cluster and while clients write. The writer is not a donor.

    A second run changes nothing, even if the earlier joiner does not list the later one in `wsrep_incoming_addresses`.
    """
    names = (*DB, "db4", "db5")
    cluster = Served(boot(*names, "lb1", image="db", suite=suite), tmp_path / "inventory", names)
    joins = {stage.name: stage.duration for stage in well(cluster.form()).stages if stage.name.startswith("cluster/join")}
    measured(", ".join(f"{name} {seconds:.0f} s" for name, seconds in joins.items()))
    assert list(joins) == ["cluster/join db2", "cluster/join db3", "cluster/join db4 and db5"]
    assert "db1" not in map(cluster.donor_of, ("db4", "db5"))
    cluster.uuid()
    assert well(cluster.form()).changed == ()

    well(cluster.run(deploy()))
    cluster.everywhere(START_LATER, ["db5"])
    with cluster.under_load("two members join together"):
        cluster.stopped("db2", "db5")
        cluster.everywhere(f"find {DATADIR} -mindepth 1 -delete", ("db2", "db5"))
        report = well(cluster.run(recover()))
    seen = cluster.seen().values()
    measured(f"addresses that each member lists: {[len(one['wsrep_incoming_addresses'].split(',')) for one in seen]}")
    assert {(one["wsrep_cluster_size"], one["wsrep_local_state_comment"]) for one in seen} == {("5", "Synced")}
    assert len({one["wsrep_cluster_conf_id"] for one in seen}) == 1
    assert well(cluster.run(recover())).changed == ()
    assert any(stage.name.endswith("/join db2 and db5") for stage in report.stages)
    donors = [cluster.donor_of(name) for name in ("db2", "db5")]
    measured(f"donors: {donors}")
    assert "db1" not in donors
