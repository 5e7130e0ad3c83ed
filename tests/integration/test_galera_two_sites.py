"""Two sites with two members each, and an arbitrator at a third site: one site is cut off, and the other continues."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator
from nornir_stack.tasks.galera.status import status
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.cluster_lab import inside, primaries
from tests.integration.life import well
from tests.integration.served import Served, wait_for_transfers

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest

    from nornir_stack.lab import Lab

HERE, THERE = ("db1", "db2"), ("db3", "db4")
CUT = """
nft add table inet cut
nft 'add chain inet cut in {{ type filter hook input priority 0; }}'
nft 'add rule inet cut in ip saddr {{ {} }} drop'
"""


class Sites(Served):
    """Each site is a segment of the cluster."""

    def write(self, *, galera: str = "", known_hosts: str = "") -> None:
        super().write(galera=galera, known_hosts=known_hosts)
        path = self.folder / "hosts.yaml"
        text = path.read_text()
        for segment, names in enumerate((HERE, THERE), 1):
            for name in names:
                data = f"  data: {{galera: {{provider_options: {{gmcast.segment: {segment}}}}}}}\n"
                text = text.replace(f"{name}:\n", f"{name}:\n{data}")
        path.write_text(f"{text}arb1:\n  hostname: {self.address('arb1')}\n  groups: [arbitrator]\n")
        with (self.folder / "groups.yaml").open("a") as groups:
            groups.write("arbitrator: {}\n")


def test_one_site_is_cut_off(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> None:
    """The members of the other site keep their quorum with the arbitrator, and accept writes. Afterwards all members are Synced.

    Each site is cut off once, first that of the writer. The load balancer reaches both sites. No acknowledged transfer is lost.
    """
    lab = boot(*HERE, *THERE, "arb1", "lb1", image=dict.fromkeys((*HERE, *THERE), "db"))
    cluster = Sites(lab, tmp_path_factory.mktemp("sites") / "inventory", (*HERE, *THERE))
    cluster.write(galera="      provider_options: {gcs.fc_limit: 64, evs.suspect_timeout: PT6S, pc.weight: 1}\n")
    well(cluster.form())
    well(cluster.run(deploy()))
    well(cluster.run(deploy_arbitrator()))
    assert well(cluster.run(deploy_arbitrator())).changed == ()
    wait_for(lambda: cluster.says("db1", "wsrep_cluster_size") == "5", 60, "five votes")
    options = inside(lab, "db3", "mariadb -N -e 'SELECT @@wsrep_provider_options'").split("; ")
    assert {"gmcast.segment = 2", "gcs.fc_limit = 64", "evs.suspect_timeout = PT6S", f"gcache.size = {16 << 20}"} <= set(
        options
    )
    well(cluster.run(status(disk_free=0)))  # members of different segments have direct connections too
    cut_off(cluster, HERE, THERE)
    cut_off(cluster, THERE, HERE)
    assert well(cluster.form()).changed == ()


def cut_off(cluster: Sites, site: tuple[str, ...], other: tuple[str, ...]) -> None:
    """Cut off a site until clients write at the other one. Then connect it again."""
    with cluster.under_load(f"{' and '.join(site)} cut off") as bank:
        cluster.everywhere(CUT.format(", ".join(map(cluster.address, (*other, "arb1")))), site)
        cluster.until_primary(site[0], "non-Primary")
        wait_for(lambda: primaries(cluster.seen()) == list(other), 60, "the other site alone")
        wait_for_transfers(bank)
        cluster.everywhere("nft delete table inet cut", site)
        wait_for(lambda: states(cluster) == {("5", "Synced")}, 180, "both sites together")


def states(cluster: Sites) -> set[tuple[str | None, str | None]]:
    return {(one.get("wsrep_cluster_size"), one.get("wsrep_local_state_comment")) for one in cluster.seen().values()}
