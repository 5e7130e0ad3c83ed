"""Rolling restarts and changes of members behind a load balancer while clients write, and galera.status."""

from __future__ import annotations

import signal
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.results.status import Status
from nornir_stack.tasks import networking
from nornir_stack.tasks.galera.add_member import add_member, replace_member
from nornir_stack.tasks.galera.check_schema import check_schema
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.remove_member import remove_member
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.rotate_password import rotate_password, set_password
from nornir_stack.tasks.galera.status import METRICS_FILE, status
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.cluster_lab import CONFIG, DATADIR, DB, PASSWORD, inside, measured, primaries
from tests.integration.life import Life, refusal, well
from tests.integration.served import FORGET_WRITER

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from tests.integration.bank import Bank

NEWER = """
mkdir -p /srv/newer/pkg/DEBIAN /srv/newer/pkg/usr/bin && cd /srv/newer || exit
cp /usr/bin/socat* pkg/usr/bin
cat >pkg/DEBIAN/control <<END
Package: socat
Version: 99-1
Architecture: all
Maintainer: nobody <nobody@localhost>
Description: newer
END
dpkg-deb -b pkg socat.deb >/dev/null || exit
{ cat pkg/DEBIAN/control; echo "Filename: ./socat.deb"; echo "Size: $(stat -c %s socat.deb)"
echo "SHA256: $(sha256sum socat.deb | cut -d' ' -f1)"; } >Packages
echo 'deb [trusted=yes] file:/srv/newer ./' >/etc/apt/sources.list.d/newer.list
"""
BACKUP = "cp /bin/sleep /tmp/mariadb-backup; setsid /tmp/mariadb-backup 600 >/dev/null 2>&1 &"


@dataclass
class Balanced(Life):
    """A cluster with a load balancer, also in the inventory."""

    def inventory(self, galera: str = "") -> None:
        self.write(galera=galera)
        with (self.folder / "hosts.yaml").open("a") as hosts:
            hosts.write(f"lb1:\n  hostname: {self.address('lb1')}\n  groups: [loadbalancer]\n")
        listeners = "reads: {port: 3306}\n        writes: {port: 3307, mode: single-writer}"
        group = f"virtual_address: {self.virtual}\n      listeners:\n        {listeners}\n"
        with (self.folder / "groups.yaml").open("a") as groups:
            groups.write(f"loadbalancer:\n  data:\n    loadbalancer:\n      {group}")

    @property
    def virtual(self) -> str:
        return str(self.lab.spec.network[20])

    def writing(self) -> Bank:
        """Return clients that write through the single-writer listener."""
        return self.bank((self.virtual, 3307))

    def out_of_service(self) -> list[str]:
        """Return the members that are drained in HAProxy or by their flag."""
        ask = "echo 'show servers state' | socat - /run/haproxy/admin.sock | grep -v '^[#1]$'"
        rows = [line.split() for line in inside(self.lab, "lb1", ask).splitlines() if len(line.split()) > 6 and line[0] != "#"]
        drained = {row[3] for row in rows if row[6] != "0"}
        return [name for name in self.names if name in drained or inside(self.lab, name, f"ls {DRAIN_FLAG} 2>/dev/null; true")]


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Balanced:
    """Return a cluster with a load balancer. The library logs in with sudo, so these tests also cover this login."""
    cluster = Balanced(boot(*DB, "db4", "lb1", image="db"), tmp_path_factory.mktemp("life") / "inventory", login="ops")
    cluster.inventory()
    well(cluster.form())
    well(cluster.run(deploy()))
    return cluster


@pytest.fixture
def cluster(life: Balanced) -> Iterator[Balanced]:
    """Return three complete members in service, with the bank's tables."""
    life.names = DB
    life.inventory()
    life.whole()
    if life.out_of_service():
        well(life.run(rolling_restart()))
    inside(life.lab, "lb1", FORGET_WRITER)
    yield life
    life.everywhere("rm -f /etc/mysql/mariadb.conf.d/zzz-bad.cnf")


