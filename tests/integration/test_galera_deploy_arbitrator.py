"""Two members and an arbitrator (garbd): the loss of a member, of the arbitrator, and of both."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.add_member import add_member
from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator
from nornir_stack.tasks.galera.enable_tls import enable_tls
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.remove_member import remove_member
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from tests.integration.bank import TABLES
from tests.integration.cluster_lab import inside, measured, primaries
from tests.integration.life import Life, refusal, well

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

PAIR = ("db1", "db2")


class Three(Life):
    """Two members, and an arbitrator that votes but has no data."""

    def write(self, *, galera: str = "", known_hosts: str = "") -> None:
        super().write(galera=galera, known_hosts=known_hosts)
        with (self.folder / "hosts.yaml").open("a") as hosts:
            hosts.write(f"arb1:\n  hostname: {self.address('arb1')}\n  groups: [arbitrator]\n")
        with (self.folder / "groups.yaml").open("a") as groups:
            groups.write("arbitrator: {}\n")

    def whole(self) -> None:
        """Make both members and the arbitrator one Primary component."""
        well(self.run(recover()))
        well(self.run(deploy_arbitrator()))
        wait_for(lambda: self.sizes() == ["3", "3"], 60, "three votes")

    def sizes(self) -> list[str | None]:
        return [self.says(name, "wsrep_cluster_size") for name in PAIR]


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Three:
    lab = boot(*PAIR, "db3", "arb1", image=dict.fromkeys((*PAIR, "db3"), "db"))
    cluster = Three(lab, tmp_path_factory.mktemp("arbitrator") / "inventory", PAIR)
    well(cluster.form())
    cluster.everywhere("SYSTEMCTL_SKIP_SYSV=1 systemctl disable --quiet --no-reload mariadb")
    dry = cluster.run(deploy_arbitrator(), dry_run=True)
    assert dry.exit_code == 3, "a dry run of what is to be done"
    assert inside(cluster.lab, "arb1", "command -v garbd || echo none") == "none\n"
    return cluster


@pytest.fixture
def cluster(life: Three) -> Three:
    """Return a complete cluster with its arbitrator and the bank's tables."""
    life.whole()
    inside(life.lab, "db1", f'mariadb -e "{TABLES}"')
    return life


def test_restart_of_members_with_an_arbitrator(cluster: Three) -> None:
    """With an arbitrator, members can be restarted one at a time under load. A second run and a recovery change nothing."""
    assert well(cluster.run(deploy_arbitrator())).changed == ()
    assert well(cluster.run(recover())).changed == ()
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        well(cluster.run(rolling_restart(only_changed=False)))
    cluster.audited(bank)
    assert cluster.sizes() == ["3", "3"]


def test_the_nightly_check_finds_no_drift(cluster: Three) -> None:
    """After the deployment, a dry run has nothing to change."""
    assert cluster.run(deploy_arbitrator(), dry_run=True).exit_code == 0


def test_a_member_is_lost(cluster: Three) -> None:
    """One member and the arbitrator are a majority, so the member keeps accepting writes.

    The lost member rejoins without data loss.
    """
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        cluster.lab.kill("db1")
        wait_for(lambda: cluster.says("db2", "wsrep_cluster_size") == "2", 60, "db1 expelled")
        so_far = len(bank.acked)
        wait_for(lambda: len(bank.acked) > so_far + 20, 60, "20 more transfers")
        assert primaries(cluster.seen()) == ["db2"]
        cluster.lab.start("db1")
        well(cluster.run(recover()))
    assert cluster.sizes() == ["3", "3"]
    cluster.audited(bank)
    measured(f"one of two lost beside an arbitrator: longest gap of a client {bank.longest_gap:.1f} s")


def test_the_arbitrator_is_lost(cluster: Three) -> None:
    """Both members keep accepting writes without the arbitrator. It rejoins when its host boots."""
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        cluster.lab.kill("arb1")
        wait_for(lambda: cluster.sizes() == ["2", "2"], 60, "the arbitrator expelled")
        so_far = len(bank.acked)
        wait_for(lambda: len(bank.acked) > so_far + 20, 60, "20 more transfers")
    cluster.lab.start("arb1")
    wait_for(lambda: cluster.sizes() == ["3", "3"], 60, "the arbitrator back")
    cluster.audited(bank)


def test_a_member_and_the_arbitrator_are_lost(cluster: Three) -> None:
    """The survivor has one of three votes, so it is non-Primary.

    Recovery refuses until the other member answers or is named as lost.
    """
    cluster.lab.kill("db1", "arb1")
    cluster.until_primary("db2", "non-Primary")
    assert "No answer from db1" in refusal(cluster.run(recover()))
    cluster.lab.start("db1")
    well(cluster.run(recover()))
    assert primaries(cluster.seen()) == list(PAIR)
    cluster.lab.start("arb1")
    wait_for(lambda: cluster.sizes() == ["3", "3"], 60, "the arbitrator back")


def test_both_members_crash(cluster: Three) -> None:
    """The arbitrator cannot form a cluster alone. Recovery starts the members, and the arbitrator joins them by itself."""
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        cluster.killed(*PAIR)
    well(cluster.run(recover()))
    wait_for(lambda: cluster.sizes() == ["3", "3"], 60, "the arbitrator back")
    cluster.audited(bank)


def test_a_third_member_comes_and_goes(cluster: Three) -> None:
    """Adding or removing a member updates garbd's configuration without a restart. A second run changes nothing."""
    garbd = "systemctl show -p ExecMainStartTimestampMonotonic garb"
    nodes, begun = "cat /etc/default/garb", inside(cluster.lab, "arb1", garbd)
    cluster.names = (*PAIR, "db3")
    cluster.write()
    try:
        well(cluster.run(add_member(member="db3")))
        wait_for(lambda: cluster.sizes() == ["4", "4"], 60, "four votes")
        assert f"{cluster.address('db3')}:4567" in inside(cluster.lab, "arb1", nodes)
        assert well(cluster.run(add_member(member="db3"))).changed == ()
        well(cluster.run(remove_member(member="db3", backup_first=False)))
        wait_for(lambda: cluster.sizes() == ["3", "3"], 60, "three votes")
        assert f"{cluster.address('db3')}:4567" not in inside(cluster.lab, "arb1", nodes)
        assert well(cluster.run(remove_member(member="db3", backup_first=False))).changed == ()
    finally:
        cluster.names = PAIR
        cluster.write()
    assert inside(cluster.lab, "arb1", garbd) == begun


def test_a_cluster_with_an_arbitrator_is_encrypted(life: Three) -> None:
    """galera.enable_tls refuses while garbd runs, and names the steps. With them, members and arbitrator encrypt."""
    life.lab.reset(*PAIR, "arb1")
    life.write(galera="      tls: false\n")
    well(life.form())
    well(life.run(deploy_arbitrator()))
    life.write()
    assert "systemctl disable --now garb" in refusal(life.run(enable_tls()))
    inside(life.lab, "arb1", "systemctl disable --now garb")
    wait_for(lambda: life.sizes() == ["2", "2"], 60, "the arbitrator gone")
    well(life.run(enable_tls()))
    well(life.run(deploy_arbitrator()))
    wait_for(lambda: life.sizes() == ["3", "3"], 60, "three votes")
    assert "socket.ssl_cert" in inside(life.lab, "arb1", "cat /etc/default/garb")
    assert well(life.run(deploy_arbitrator())).changed == ()
