"""galera.deploy on real hosts: new clusters, a second run, clusters that others formed, and refusals."""

from __future__ import annotations

import json
import re
import signal
import time
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.results.status import Status
from tests.integration.cluster_lab import (
    CONFIG,
    DATADIR,
    DB,
    PASSWORD,
    Cluster,
    changed_between,
    inside,
    primaries,
    tell,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

CHECKED = ["cluster/replication/write test row", "cluster/replication/write", "cluster/replication/verify"]
# A member that somebody configured by hand: in another file, with the names that the inventory has for cluster and members.
BY_HAND = """
cat >/etc/mysql/mariadb.conf.d/70-by-hand.cnf <<END
[mysqld]
datadir={datadir}
bind_address=0.0.0.0
binlog_format=ROW
innodb_autoinc_lock_mode=2
innodb_buffer_pool_size=128M
innodb_log_file_size=16M
log_bin=mysql-bin
wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_cluster_name=t
wsrep_cluster_address=gcomm://{members}
wsrep_node_name={name}
wsrep_node_address={address}
wsrep_sst_method=rsync
wsrep_provider_options="gcache.size=16M"
END
mkdir -p -m 750 {datadir}
chown mysql: {datadir}
mariadb-install-db --user=mysql --datadir={datadir} --skip-test-db --auth-root-authentication-method=socket >/dev/null
"""


@pytest.fixture(scope="module")
def standing(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> tuple[Cluster, Report]:
    """Return a cluster that was formed on three prepared hosts, and the report of that run. Tests restore what they change."""
    cluster = Cluster(boot(*DB, image="db"), tmp_path_factory.mktemp("standing") / "inventory")
    return cluster, told(cluster.form())


@pytest.fixture
def formed(standing: tuple[Cluster, Report]) -> Cluster:
    return standing[0]


@pytest.fixture(scope="module")
def spare(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    return Cluster(boot(*DB, image="db"), tmp_path_factory.mktemp("fresh") / "inventory")


@pytest.fixture
def fresh(spare: Cluster) -> Iterator[Cluster]:
    """Return three prepared hosts on which no server ever ran."""
    spare.lab.reconnect()
    spare.write()
    spare.lab.reset(*DB)
    yield spare
    spare.lab.kill(*DB)  # all labs share two cores


@pytest.fixture(scope="module")
def empty(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """Return three hosts without the database packages."""
    return Cluster(boot(*DB), tmp_path_factory.mktemp("empty") / "inventory")


def told(report: Report) -> Report:
    """Print the report by stage in the test's output, and return it."""
    for stage in report.stages:
        tell(f"{stage.duration:7.2f} s  {stage.name}  {stage.status}  {' '.join(stage.problems)}")
    tell(f"{report.duration:7.2f} s  {report.chain}, {len(report.changed)} changes {report.error}")
    return report


def by_hand(cluster: Cluster, *names: str) -> None:
    members = ",".join(map(cluster.address, DB))
    for name in names:
        values = {"datadir": DATADIR, "members": members, "name": name, "address": cluster.address(name)}
        inside(cluster.lab, name, BY_HAND.format_map(values))


def refused(report: Report) -> str:
    """Assert that the run stopped before it changed the cluster, and return the problems."""
    assert report.exit_code == 1
    stages = [stage for stage in report.stages if stage.status is Status.FAILED]
    assert [stage.name for stage in stages] in (["preflight"], ["cluster/check again"])
    assert report.stages[-1] is stages[0]
    return " ".join(stages[0].problems)


def test_three_prepared_nodes_become_one_cluster(standing: tuple[Cluster, Report]) -> None:
    """Three prepared hosts become one complete cluster. All members have the declared users and the test row."""
    cluster, report = standing
    assert (report.exit_code, report.error) == (0, "")
    uuid = cluster.uuid()
    assert [stage.name for stage in report.stages if stage.name.startswith("cluster/")] == [
        "cluster/bootstrap db1",
        "cluster/join db2",
        "cluster/join db3",
        "cluster/restart db1 normally",
        *CHECKED,
    ]
    marks = set(cluster.rows("SELECT mark FROM nornir_stack.probe").values())
    assert len(marks) == 1
    assert uuid in marks.pop()
    assert set(cluster.rows("SHOW GRANTS FOR page").values()) == set(cluster.rows("SHOW GRANTS FOR page@'%'").values())
    grants = cluster.rows("SHOW GRANTS FOR page")
    assert all(r"GRANT SELECT ON `my\\_test\\_db`.* TO `page`" in text for text in grants.values()), grants
    assert cluster.rows("SELECT COUNT(*) FROM mysql.user WHERE User = 'app'") == dict.fromkeys(DB, "1\n")
    enabled = {name: inside(cluster.lab, name, "systemctl is-enabled mariadb") for name in DB}
    assert enabled == dict.fromkeys(DB, "enabled\n")


def test_the_donor_is_not_the_writer(formed: Cluster) -> None:
    """db3 got its data from db2, because db1 takes the writes of a load balancer."""
    log = inside(formed.lab, "db3", "journalctl -o cat -u mariadb")
    assert re.findall(r"\(db3\) requested state transfer from '(.*?)'. Selected \S+ \((\w+)\)", log) == [("db2,", "db2")]


def test_the_users_log_in_with_their_passwords(formed: Cluster) -> None:
    """A declared user can log in to each member over the network with the password from the inventory."""
    formed.uuid()
    for name in DB:
        escaped = PASSWORD.replace("\\", "\\\\")
        option = f'[client]\nuser=app\npassword="{escaped}"\nhost={formed.address(name)}\n'
        script = f"cat >/run/app.cnf <<'END'\n{option}END\nmariadb --defaults-file=/run/app.cnf -N my_test_db -e"
        script += " 'SELECT CURRENT_USER()'; rm /run/app.cnf"
        assert inside(formed.lab, name, script) == "app@%\n"


def test_accounts_leave_with_the_inventory(formed: Cluster) -> None:
    """A user and a grant that leave the inventory stay until the operator confirms the list. Accounts of others always stay."""
    line = f"        - {{name: %s, password: !secret file:{formed.folder}/password, plugin: ed25519, grants: [%s]}}\n"
    users = "SELECT GROUP_CONCAT(User ORDER BY User) FROM mysql.user WHERE User IN ('old', 'less', 'theirs')"
    formed.write(galera=line % ("old", "SELECT ON my_test_db.*") + line % ("less", "ALL ON my_test_db.*"))
    assert told(formed.form()).exit_code == 0
    assert told(formed.form()).changed == ()
    for name in DB:
        pymysql.connect(host=formed.address(name), user="old", password=PASSWORD, database="my_test_db").close()
    inside(formed.lab, "db1", "mariadb -e 'CREATE USER theirs'")
    formed.write(galera=line % ("less", "SELECT ON my_test_db.*"))
    assert "drop the user old@%. Run galera.remove_accounts." in formed.cli("run", "galera.deploy").out
    refused_run = formed.cli("run", "galera.remove_accounts")
    tell(refused_run.said)
    assert refused_run.code == 1
    assert formed.rows(users) == dict.fromkeys(DB, "less,old,theirs\n")
    token = re.findall(r"confirm=(\w+)", refused_run.said)[0]
    ran = formed.cli("run", "galera.remove_accounts", f"confirm={token}")
    tell(ran.said)
    assert ran.code == 0
    assert formed.rows(users) == dict.fromkeys(DB, "less,theirs\n")
    assert all(r"GRANT SELECT ON `my\\_test\\_db`.*" in text for text in formed.rows("SHOW GRANTS FOR less").values())
    formed.write()
    token = re.findall(r"confirm=(\w+)", formed.cli("run", "galera.remove_accounts").said)[0]
    assert formed.cli("run", "galera.remove_accounts", f"confirm={token}").code == 0
    again = formed.cli("run", "galera.remove_accounts")
    assert (again.code, "0 changed" in again.out) == (0, True), again.said
    inside(formed.lab, "db1", "mariadb -e 'DROP USER theirs'")


def test_the_second_run_changes_nothing(formed: Cluster) -> None:
    """A second run changes no file, commits nothing, restarts no server, and keeps the cluster's UUID."""
    look = ("/etc", "/var/lib/mysql", "/usr/local", "/root", "/var/lib/dpkg")
    seqno = formed.seen()["db1"]["wsrep_last_committed"]
    uuid, started, before = formed.uuid(), formed.started(), formed.tree(*look)
    report = told(formed.form())
    assert (report.exit_code, report.changed) == (0, ())
    # InnoDB writes its redo log by itself, for example when it purges the rows that an earlier test has deleted.
    changed = {path for paths in changed_between(before, formed.tree(*look)).values() for path in paths}
    assert [path for path in changed if not path.endswith("/ib_logfile0")] == []
    assert formed.seen()["db1"]["wsrep_last_committed"] == seqno
    assert formed.started() == started
    assert formed.uuid() == uuid


def test_check_is_content_with_a_formed_cluster(formed: Cluster) -> None:
    """`nornir-stack check galera.deploy` ends with 0 and no pending change, even after a restart by hand."""
    inside(formed.lab, "db2", "systemctl restart mariadb")
    wait_for(lambda: formed.seen()["db2"].get("wsrep_local_state_comment") == "Synced", 60, "db2 Synced")
    ran = formed.cli("check", "galera.deploy")
    assert (ran.code, "0 changes pending" in ran.out) == (0, True), ran.said


def test_check_shows_the_line_that_was_changed_by_hand(formed: Cluster) -> None:
    """`check` shows a configuration line that was changed by hand, and ends with exit code 3. A run restores the line."""
    started, before = formed.started(), formed.tree("/etc")
    inside(formed.lab, "db2", f"sed -i 's/^\\(max_connections *=\\).*/\\1 7/' {CONFIG}")
    ran = formed.cli("check", "galera.deploy")
    assert ran.code == 3, ran.said
    assert "1 change pending on 1 host" in ran.out
    assert f"configure on db2\n  write {CONFIG}" in ran.out
    diff = [line.strip() for line in ran.out.splitlines() if line.strip().startswith(("-max", "+max"))]
    assert diff == ["-max_connections                = 7", "+max_connections                = 100"]
    report = formed.form()
    assert [change.partition(":")[0] for change in report.changed] == ["configure db2"]
    assert changed_between(before, formed.tree("/etc")) == {}
    assert formed.started() == started


def test_a_dry_run_on_empty_nodes_changes_no_file(empty: Cluster) -> None:
    """A dry run on hosts without packages changes no file. Its report names the bootstrap member and the joiners."""
    empty.lab.reset(*DB)
    before = empty.tree("/")
    json_file = empty.folder.parent / "report.json"
    ran = empty.cli("run", "galera.deploy", "--dry-run", "-v", "--json", str(json_file))
    assert len(empty.cli("check", "galera.deploy").said.splitlines()) <= 60
    after = empty.tree("/")
    assert ran.code == 3, ran.said
    assert changed_between(before, after) == {}
    tell(f"{sum(map(len, before.values()))} entries compared")
    report = json.loads(json_file.read_text())
    stages = [stage["name"] for stage in report["stages"]]
    assert stages[:11] == [
        "preflight",
        "certificates",
        "clients",
        "prepare",
        "tls/encryption",
        "tls/certificates",
        "configure",
        "cluster",
        "cluster/bootstrap db1",
        "cluster/join db2",
        "cluster/join db3",
    ]
    assert "No member has data. db1 will be bootstrapped as a new cluster." in ran.out
    for started in ("db1 starts a cluster", "db2 joins", "db3 joins", "db1 restarts normally"):
        assert f"+{started}" in ran.out


def test_empty_nodes_become_a_cluster(empty: Cluster) -> None:
    """One run installs the packages and forms a cluster of three. Debian's standalone server never starts."""
    empty.lab.reset(*DB)
    report = told(empty.form())
    assert report.exit_code == 0, report.to_json()
    empty.uuid()
    for name in DB:
        starts = inside(empty.lab, name, "journalctl -o cat -u mariadb | grep -c 'Starting mariadb.service'; true")
        assert int(starts) == (2 if name == "db1" else 1), "bootstrapped and restarted, or joined"


def test_a_cluster_formed_by_hand_is_adopted(fresh: Cluster) -> None:
    """The chain keeps a cluster that was formed by hand, and restarts no member.

    `check` shows the differences in the configuration before the run, and none after it.
    """
    fresh.write(galera="      tls: false\n")
    by_hand(fresh, *DB)
    inside(fresh.lab, "db1", "galera_new_cluster")
    for name in ("db2", "db3", "db1"):
        inside(fresh.lab, name, "systemctl restart mariadb")
    uuid = fresh.seen()["db1"]["wsrep_cluster_state_uuid"]
    started = fresh.started()
    before = fresh.cli("check", "galera.deploy", "-v")
    assert before.code == 3, before.said
    assert "The cluster is complete. Synced members: db1, db2 and db3." in before.out
    assert f"+++ {CONFIG}" in before.out
    assert fresh.started() == started
    report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    assert [stage.name for stage in report.stages if stage.name.startswith("cluster/")] == []
    after = fresh.cli("check", "galera.deploy")
    assert after.code == 0, after.said
    assert fresh.started() == started
    assert {said["wsrep_cluster_state_uuid"] for said in fresh.seen().values()} == {uuid}


def test_an_unreachable_member_stops_the_forming_and_not_the_preparing(fresh: Cluster) -> None:
    """While a member is unreachable, the others are prepared, but no member is bootstrapped. The report names it.

    If the operator names it as lost, the other two form a cluster. When it is back, it joins them.
    """
    fresh.lab.disconnect("db3")
    report = told(fresh.form())
    assert report.exit_code == 1
    prepare = report.stage("prepare")
    assert {host.host: host.status for host in prepare.hosts} == {
        "db1": Status.CHANGED,
        "db2": Status.CHANGED,
        "db3": Status.UNREACHABLE,
    }
    assert report.stage("preflight").status is Status.OK
    assert report.hosts["db3"] is Status.UNREACHABLE
    assert [stage.name for stage in report.stages] == ["preflight", "certificates", "clients", "prepare"]
    assert {said["unit"] for said in fresh.seen().values()} == {"inactive"}

    report = told(fresh.form(missing=["db3"]))
    assert report.exit_code == 0, report.to_json()
    uuid = fresh.one_of("db1", "db2")
    assert primaries(fresh.seen()) == ["db1", "db2"]

    fresh.lab.reconnect()
    report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    assert report.stage("cluster/given-up members/record").status is Status.CHANGED
    names = [stage.name.replace("check again/", "") for stage in report.stages if "given-up" not in stage.name]
    assert [name for name in names if name.startswith("cluster/")] == [
        "cluster/check again",
        "cluster/disk space on db3",
        "cluster/join db3",
        *CHECKED,
    ]
    assert fresh.uuid() == uuid


def test_nobody_is_bootstrapped_beside_a_living_member(fresh: Cluster) -> None:
    """Only db3 is Primary, and the others have no data. They join db3, and the chain bootstraps no second cluster."""
    fresh.write(galera="      tls: false\n")
    by_hand(fresh, "db3")
    inside(fresh.lab, "db3", "galera_new_cluster && mariadb -e 'CREATE DATABASE precious'")
    uuid = fresh.seen()["db3"]["wsrep_cluster_state_uuid"]
    with fresh.watched() as watch:
        report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    assert not [stage.name for stage in report.stages if "bootstrap" in stage.name]
    assert watch.splits == []
    assert watch.looks > 0
    assert {said["wsrep_cluster_state_uuid"] for said in fresh.seen().values()} == {uuid}
    assert fresh.rows("SHOW DATABASES LIKE 'precious'") == dict.fromkeys(DB, "precious\n")


@pytest.mark.parametrize("running", [True, False])
def test_a_standalone_server_with_data_is_refused(fresh: Cluster, running: bool) -> None:
    """A member has a server without Galera, but with a database, running or stopped. The chain refuses and starts no server."""
    by_hand(fresh, "db2")
    inside(fresh.lab, "db2", "sed -i s/wsrep_on=ON/wsrep_on=OFF/ /etc/mysql/mariadb.conf.d/70-by-hand.cnf")
    inside(fresh.lab, "db2", "systemctl start mariadb && mariadb -e 'CREATE DATABASE precious'")
    if not running:
        inside(fresh.lab, "db2", "systemctl stop mariadb")
    said = refused(told(fresh.form()))
    tell(said)
    assert "db2" in said
    assert ("runs without Galera on its own data" if running else "precious") in said
    assert {name: status["unit"] for name, status in fresh.seen().items()} == {
        "db1": "inactive",
        "db2": "active" if running else "inactive",
        "db3": "inactive",
    }
    assert inside(fresh.lab, "db2", f"ls -d {DATADIR}/precious")


def test_a_server_that_runs_as_the_package_made_it(fresh: Cluster) -> None:
    """A server uses the package's data folder. If it has tables, the chain starts no server. Otherwise it becomes a member."""
    inside(fresh.lab, "db2", "systemctl unmask mariadb; systemctl start mariadb")
    inside(fresh.lab, "db2", "mariadb -e 'CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY)'")
    for unit in ("active", "inactive"):
        report = told(fresh.form())
        assert report.exit_code == 1
        assert "/var/lib/mysql has the data of a server" in report.to_json()
        assert {name: status["unit"] for name, status in fresh.seen().items()} == {
            "db1": "inactive",
            "db2": unit,
            "db3": "inactive",
        }
        inside(fresh.lab, "db2", "systemctl stop mariadb")
    inside(fresh.lab, "db2", "systemctl start mariadb && mariadb -e 'DROP DATABASE shop'")
    report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    fresh.uuid()


@pytest.mark.parametrize("running", [True, False])
def test_two_clusters_are_refused(fresh: Cluster, running: bool) -> None:
    """Two members belong to different clusters, running or stopped. The chain names both UUIDs and changes nothing."""
    by_hand(fresh, "db1", "db2")
    for name in ("db1", "db2"):
        inside(fresh.lab, name, "galera_new_cluster")
    seen = fresh.seen()
    uuids = {seen[name]["wsrep_cluster_state_uuid"] for name in ("db1", "db2")}
    assert len(uuids) == 2
    if not running:
        for name in ("db1", "db2"):
            inside(fresh.lab, name, "systemctl stop mariadb")
    started, kept = fresh.started(), fresh.stamps("/etc", "/usr", "/var/lib/dpkg")
    said = refused(told(fresh.form()))
    tell(said)
    assert ("Split brain" if running else "different cluster UUIDs") in said
    assert all(uuid in said for uuid in uuids)
    assert fresh.started() == started
    assert changed_between(kept, fresh.stamps("/etc", "/usr", "/var/lib/dpkg")) == {}


def test_an_interrupted_run_reports_and_is_completed_by_the_next(fresh: Cluster) -> None:
    """After Ctrl-C, the current join ends and no new step starts. The exit code is 130, and the next run completes the cluster.

    The report shows the remaining steps as not reached.
    """
    process = fresh.start_cli("run", "galera.deploy", "-v")
    wait_for(lambda: fresh.seen()["db2"]["unit"] == "activating", 120, "db2 to join")
    begun = time.monotonic()
    process.send_signal(signal.SIGINT)
    out, err = process.communicate(timeout=120)
    tell(f"ended {time.monotonic() - begun:.1f} s after Ctrl-C")
    assert process.returncode == 130, out + err
    lines = [line for line in out.splitlines() if line.startswith("cluster/join db3")]
    assert len(lines) == 1, out
    assert "not reached" in lines[0]
    seen = fresh.seen()
    assert primaries(seen) == ["db1", "db2"], seen
    report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    fresh.uuid()


def test_rsync_is_only_for_the_first_sst(fresh: Cluster) -> None:
    """The run is killed during the SST. The next one begins at once, and no member keeps rsync, which blocks a donor."""
    process = fresh.start_cli("run", "galera.deploy")
    wait_for(lambda: "rsync" in inside(fresh.lab, "db2", "systemctl show-environment"), 120, "db2 to join")
    process.kill()
    process.communicate()

    report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    fresh.uuid()
    assert "rsync SST completed on joiner" in inside(fresh.lab, "db2", "journalctl --no-pager")
    assert "MYSQLD_OPTS" not in inside(fresh.lab, "db2", "systemctl show-environment")
    assert {method.strip() for method in fresh.rows("SELECT @@wsrep_sst_method").values()} == {"mariabackup"}


def test_options_in_the_environment_of_systemd_stay(fresh: Cluster) -> None:
    """The library does not replace them to select rsync."""
    inside(fresh.lab, "db2", "systemctl set-environment MYSQLD_OPTS=--wait-timeout=777")
    report = told(fresh.form())
    assert report.exit_code == 0, report.to_json()
    assert fresh.rows("SELECT @@global.wait_timeout")["db2"].strip() == "777"
    assert "MYSQLD_OPTS=--wait-timeout=777" in inside(fresh.lab, "db2", "systemctl show-environment")


def test_a_filtered_inventory_limits_the_changes(formed: Cluster) -> None:
    """After `nr.filter()`, the chain still sees the whole cluster. So it does not configure db1 as a cluster of one."""
    from nornir_stack.inventory import load  # noqa: PLC0415  only here
    from nornir_stack.tasks.galera.deploy import deploy  # noqa: PLC0415  only here

    nr = load(formed.folder).nornir()
    report = deploy().run(nr.filter(name="db1"))
    assert (report.exit_code, report.changed) == (0, ())
    nr.close_connections()