def under_load(cluster: Balanced, change: Callable[[], Report], what: str, *, members: Sequence[str] = ()) -> Report:
    """Run a change while clients write through the load balancer. Assert that no acknowledged transfer is lost."""
    with cluster.writing() as bank:
        wait_for(lambda: all(len(client.acked) > 10 for client in bank.clients), 60, "10 transfers of each client")
        report = well(change())
        so_far = [len(client.acked) for client in bank.clients]
        wait_for(
            lambda: all(len(client.acked) > count + 10 for client, count in zip(bank.clients, so_far, strict=True)),
            60,
            "10 more transfers of each client",
        )
    cluster.audited(bank, members)
    measured(f"{what}: {report.duration:.1f} s, {len(bank.acked)} transfers, longest gap of a client {bank.longest_gap:.2f} s")
    return report


def restarted(report: Report) -> list[str]:
    """Return the names of the restarted members, in order."""
    return [stage.name.split("/")[-2] for stage in report.stages if stage.name.endswith("/restart")]


def transferred(cluster: Balanced, name: str) -> str:
    """Return how a member joined at its last start: IST or SST.

    MariaDB's script logs through short processes. journald often cannot assign them to a unit, so `-u` misses lines.
    """
    said = inside(cluster.lab, name, "journalctl -o cat | grep -o '[IS]ST completed on joiner'")
    return said.splitlines()[-1].partition(" ")[0]


def test_new_configuration_under_load(cluster: Balanced) -> None:
    """Each member is drained, restarted and undrained, the writer last. No acknowledged transfer is lost.

    A second run changes nothing.
    """
    cluster.inventory("      applier_threads: 3\n")
    well(cluster.form())
    before = cluster.started()
    report = under_load(cluster, lambda: cluster.run(rolling_restart()), "rolling restart")
    assert restarted(report) == ["db2", "db3", "db1"]
    assert set(cluster.rows("SELECT @@wsrep_slave_threads").values()) == {"3\n"}
    after = cluster.started()
    assert all(before[name] != after[name] for name in DB)
    assert cluster.out_of_service() == []
    cluster.uuid()
    assert well(cluster.run(rolling_restart())).changed == ()
    assert cluster.started() == after


def test_a_recovery_under_load(cluster: Balanced) -> None:
    """All servers are killed and recovered while clients use the load balancer. No acknowledged transfer is lost."""

    def crashed_and_recovered() -> Report:
        cluster.killed(*DB)
        return cluster.run(recover())

    under_load(cluster, crashed_and_recovered, "recovery of three crashed members")
    cluster.uuid()


def test_the_first_surprise_ends_it(cluster: Balanced) -> None:
    """If a member does not start, it stays drained, and the chain restarts no other. The next run begins with this member."""
    inside(cluster.lab, "db2", "printf '[mysqld]\\nno_such_option=1\\n' >/etc/mysql/mariadb.conf.d/zzz-bad.cnf")
    inside(cluster.lab, "db3", "touch /etc/mysql/mariadb.conf.d/*.cnf")
    before = cluster.started()
    report = cluster.run(rolling_restart())
    assert report.exit_code == 1
    after = cluster.started()
    assert (after["db1"], after["db3"]) == (before["db1"], before["db3"])
    assert cluster.out_of_service() == ["db2"]
    assert "no_such_option" in " ".join(problems(report))
    wait_for(lambda: cluster.says("db1", "wsrep_cluster_size") == "2", 20, "two members")
    assert cluster.says("db2", "unit") in {"inactive", "failed"}
    assert refusal(cluster.run(rolling_restart(members=["db9"])))
    inside(cluster.lab, "db2", "rm /etc/mysql/mariadb.conf.d/zzz-bad.cnf")
    report = well(cluster.run(rolling_restart()))
    assert restarted(report) == ["db2", "db3"]
    assert cluster.out_of_service() == []
    cluster.uuid()


def test_nobody_is_stopped_while_anybody_is_not_well(cluster: Balanced) -> None:
    """The chain restarts no member during a backup, or while another member is a donor or down."""
    inside(cluster.lab, "db3", BACKUP)
    assert "A backup is running on db3" in refusal(cluster.run(rolling_restart(members=["db1"])))
    inside(cluster.lab, "db3", "pkill -x mariadb-backup")
    inside(cluster.lab, "db3", "mariadb -e 'SET GLOBAL wsrep_desync = ON'")
    wait_for(lambda: cluster.says("db3", "wsrep_local_state") == "2", 20, "db3 desynced")
    assert "db3" in refusal(cluster.run(rolling_restart(members=["db1"])))
    inside(cluster.lab, "db3", "mariadb -e 'SET GLOBAL wsrep_desync = OFF'; systemctl stop mariadb")
    assert "db3 is down" in refusal(cluster.run(rolling_restart(members=["db1"])))
    assert cluster.out_of_service() == []


