"""Failures that do not announce themselves, on real members behind two load balancers. A client's commit judges each one."""

from __future__ import annotations

import time
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import galera, loadbalancer
from tests.integration.balancers import LB, WRITES, Twins
from tests.integration.cluster_lab import DATADIR, DB, PASSWORD, inside, measured
from tests.integration.life import recovered, refusal, well

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack import Report
    from nornir_stack.lab import Lab

# A server that starts with only one port may not find the cluster. So its connections move to that port while it runs.
ONE_PORT = """sysctl -w net.ipv4.ip_local_port_range='40000 40000' net.ipv4.tcp_max_tw_buckets=0 &&
nft 'add table ip f; add chain ip f c { type filter hook input priority 0; }; add rule ip f c tcp dport 40000 accept'"""
END_OTHER_LINKS = """nft add rule ip f c ip saddr {0} tcp sport 4567 reject with tcp reset &&
nft add rule ip f c ip saddr {0} tcp dport 4567 reject with tcp reset"""
BEAT = "INSERT INTO my_test_db.beat VALUES ()"
# More write sets than flow control lets wait.
MANY_BEATS = f"systemd-run --quiet sh -c \"yes '{BEAT};' | head -n 300 | mariadb\""


def deploy_twins(lab: Lab, folder: Path) -> Twins:
    twins = Twins(lab, folder / "inventory")
    twins.inventory()
    well(twins.form())
    well(twins.run(loadbalancer.deploy()))
    return twins


