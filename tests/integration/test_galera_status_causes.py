"""Incidents that operators have reported, on real members behind two load balancers."""

from __future__ import annotations

import re
import socket
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import galera
from tests.integration.balancers import LB, WRITES, Twins
from tests.integration.cluster_lab import DATADIR, DB, PASSWORD, inside
from tests.integration.life import recovered, refusal, well
from tests.integration.served import FORGET_WRITER
from tests.integration.test_galera_status import BEAT, can_write, deploy_twins, status, wait_for_stall
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab

BEATS = "SELECT COUNT(*) FROM my_test_db.beat"
ASK_HAPROXY = "echo '{}' | socat - /run/haproxy/admin.sock"


@pytest.fixture(scope="module")
def deployed(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Twins:
    return deploy_twins(boot(*DB, *LB, image="db", disk_mib=400), tmp_path_factory.mktemp("twins"))


@pytest.fixture
def cluster(deployed: Twins) -> Twins:
    """A healthy cluster in which db1 takes the writes."""
    deployed.whole()
    inside(deployed.lab, "db1", "mariadb -e 'CREATE TABLE IF NOT EXISTS my_test_db.beat (id INT AUTO_INCREMENT PRIMARY KEY)'")
    wait_for(lambda: writer(deployed, forget=True) == "db1", 60, "db1 as the writer")
    return deployed


def connect(cluster: Twins) -> pymysql.Connection:
    return pymysql.connect(host=cluster.virtual, port=WRITES, user="app", password=PASSWORD, read_timeout=5)


def writer(cluster: Twins, *, forget: bool = False) -> str:
    if forget:
        cluster.everywhere(FORGET_WRITER, LB)
    try:
        with connect(cluster) as link, link.cursor() as cursor:
            cursor.execute("SELECT @@wsrep_node_name")
            return str(cursor.fetchall()[0][0])
    except pymysql.MySQLError:
        return ""


@contextmanager
def meanwhile(cluster: Twins, host: str, begin: str, end: str) -> Iterator[None]:
    inside(cluster.lab, host, begin)
    try:
        yield
    finally:
        inside(cluster.lab, host, end)


def test_replication_is_switched_off_on_the_writer(cluster: Twins) -> None:
    """It gets no more clients. It has a commit that the others lack, and the advised steps end that difference.

    Source: https://github.com/mariadb-corporation/mysql-wsrep/issues/20
    """
    inside(cluster.lab, "db1", f"mariadb -e 'SET GLOBAL wsrep_on = OFF'; mariadb -e '{BEAT}'")
    assert "db1 runs without Galera on its own data (wsrep_on)" in refusal(status(cluster))
    wait_for(lambda: writer(cluster) == "db2", 20, "another writer")
    inside(cluster.lab, "db1", f"systemctl stop mariadb; mkdir /root/own; mv {DATADIR}/* /root/own")
    recovered(cluster)
    assert len(set(cluster.rows(BEATS).values())) == 1


def test_members_that_were_left_drained(cluster: Twins) -> None:
    """The last member that serves is not evicted, and the advised command ends the outage."""
    cluster.cli("run", "galera.drain", "drained=yes", "--limit", "db2,db3")
    assert well(status(cluster)).answer.endswith("db2 is drained. db3 is drained.")
    assert "the others are drained" in refusal(cluster.run(galera.evict(member="db1")))
    cluster.cli("run", "galera.drain", "drained=yes", "--limit", "db")
    wait_for(lambda: not can_write(cluster), 20, "the end of all writes")
    report = status(cluster)
    assert report.answer == "Database down: clients cannot write, because the members are drained."
    assert "They are drained" in well(cluster.run(galera.recover())).answer
    assert cluster.cli("run", *re.findall(r"Run (galera.drain .*?)\.", refusal(report))[0].split()).code == 0
    wait_for(lambda: can_write(cluster), 20, "a commit")


def test_all_members_are_read_only(cluster: Twins) -> None:
    """The advised statement brings the writes back."""
    cluster.everywhere("mariadb -e 'SET GLOBAL read_only = ON'", DB)
    report = status(cluster)
    assert report.answer == "Database down: clients cannot write, because no member serves them."
    (statement,) = set(re.findall(r"Run '(.*?)' there", refusal(report)))
    cluster.everywhere(f"mariadb -e '{statement}'", DB)
    wait_for(lambda: can_write(cluster), 20, "a commit")


def test_the_user_of_the_application_is_locked(cluster: Twins) -> None:
    """The library's own user still commits, so only a warning can show it."""
    lock, unlock = (f"mariadb -e 'ALTER USER app ACCOUNT {verb}'" for verb in ("LOCK", "UNLOCK"))
    with meanwhile(cluster, "db1", lock, unlock):
        assert not can_write(cluster)
        assert "app@% is locked and cannot log in" in status(cluster).to_json()
    assert "is locked" not in status(cluster).to_json()


def test_rows_of_myisam_are_not_in_the_backup(cluster: Twins) -> None:
    """They stay on the writer, and the backup is from another member. It says so."""
    create = "mariadb my_test_db -e 'CREATE TABLE old (id INT PRIMARY KEY) ENGINE=MyISAM; INSERT INTO old VALUES (1)'"
    with meanwhile(cluster, "db1", create, "mariadb my_test_db -e 'DROP TABLE old'"):
        wait_for(lambda: "old" in cluster.rows("SHOW TABLES FROM my_test_db")["db3"], 20, "the table on db3")
        assert "only those rows of my_test_db.old that were written on db3" in cluster.cli("check", "galera.backup").out
    assert "only those rows" not in cluster.cli("check", "galera.backup").out


def test_both_load_balancers_have_the_virtual_ip(cluster: Twins) -> None:
    """A firewall drops VRRP. Clients still write, but two groups of them may write to two members.

    Source: https://github.com/acassen/keepalived/issues/2370
    """
    drop = "nft 'add table ip f; add chain ip f c { type filter hook input priority 0; }; add rule ip f c ip protocol 112 drop'"
    accept = "nft delete table ip f"
    # On both hosts, because either can be the owner. lb2 gives the address up if it still receives the higher priority of lb1.
    with meanwhile(cluster, "lb1", drop, accept), meanwhile(cluster, "lb2", drop, accept):
        cluster.until_held(*LB)
        problems = refusal(status(cluster))
    assert ("lb1 and lb2" in problems, cluster.virtual in problems) == (True, True)
    wait_for(lambda: len(cluster.holders()) == 1, 20, "one owner")


def test_haproxy_has_reached_its_limit(cluster: Twins) -> None:
    """New clients wait without an error. The status names the load balancer and maxconn.

    Source: https://github.com/vexxhost/atmosphere/issues/725
    """
    (owner,) = cluster.holders()
    limit, normal = (ASK_HAPROXY.format(f"set maxconn global {number}") for number in (5, 4096))
    with meanwhile(cluster, owner, limit, normal), ExitStack() as held:
        for _ in range(5):
            held.enter_context(connect(cluster))
        held.enter_context(socket.create_connection((cluster.virtual, WRITES), timeout=5))
        report = status(cluster)
        assert (owner in refusal(report), "maxconn" in refusal(report)) == (True, True)


def test_the_writer_has_reached_its_limit(cluster: Twins) -> None:
    """The status says that clients cannot write, and names the member, max_connections and the user who has the connections.

    Source: https://github.com/inverse-inc/packetfence/pull/2506
    """
    with ExitStack() as held:
        with pytest.raises(pymysql.MySQLError, match="Too many connections"):  # noqa: PT012  we do not know which one fails
            for _ in range(110):
                held.enter_context(connect(cluster))
        report = status(cluster)
    assert report.answer.startswith("Database down: clients cannot write")
    assert all(word in refusal(report) for word in ("db1", "max_connections", "app"))
    assert "loadbalancer.deploy" not in report.to_json()


def test_an_administrator_has_the_last_connection(cluster: Twins) -> None:
    """Then the status cannot ask the member. It still names the cause, and does not advise to stop it."""
    with ExitStack() as held:
        with pytest.raises(pymysql.MySQLError, match="Too many connections"):  # noqa: PT012  we do not know which one fails
            for _ in range(110):
                held.enter_context(connect(cluster))
        sleep = "systemd-run --quiet --unit sleeper sh -c 'until mariadb -e \"SELECT SLEEP(600)\"; do :; done'; sleep 1"
        with meanwhile(cluster, "db1", sleep, "systemctl stop sleeper"):
            report = status(cluster)
    assert "db1: all its connections are in use (max_connections)" in refusal(report)
    assert ("loadbalancer.deploy" in report.to_json(), "galera.evict" in report.to_json()) == (False, False)


def test_the_server_of_the_writer_hangs(cluster: Twins) -> None:
    """The others go on. The status names the member, and the advised commands bring it back.

    Source: https://github.com/mariadb-corporation/galera/issues/458
    """
    inside(cluster.lab, "db1", "pkill -STOP mariadbd")
    try:
        wait_for(lambda: can_write(cluster), 60, "a commit")
        report = status(cluster)
        assert report.answer.startswith("Database degraded: clients can write")
        assert ("No answer from db1" in refusal(report), "galera.evict member=db1" in report.to_json()) == (False, True)
        well(cluster.run(galera.evict(member="db1")))
    finally:
        inside(cluster.lab, "db1", "pkill -CONT mariadbd; true")
    recovered(cluster)


def test_a_deletion_from_a_table_without_a_key(cluster: Twins) -> None:
    """Both other members search the whole table for each row. The status names the table, and does not advise an eviction.

    Source: https://github.com/cloudfoundry/cf-mysql-release/issues/197
    """
    table = "CREATE OR REPLACE TABLE keyless (v INT); INSERT INTO keyless SELECT seq FROM seq_1_to_120000"
    deletion = "DELETE FROM keyless WHERE v > 60000"
    inside(cluster.lab, "db1", f"mariadb my_test_db -e '{table}; {deletion}'")
    try:
        wait_for_stall(cluster)
        report = status(cluster)
        assert report.answer.startswith("Database down: clients cannot write")
        assert ("my_test_db.keyless" in refusal(report), "primary key" in refusal(report)) == (True, True)
        assert "galera.evict" not in report.to_json()
    finally:
        cluster.killed("db2", "db3")
        cluster.everywhere(f"rm {DATADIR}/grastate.dat", ("db2", "db3"))  # an SST is faster than this deletion


def test_a_data_disk_without_inodes(cluster: Twins) -> None:
    """The disk has free bytes, but the next new table would fail there. The status names the member and the inodes.

    Source: https://github.com/ClickHouse/ClickHouse/issues/6252
    """
    small = (
        f"cp -a {DATADIR} /root/data; mount -t tmpfs -o size=600M,nr_inodes=2000 small {DATADIR}; cp -a /root/data/. {DATADIR}"
    )
    inside(cluster.lab, "db3", f"systemctl stop mariadb; {small}; systemctl start mariadb")
    wait_for(lambda: cluster.says("db3", "wsrep_local_state_comment") == "Synced", 60, "db3")
    with meanwhile(cluster, "db3", f"cd {DATADIR}; seq -f filler%g 2000 | xargs touch; true", f"rm {DATADIR}/filler*"):
        problems = refusal(cluster.run(galera.status(clock=5, disk_free=0.01)))
    assert ("db3" in problems, "inodes" in problems) == (True, True)


def test_the_disk_of_the_writers_binary_logs_hangs(cluster: Twins) -> None:
    """The member still answers health checks. The status names it, and the advised eviction brings the writes back.

    Source: https://github.com/mariadb-corporation/galera/issues/510
    """
    disk = cluster.lab.container("db1").attach_disk()
    mount = f"mkfs.ext4 -q {disk} && mkdir /srv/logs && mount {disk} /srv/logs && chown mysql /srv/logs"
    option = "printf '[mysqld]\\nlog_bin = /srv/logs/mysql-bin\\n' >>/etc/mysql/my.cnf"
    inside(cluster.lab, "db1", f"{mount} && {option} && systemctl restart mariadb")
    wait_for(lambda: writer(cluster, forget=True) == "db1", 60, "db1 as the writer")
    with meanwhile(cluster, "db1", "fsfreeze --freeze /srv/logs", "fsfreeze --unfreeze /srv/logs"):
        assert not can_write(cluster)
        report = status(cluster)
        assert report.answer == "Database down: clients cannot write, because writes are stuck on db1."
        assert "galera.evict member=db1" in report.to_json()
        evicted = cluster.run(galera.evict(member="db1"))
        wait_for(lambda: can_write(cluster), 30, "a commit")
        assert "cannot end, because it waits for a disk" in reasons(evicted)
    wait_for(lambda: cluster.says("db1", "unit") != "deactivating", 30, "the end of the server")
    recovered(cluster)
