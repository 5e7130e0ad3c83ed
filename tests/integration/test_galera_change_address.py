"""A member behind a load balancer gets another address while clients write to the other members."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator
from nornir_stack.tasks.galera.change_address import change_address
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.cluster_lab import CONFIG, DB, inside
from tests.integration.life import refusal, well
from tests.integration.test_galera_rolling_restart import Balanced, under_load

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

NFT = """
printf 'table inet filter {\\n chain input {\\n  type filter hook input priority 0; policy drop;
  ct state established,related accept\\n  iif lo accept\\n  icmp type echo-request accept
  tcp dport { 22, 9200 } accept\\n  ip saddr { LB } tcp dport 3306 accept\\n }\\n}\\n' >/etc/nftables.conf
systemctl enable --now --quiet nftables
"""


class Moving(Balanced):
    """A cluster whose member db2 gets a new address."""

    new = ""

    def address(self, name: str) -> str:
        return self.new if name == "db2" and self.new else super().address(name)

    def declare(self, galera: str, *addresses: str) -> None:
        """Write the inventory with the address of db2's server and the addresses of its NIC.

        The library still logs in at the old address.
        """
        self.inventory()
        hosts = (self.folder / "hosts.yaml").read_text()
        login = self.lab.spec.host("db2").address.partition("/")[0]
        card = f"networking: {{links: {{host0: {{addresses: [{', '.join(addresses)}]}}}}}}"
        old = f"db2:\n  hostname: {self.address('db2')}\n  groups: [db]\n"
        assert old in hosts
        new = f"db2:\n  hostname: {login}\n  groups: [db]\n  data:\n    galera: {{address: {galera}}}\n    {card}\n"
        arbitrator = f"arb1:\n  hostname: {self.address('arb1')}\n  groups: [arbitrator]\n"
        (self.folder / "hosts.yaml").write_text(hosts.replace(old, new) + arbitrator)
        with (self.folder / "groups.yaml").open("a") as groups:
            groups.write("arbitrator: {}\n")


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Moving:
    cluster = Moving(
        boot(*DB, "lb1", "arb1", image=dict.fromkeys((*DB, "lb1"), "db")), tmp_path_factory.mktemp("renumber") / "inventory"
    )
    cluster.inventory()
    cluster.everywhere(NFT.replace("LB", f"{cluster.address('lb1')}, {cluster.lab.spec.gateway}"))
    well(cluster.form())
    well(cluster.run(deploy()))
    cluster.whole()
    return cluster


def test_another_address_under_load(life: Moving) -> None:
    """The address changes without a lost transfer, and the other members do not restart.

    All members, the load balancer and the arbitrator have only the new address. A second run changes nothing. An address that
    db2 does not have is refused, and so is a host that is not a member.
    """
    old, new = life.address("db2"), str(life.lab.spec.network[112])
    prefix = life.lab.spec.network.prefixlen
    life.declare(old, f"{old}/{prefix}")
    well(life.run(deploy_arbitrator()))
    inside(life.lab, "arb1", "systemctl stop garb")  # the arbitrator's vote would disturb the test's check of the members
    wait_for(lambda: all(life.says(name, "wsrep_cluster_size") == "3" for name in DB), 60, "a cluster without the arbitrator")
    life.declare(new, f"{old}/{prefix}")
    assert f"db2: the host does not have the address {new}" in refusal(life.run(change_address(member="db2")))
    life.declare(new, f"{old}/{prefix}", f"{new}/{prefix}")
    assert "is not a member" in refusal(life.run(change_address(member="lb1")))
    before = life.started()
    dry = life.run(change_address(member="db2"), dry_run=True)
    assert dry.ok
    assert "db2: the address changes from" in " ".join(dry.stage("addresses").decided)
    assert life.started() == before
    life.new = new
    under_load(life, lambda: life.run(change_address(member="db2")), "renumber")
    life.uuid()
    after = life.started()
    assert (after["db1"], after["db3"]) == (before["db1"], before["db3"])
    for name in DB:
        assert f"wsrep_cluster_address          = gcomm://{','.join(map(life.address, DB))}" in inside(
            life.lab, name, f"cat {CONFIG}"
        )
        rules = inside(life.lab, name, "nft list ruleset")
        assert new in rules or name == "db2"
        assert old not in rules
    balancer = inside(life.lab, "lb1", "cat /etc/haproxy/haproxy.cfg")
    assert f"db2 {new}:3306" in balancer
    assert old not in balancer
    assert life.out_of_service() == []
    assert well(life.run(change_address(member="db2"))).changed == ()
    garb = inside(life.lab, "arb1", "cat /etc/default/garb; systemctl start garb")
    assert f'GALERA_NODES="{" ".join(f"{life.address(name)}:4567" for name in DB)}"' in garb
    wait_for(lambda: life.says("db2", "wsrep_cluster_size") == "4", 60, "the arbitrator's vote")