@pytest.fixture(scope="module")
def deployed(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Twins:
    return deploy_twins(boot(*DB, *LB, image="db"), tmp_path_factory.mktemp("twins"))


@pytest.fixture
def cluster(deployed: Twins) -> Twins:
    deployed.whole()
    inside(deployed.lab, "db1", "mariadb -e 'CREATE TABLE IF NOT EXISTS my_test_db.beat (id INT AUTO_INCREMENT PRIMARY KEY)'")
    wait_for(lambda: can_write(deployed), 60, "a commit")
    return deployed


def can_write(cluster: Twins) -> bool:
    try:
        link = pymysql.connect(
            host=cluster.virtual, port=WRITES, user="app", password=PASSWORD, autocommit=True, read_timeout=5
        )
        with closing(link), link.cursor() as cursor:
            cursor.execute(BEAT)
    except pymysql.MySQLError:
        return False
    return True


def status(cluster: Twins, *, dry_run: bool = False) -> Report:
    report = cluster.run(galera.status(disk_free=0, clock=5), dry_run=dry_run)
    measured(" ".join([report.answer, *(problem for stage in report.stages for problem in stage.problems)]))
    return report


def wait_for_stall(cluster: Twins) -> None:
    inside(cluster.lab, "db1", MANY_BEATS)
    wait_for(lambda: not can_write(cluster), 90, "the end of all writes")


@contextmanager
def cut_off(cluster: Twins, host: str, *others: str) -> Iterator[None]:
    """Let a host send nothing to the others."""
    routes = [f"blackhole {cluster.address(other)}/32" for other in others]
    inside(cluster.lab, host, "; ".join(f"ip route add {route}" for route in routes))
    try:
        yield
    finally:
        inside(cluster.lab, host, "; ".join(f"ip route del {route}" for route in routes))


def test_only_a_real_run_commits(cluster: Twins) -> None:
    """Neither run reports a change."""
    before = cluster.says("db1", "wsrep_last_committed")
    assert well(status(cluster, dry_run=True)).answer.startswith("Nothing blocks writes, but a dry run sends none.")
    assert cluster.says("db1", "wsrep_last_committed") == before
    report = well(status(cluster))
    assert (report.answer.startswith("Clients can write."), report.changed) == (True, ())
    assert cluster.says("db1", "wsrep_last_committed") != before


def test_the_owner_of_the_virtual_ip_reaches_no_member(cluster: Twins) -> None:
    """The other load balancer takes the address, and the status still names the fault."""
    (owner,) = cluster.holders()
    with cut_off(cluster, owner, *DB):
        cluster.until_held(*(set(LB) - {owner}), seconds=40)
        wait_for(lambda: can_write(cluster), 20, "a commit")
        assert f"{owner} does not reach db1" in refusal(status(cluster))


def test_no_load_balancer_reaches_a_member(cluster: Twins) -> None:
    """All members are Synced, but the first line says that clients cannot write."""
    with cut_off(cluster, "lb1", *DB), cut_off(cluster, "lb2", *DB):
        assert status(cluster).answer.startswith("Database down: clients cannot write")


def test_a_lock_on_one_member(cluster: Twins) -> None:
    """The status names the member and its statement. No member may stop, and the advised command brings the writes back."""
    inside(cluster.lab, "db3", "systemd-run --quiet mariadb -e 'LOCK TABLES my_test_db.beat READ; DO SLEEP(300)'")
    wait_for(lambda: "DO SLEEP" in inside(cluster.lab, "db3", "mariadb -e 'SHOW PROCESSLIST'"), 30, "the lock")
    wait_for_stall(cluster)
    for dry_run in (True, False):
        report = status(cluster, dry_run=dry_run)
        assert report.answer == "Database down: clients cannot write, because writes are stuck on db3."
        assert "of root has run 'DO SLEEP'" in refusal(report)
    assert "db3 does not apply writes" in refusal(cluster.run(galera.rolling_restart(members=["db2"])))
    assert "galera.evict member=db3" in refusal(cluster.run(galera.recover()))
    well(cluster.run(galera.evict(member="db3")))
    wait_for(lambda: can_write(cluster), 20, "a commit")
    assert well(cluster.run(galera.evict(member="db3"))).changed == ()
    recovered(cluster)


def test_a_long_schema_change(cluster: Twins) -> None:
    """The status names the statement. An eviction would not help."""
    large = "CREATE TABLE my_test_db.large (id INT PRIMARY KEY); INSERT INTO my_test_db.large SELECT seq FROM my_test_db.seq_1_to_4000"
    slow = "ALTER TABLE my_test_db.large ADD hash TEXT AS (SHA2(REPEAT(id, 1000000), 512)) STORED"
    inside(cluster.lab, "db1", f"mariadb -e '{large}'; systemd-run --quiet mariadb -e '{slow}'")
    wait_for(lambda: not can_write(cluster), 30, "the end of all writes")
    try:
        assert "because 'ALTER TABLE my_test_db.large ADD hash TEXT AS' runs on db1" in status(cluster).answer
    finally:
        cluster.killed()


def test_the_relay_is_not_stopped(cluster: Twins) -> None:
    """db2 relays between db1 and db3, so Galera's own status is green. The kernel keeps the dead connection for a while."""
    with cut_off(cluster, "db1", "db3"), cut_off(cluster, "db3", "db1"):
        time.sleep(6)  # a shorter silence is not a fault
        measured(inside(cluster.lab, "db1", f"ss -Htn dst {cluster.address('db3')}"))
        assert "db1 and db3 do not reach each other" in refusal(status(cluster))
        assert "db1 and db3 do not reach each other" in refusal(cluster.run(galera.rolling_restart(members=["db2"])))
        assert can_write(cluster)
    wait_for(lambda: cluster.run(galera.status(disk_free=0), dry_run=True).ok, 120, "a link between db1 and db3")


def test_two_connections_from_one_port(cluster: Twins) -> None:
    """The kernel may give the same port to connections with different hosts. By chance, that happens once in 14,000 starts."""
    ports = inside(cluster.lab, "db2", "sysctl -n net.ipv4.ip_local_port_range").strip()
    inside(cluster.lab, "db2", ONE_PORT)
    try:
        for peer in map(cluster.address, ("db1", "db3")):
            inside(cluster.lab, "db2", END_OTHER_LINKS.format(peer))
            link = f"ss -Htn state established 'sport = :40000 and dst {peer}:4567'"
            wait_for(lambda link=link: inside(cluster.lab, "db2", link) != "", 60, f"a new connection to {peer}")  # type: ignore[misc]
    finally:
        inside(cluster.lab, "db2", f"sysctl -w net.ipv4.ip_local_port_range='{ports}'; nft delete table ip f")
    assert inside(cluster.lab, "db2", "ss -Htn state established 'sport = :40000 and dport = :4567'").count(":40000") == 2
    wait_for(lambda: cluster.run(galera.status(disk_free=0), dry_run=True).ok, 60, "a status without problems")
    well(cluster.run(galera.rolling_restart(members=["db3"])))


def test_a_member_that_was_left_desynced(cluster: Twins) -> None:
    """The recovery of another member does not wait for it."""
    inside(cluster.lab, "db1", "mariadb -e 'SET GLOBAL wsrep_desync = ON'")
    cluster.killed("db3")
    problems = refusal(status(cluster))
    assert "db1 has wsrep_desync = ON, but no backup runs there" in problems
    assert "does not apply writes" not in problems, "the pause after a crash is not a stall"
    recovered(cluster)


def test_a_full_disk_on_one_member(cluster: Twins) -> None:
    """The recovery stops this member, so that the other two take writes."""
    small = f"cp -a {DATADIR} /root/data; mount -t tmpfs -o size=400M small {DATADIR}; cp -a /root/data/. {DATADIR}"
    inside(cluster.lab, "db2", f"systemctl stop mariadb; {small}; systemctl start mariadb")
    wait_for(lambda: cluster.says("db2", "wsrep_local_state_comment") == "Synced", 60, "db2")
    inside(cluster.lab, "db2", f"cat /dev/zero >{DATADIR}/filler; true")
    wait_for_stall(cluster)
    assert "db2 does not apply writes, because the data disk is full" in refusal(status(cluster))
    assert cluster.run(galera.recover()).exit_code == 1, "db2 cannot start"
    wait_for(lambda: can_write(cluster), 20, "a commit")
    inside(cluster.lab, "db2", f"rm {DATADIR}/filler")
    recovered(cluster)


def test_files_on_other_disks(cluster: Twins) -> None:
    """InnoDB's system tablespace is not in the data directory. The recovery finds the data all the same."""
    rows = cluster.rows("SELECT COUNT(*) FROM my_test_db.beat")
    cluster.stopped(*DB)
    option = "printf '[mysqld]\\ninnodb_data_home_dir = /srv/innodb\\n' >/etc/mysql/conf.d/innodb.cnf"
    cluster.everywhere(f"install -d -o mysql /srv/innodb; mv {DATADIR}/ibdata1 /srv/innodb; {option}")
    recovered(cluster)
    assert cluster.rows("SELECT COUNT(*) FROM my_test_db.beat") == rows
