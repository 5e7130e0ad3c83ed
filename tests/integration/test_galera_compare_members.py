"""Members never differ in silence, and a cluster is safe by default. The tests share one cluster, and run in this order."""

from contextlib import closing

import pymysql
import pytest

from nornir_stack import Chain, Stage, bind, hosts
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import galera, loadbalancer
from tests.integration.bank import TABLES
from tests.integration.cluster_lab import DATADIR, DB, PASSWORD, inside, primaries
from tests.integration.life import explained, refusal, well
from tests.integration.test_galera_rolling_restart import Balanced

NOTES = "SET wsrep_sync_wait = 1; SELECT COUNT(*), SUM(id BETWEEN 101 AND 110), SUM(id > 200) FROM my_test_db.notes"


@pytest.fixture(scope="module")
def cluster(boot, tmp_path_factory):
    cluster = Balanced(boot(*DB, "lb1", image="db"), tmp_path_factory.mktemp("compare") / "inventory")
    cluster.inventory()
    well(cluster.form())
    well(cluster.run(loadbalancer.deploy()))
    sql(cluster, "db1", f"{TABLES}; CREATE TABLE my_test_db.notes (id INT PRIMARY KEY, v INT)")
    return cluster


def sql(cluster, name, statements):
    done = cluster.lab.enter(name, "mariadb", "-N", "-e", statements)
    assert done.returncode == 0, done.stderr
    return done.stdout


def add_notes(cluster, name, numbers):
    sql(cluster, name, "".join(f"INSERT INTO my_test_db.notes (id) VALUES ({number});" for number in numbers))  # noqa: S608


def problems(report):
    assert report.exit_code == 1
    return explained(report)


def warnings(report):
    return " ".join(warning for stage in report.stages for warning in stage.warnings)


def test_an_application_has_tls_and_triggers_in_only_its_database(cluster):
    """The client of the members' own release connects too."""
    sql(cluster, "db1", "CREATE DATABASE my2test2db")
    link = pymysql.connect(host=cluster.virtual, port=3307, user="app", password=PASSWORD, ssl={"check_hostname": False})
    with closing(link), link.cursor() as cursor:
        cursor.execute("SHOW STATUS LIKE 'Ssl_cipher'")
        assert cursor.fetchone()[1]
        cursor.execute("CREATE TRIGGER my_test_db.same BEFORE INSERT ON my_test_db.notes FOR EACH ROW SET NEW.v = NEW.id")
        cursor.execute("SHOW DATABASES LIKE 'my%'")
        assert cursor.fetchall() == (("my_test_db",),)
    assert inside(cluster.lab, "db2", f"mariadb -h {cluster.virtual} -u page -p\"{PASSWORD}\" --ssl -Ne 'SELECT 1'") == "1\n"


def test_a_grant_of_an_earlier_release_is_narrowed_unless_it_covers_another_database(cluster):
    r"""Release 0.1.0 granted `my_test_db` with its wildcards. `%` and `\_` in the inventory keep their meaning."""

    def list_databases():
        link = pymysql.connect(host=cluster.address("db3"), user="shop", password=PASSWORD)
        with closing(link), link.cursor() as cursor:
            cursor.execute("SET wsrep_sync_wait = 15")
            cursor.execute("SHOW DATABASES WHERE `Database` != 'information_schema'")
            return {name for (name,) in cursor.fetchall()}

    sql(cluster, "db1", "CREATE DATABASE IF NOT EXISTS my2test2db; CREATE DATABASE shop_a; CREATE DATABASE shop2a")
    sql(cluster, "db1", "CREATE USER shop; GRANT ALL ON my_test_db.* TO shop")
    grants = r"['ALL ON my_test_db.*', 'SELECT ON `shop\_%`.*']"
    cluster.inventory(f"        - {{name: shop, password: !secret file:{cluster.folder}/password, grants: {grants}}}\n")
    try:
        assert "also covers the database my2test2db" in problems(cluster.form())
        sql(cluster, "db1", "DROP DATABASE my2test2db")
        well(cluster.form())
        assert well(cluster.form()).changed == ()
        sql(cluster, "db1", "CREATE DATABASE my2test2db")
        assert list_databases() == {"my_test_db", "shop_a"}
    finally:
        sql(cluster, "db1", "DROP USER shop")
        cluster.inventory()


def test_the_status_names_a_second_password_and_a_filter(cluster):
    sql(cluster, "db1", "ALTER USER page IDENTIFIED VIA mysql_native_password USING PASSWORD('old')")
    well(cluster.run(galera.rotate_password(user="page")))
    assert "page@% still has two passwords" in warnings(cluster.run(galera.status()))
    well(cluster.run(galera.rotate_password(user="page", drop_old_password=True)))

    path = "/etc/mysql/conf.d/filter.cnf"
    inside(cluster.lab, "db2", f"printf '[mysqld]\\nbinlog-ignore-db = my_test_db\\n' >{path}")
    report = cluster.run(galera.status())
    inside(cluster.lab, "db2", f"rm {path}")
    assert "binlog_ignore_db must not be set" in problems(report)