def test_a_slip_in_the_addresses_of_all_members(cluster: Balanced) -> None:
    """Wrong addresses cut off one member, which rolls back. The chain then stops, and two members serve all the time."""
    hosts = cluster.folder / "hosts.yaml"
    members, _, balancer = hosts.read_text().partition("lb1:")
    for number, name in enumerate(DB, 1):  # lb1 comes first and is correct, so the chain continues to the members
        slip = f"  data: {{networking: {{links: {{host0: {{addresses: [192.0.2.{number}/24]}}}}}}}}\n"
        members = members.replace(f"{name}:\n", f"{name}:\n{slip}")
    hosts.write_text(f"lb1:{balancer}{members}")
    fewest = 3
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(cluster.run, networking.deploy(timeout=8))
        while not run.done():
            fewest = min(fewest, len(primaries(cluster.seen())))
    assert fewest >= 2
    stage = run.result().stage("links")
    assert [stage.host(name).status for name in DB] == [Status.FAILED, Status.NOT_REACHED, Status.NOT_REACHED]


def test_a_killed_controller(cluster: Balanced) -> None:
    """The controller is killed while a member is down. The next run completes this member and restarts no other."""
    before = cluster.started()
    process = cluster.start_cli("run", "galera.rolling_restart", "members=db3")
    wait_for(lambda: cluster.says("db3", "unit") != "active", 60, "db3 goes down")
    process.send_signal(signal.SIGKILL)
    process.communicate()
    assert cluster.out_of_service() == ["db3"]
    well(cluster.run(rolling_restart()))
    assert cluster.out_of_service() == []
    cluster.uuid()
    after = cluster.started()
    assert (after["db1"], after["db2"]) == (before["db1"], before["db2"])
    assert well(cluster.run(rolling_restart())).changed == ()


def test_newer_packages(cluster: Balanced) -> None:
    """Newer packages are installed on one member after the other while clients write. A second run changes nothing."""
    cluster.everywhere(NEWER)
    report = under_load(cluster, lambda: cluster.run(rolling_restart(upgrade=True)), "package upgrade")
    assert "socat" in " ".join(report.stage("members").decided)
    assert {inside(cluster.lab, name, "dpkg-query -W -f '${Version}' socat") for name in DB} == {"99-1"}
    cluster.uuid()
    assert well(cluster.run(rolling_restart(upgrade=True))).changed == ()


def test_replace_grow_and_shrink_under_load(cluster: Balanced) -> None:
    """A crashed member and one without data get a full copy. A fourth member is added and removed.

    No acknowledged transfer is lost, the other members do not restart, and second runs change nothing.
    """
    before = cluster.started()
    with cluster.writing() as bank:  # one transaction may then be in InnoDB's log, but not in the binary log
        wait_for(lambda: len(bank.acked) > 100, 60, "100 transfers")
        cluster.killed("db3")
    report = under_load(cluster, lambda: cluster.run(replace_member(member="db3")), "replace a crashed member")
    assert "db3 has old data that an SST would replace. First take a backup." in " ".join(report.stage("old data").decided)
    assert transferred(cluster, "db3") == "SST"
    inside(cluster.lab, "db3", f"test -e {DATADIR}.given-up-*/ibdata1 && rm -r {DATADIR}.given-up-*")
    cluster.killed("db3")
    inside(cluster.lab, "db3", f"find {DATADIR} -mindepth 1 -delete")
    under_load(cluster, lambda: cluster.run(replace_member(member="db3")), "replace a wiped member")
    assert transferred(cluster, "db3") == "SST"
    cluster.uuid()
    assert well(cluster.run(replace_member(member="db3"))).changed == ()
    cluster.names = (*DB, "db4")
    cluster.inventory()
    under_load(cluster, lambda: cluster.run(add_member(member="db4")), "grow")
    cluster.uuid()
    assert well(cluster.run(add_member(member="db4"))).changed == ()
    well(cluster.run(deploy()))
    under_load(cluster, lambda: cluster.run(remove_member(member="db4", backup_first=False)), "shrink", members=DB)
    assert well(cluster.run(remove_member(member="db4"))).changed == ()
    cluster.names = DB
    cluster.uuid()
    cluster.inventory()
    well(cluster.run(deploy()))
    assert well(cluster.run(rolling_restart())).changed == ()
    after = cluster.started()
    assert (after["db1"], after["db2"]) == (before["db1"], before["db2"])
    assert cluster.address("db4") not in inside(cluster.lab, "db1", f"cat {CONFIG}")