def test_writes_are_no_difference(cluster):
    """Clients change the same few rows on all members, and continue meanwhile."""
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        for _ in range(3):
            report = cluster.run(galera.compare_members())
            assert (report.exit_code, report.changed) == (0, ()), explained(report)
    cluster.audited(bank)


def test_a_member_with_another_index_row_and_account_is_found_and_replaced(cluster):
    """No backup comes from it meanwhile."""
    sql(
        cluster,
        "db3",
        "SET wsrep_on = 0; ALTER TABLE my_test_db.notes ADD INDEX (v); INSERT INTO my_test_db.notes (id) VALUES (77); CREATE USER stray",
    )
    found = problems(cluster.run(galera.compare_members()))
    assert "my_test_db.notes differs between the members (db1, db2 | db3): indexes." in found
    assert "rows, such as that with the key 77" in found
    assert "stray@% differs" in found
    assert "my_test_db.notes differs" in refusal(cluster.run(galera.check_schema()))
    assert "differed in my_test_db.notes" in warnings(cluster.run(galera.status()))

    backup = cluster.run(galera.backup())
    assert (backup.exit_code, "of db2 is verified" in backup.answer) == (3, True), explained(backup)

    well(cluster.run(galera.replace_member(member="db3", full_copy=True)))
    assert well(cluster.run(galera.compare_members())).exit_code == 0
    inside(cluster.lab, "db3", f"rm -r {DATADIR}.given-up-*")


def test_a_given_up_member_stays_out_until_it_gets_a_full_copy(cluster):
    """db3 takes writes alone and loses its power. The others go past its seqno, so Galera would let it join by IST."""
    lab = cluster.lab
    add_notes(cluster, "db1", range(1, 6))
    cluster.stopped("db1", "db2")
    add_notes(cluster, "db3", range(101, 111))
    lab.kill("db3")
    token = refusal(cluster.run(galera.recover(lost=["db3"]))).partition("confirm=")[2][:8]
    well(cluster.run(galera.recover(lost=["db3"], confirm=token)))
    add_notes(cluster, "db1", range(201, 241))

    well(cluster.run(Chain("drain", Stage("drain", [bind(galera.drain, drained=True)], hosts("db2")))))
    inside(lab, "db2", "systemctl stop mariadb")
    lab.kill("db2")
    lab.start("db2")
    cluster.until_primary("db2", "Primary")
    assert inside(lab, "db2", "ls /run/galera-health.drained")
    well(cluster.run(Chain("undrain", Stage("undrain", [bind(galera.drain, drained=False)], hosts("db2")))))

    lab.start("db3")
    wait_for(lambda: cluster.says("db3", "unit") == "failed", 120, "db3 gives up its start")
    assert (primaries(cluster.seen()), cluster.says("db1", "wsrep_cluster_size")) == (["db1", "db2"], "2")
    assert "The cluster was restarted without db3" in problems(cluster.run(galera.status()))

    assert well(cluster.run(galera.recover(), dry_run=True)).exit_code == 3
    well(cluster.run(galera.recover()))
    assert {sql(cluster, name, NOTES) for name in DB} == {"45\t0\t40\n"}
    assert inside(lab, "db3", f"ls {DATADIR}.given-up-*/my_test_db/notes.ibd")
    assert inside(lab, "db1", "ip rule show priority 45") == ""
    assert well(cluster.run(galera.recover())).changed == ()
    wait_for(lambda: cluster.out_of_service() == [], 30, "all members in service")


def test_a_server_in_maintenance_stays_so_after_a_reboot(cluster):
    def set_states(**states):
        tasks = [bind(loadbalancer.set_server, server=name, state=state) for name, state in states.items()]
        return well(cluster.run(Chain("set", Stage("set", tasks, hosts("lb1")))))

    def read_states():
        report = well(cluster.run(Chain("read", Stage("read", [loadbalancer.backend_status], hosts("lb1")))))
        return {
            (backend.name, backend.state, backend.is_up)
            for backend in report.value(loadbalancer.backend_status, "lb1").backends
        }

    set_states(db1="maint", db2="drain")
    assert set_states(db1="maint", db2="drain").changed == ()
    expected = {("db1", "maint", False), ("db2", "drain", False), ("db3", "ready", True)}
    inside(cluster.lab, "lb1", "systemctl restart haproxy")
    wait_for(lambda: read_states() == expected, 30, "the same states after a restart")
    cluster.lab.kill("lb1")
    cluster.lab.start("lb1")
    wait_for(lambda: read_states() == expected, 30, "the same states")
    set_states(db1="ready", db2="ready")
    wait_for(lambda: read_states() == {(name, "ready", True) for name in DB}, 30, "all backends up")
    inside(cluster.lab, "lb1", "systemctl restart haproxy")
    wait_for(lambda: read_states() == {(name, "ready", True) for name in DB}, 30, "all backends up again")