def test_the_watch(cluster: Balanced) -> None:
    """galera.status ends with 0 for a healthy cluster, and with 1 and the problem otherwise. It writes metrics for Prometheus.

    galera.check_schema reports tables that Galera does not replicate.
    """
    cluster.everywhere("rm -rf /var/backups/galera")  # galera.replace_member leaves one on its member, which is a warning
    healthy = cluster.cli("check", "galera.status")
    assert (healthy.code, "and catch up by IST." in healthy.out) == (0, True), healthy.said
    cluster.everywhere("mkdir -p /srv/metrics")
    well(cluster.run(status(window=0.2, textfile="/srv/metrics")))
    assert 'galera_cluster_size{cluster="t",member="db1"} 3' in inside(cluster.lab, "db1", f"cat /srv/metrics/{METRICS_FILE}")
    well(cluster.run(check_schema()))
    tables = "CREATE TABLE my_test_db.m (i INT) ENGINE=MyISAM; CREATE TABLE my_test_db.k (i INT) WITH SYSTEM VERSIONING"
    inside(cluster.lab, "db1", f"mariadb -e '{tables}'")
    said = refusal(cluster.run(check_schema()))
    inside(cluster.lab, "db1", "mariadb -e 'DROP TABLE my_test_db.m, my_test_db.k'")
    assert "my_test_db.m uses MyISAM" in said
    assert "my_test_db.k has no primary key" in said
    inside(cluster.lab, "db3", "systemctl stop mariadb")
    ran = cluster.cli("check", "galera.status", "--json", str(cluster.folder / "status.json"))
    assert ran.code == 1
    assert "db3 is down" in ran.said
    assert "db3 is down" in (cluster.folder / "status.json").read_text()


def test_a_password_without_an_outage(cluster: Balanced) -> None:
    """After a rotation, old and new password work on all members. With `drop_old_password` only the new one works."""
    file = cluster.folder / "password"

    def lets_in(password: str) -> list[bool]:
        return [accepted(cluster.address(name), password) for name in DB]

    def rotated() -> Report:
        return cluster.run(rotate_password(user="app"))

    for old, new in ((PASSWORD, "rotated-1"), ("rotated-1", PASSWORD)):
        file.write_text(new)
        assert "First run this without drop_old_password" in " ".join(
            problems(cluster.run(rotate_password(user="app", drop_old_password=True)))
        )
        # the bank's clients use the first password, and log in again after each rollback
        report = under_load(cluster, rotated, "a new password") if old == PASSWORD else well(rotated())
        assert report.value(set_password, "db1")["app@%"].endswith("run this again with drop_old_password=yes")
        assert (lets_in(old), lets_in(new)) == ([True] * 3, [True] * 3)
        assert well(cluster.run(rotate_password(user="app"))).changed == ()
        well(cluster.run(rotate_password(user="app", drop_old_password=True)))
        assert (lets_in(old), lets_in(new)) == ([False] * 3, [True] * 3)
        assert well(cluster.run(rotate_password(user="app", drop_old_password=True))).changed == ()


def accepted(address: str, password: str) -> bool:
    """Return whether the user `app` can log in."""
    try:
        pymysql.connect(host=address, user="app", password=password, connect_timeout=10).close()
    except pymysql.err.OperationalError:
        return False
    return True


def problems(report: Report) -> list[str]:
    return [problem for stage in report.stages for problem in stage.problems]
