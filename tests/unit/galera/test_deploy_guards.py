"""`galera.deploy` on scripted hosts: it bootstraps at most once, and never overwrites data."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import Group

from nornir_stack import Secret, hosts
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.enable_tls import enable_tls
from nornir_stack.tasks.galera.health_endpoint import health_endpoint
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.certificates import AUTHORITY
from nornir_stack.tasks.galera.setup.install import write_config
from tests.unit.fleets import fleet
from tests.unit.scripted import lose_answer

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Script


def test_a_new_cluster(galera: NewCluster) -> None:
    """Members are prepared, one is bootstrapped, and the others join. A second run touches no file or unit."""
    cluster = galera("empty", "empty", "empty", databases=["shop"])
    cluster.systems["db1"].missing.add("mariadb-server")
    cluster.succeed(deploy())
    assert cluster.actions == [
        "db1: initialize",
        "db1: bootstrap",
        "db2: start by SST",
        "db3: start by SST",
        "db1: restart while drained",
    ]
    cluster.assert_order(
        "db1: write hosts",
        "db1: write 52nornir-stack-unattended",
        "db1: install",
        "db1: open galera for 10.0.0.1 10.0.0.2 10.0.0.3",
        "db1: write member.pem",
        "db1: write zz-nornir-stack-galera.cnf",
        "db1: bootstrap",
        "db1: open balancers for 10.0.0.4",
        "db1: start galera-health.socket",
        "db1: enable mariadb.service",
    )
    assert "db1: CREATE SCHEMA IF NOT EXISTS `shop`" in cluster.site.changes
    assert cluster["db1"].encryption == "tls"
    cluster.site.changes.clear()
    cluster.succeed(deploy())
    assert not [change for change in cluster.site.changes if "systemctl" in change or "write" in change]


@pytest.mark.parametrize("line", ["foreign", "unsafe 0 -1"])
def test_data_that_an_sst_replaces_are_archived(galera: NewCluster, line: str) -> None:
    """db2 has databases of unknown origin, of which the cluster may have no copy."""
    cluster = galera("synced A 9", line, tls=False)
    cluster.succeed(deploy())
    assert cluster.actions[-2:] == ["db2: archive", "db2: start by SST"]


def test_a_running_cluster_keeps_running_without_tls(galera: NewCluster) -> None:
    """No member restarts. With a certificate, a restarted member could not join the others. The run fails until all encrypt."""
    cluster = galera("synced A 9", "down A 7")
    assert "Run galera.enable_tls" in cluster.fail(deploy())
    assert cluster.actions == ["db2: start"]
    assert LIBRARY_TLS.cert not in cluster.site["db1"].files
    cluster.succeed(enable_tls())
    cluster.succeed(deploy())


def test_an_unfinished_change_to_tls(galera: NewCluster) -> None:
    """db2 encrypts, but still admits a member without a certificate."""
    cluster = galera("synced A 9", "synced A 9")
    cluster.encrypt()
    cluster["db2"].variables["wsrep_provider_options"] += ";socket.dynamic=true"
    assert "without TLS is possible on db2," in cluster.fail(deploy())


def test_a_member_that_does_not_say_whether_it_encrypts(galera: NewCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = galera("synced A 9", "synced A 9")
    cluster.encrypt()
    sentence = lose_answer(monkeypatch, "clear text", "db2")
    assert sentence in cluster.fail(deploy())


def test_the_summary_shows_the_members(galera):
    """It has the values of the last stage."""
    cluster = galera("synced A 9", "synced A 9")
    cluster.encrypt()
    assert cluster.succeed(deploy()).stages[-1].name == "result"


def test_the_only_member_needs_no_tls(galera: NewCluster) -> None:
    """It sends no rows, and galera.enable_tls would refuse to restart it."""
    galera("synced A 9").succeed(deploy())


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (("synced A 9", "down B 20"), "Joining would erase its data"),
        (("unsafe 0 -1", "empty"), "there are databases on db1"),
        (("outside A 9", "outside A 9"), "Run galera.recover"),
    ],
)
def test_servers_with_other_data(galera: NewCluster, lines: tuple[str, ...], reason: str) -> None:
    """Not even their configuration is written."""
    assert reason in galera(*lines).refuse(deploy())


def test_a_member_without_an_answer(galera: NewCluster) -> None:
    """It could be part of a running cluster. No member is bootstrapped."""
    cluster = galera("empty", "gone")
    assert "db2: no answer" in cluster.fail(deploy())
    assert cluster.actions == []


def test_a_member_that_vanishes_may_have_the_authority(galera: NewCluster) -> None:
    """The others do not get a second CA."""
    cluster = galera("empty", "empty")
    cluster.when("step encryption", lambda: setattr(cluster.site["db2"], "reachable", False))
    cluster.fail(deploy())
    assert AUTHORITY not in cluster.site["db1"].files


def test_a_new_cluster_without_tls(galera: NewCluster) -> None:
    """It gets no certificates, which a later run would begin to use."""
    cluster = galera("empty", tls=False)
    cluster.succeed(deploy())
    assert LIBRARY_TLS.cert not in cluster.site["db1"].files


def test_a_missing_secret(galera: NewCluster) -> None:
    """The run ends before it installs a server without its root password."""
    cluster = galera("empty", root_password=Secret("file:/nonexistent/password"))
    assert "/nonexistent/password" in cluster.refuse(deploy())


def test_clients_that_the_configuration_would_lock_out(galera: NewCluster) -> None:
    """The file is not written, because any later restart would use it."""
    cluster = galera("synced A 9")
    cluster["db1"].serve_named_users("shop@web1")
    assert "would lock out shop@web1" in cluster.refuse(deploy())


@pytest.mark.parametrize("line", ["empty", "down A 9"])
def test_a_configuration_that_another_file_overrides(galera: NewCluster, line: str) -> None:
    """The former file is restored, or the new one is removed. The server does not start."""
    cluster = galera(line)
    server = cluster["db1"]
    server.overrides = {"innodb_flush_log_at_trx_commit": "0"}
    before = server.host.files.get(server.product.config)
    assert "use innodb_flush_log_at_trx_commit = 0" in cluster.fail(deploy())
    assert server.host.files.get(server.product.config) == before
    assert cluster.actions == []


def test_an_installation_that_would_upgrade_a_running_server(galera: NewCluster) -> None:
    """The package would restart all members together."""
    cluster = galera("synced A 9")
    cluster.systems["db1"].missing.add("mariadb-backup")
    cluster.systems["db1"].offered = "10.11.9"
    assert "the version of mariadb-server would change" in cluster.fail(deploy())
    assert "db1: install" not in cluster.log


def test_a_release_that_is_too_old(galera: NewCluster) -> None:
    """It would not start with the configuration."""
    cluster = galera("empty")
    cluster["db1"].version = "10.5.1"
    assert "db1: MariaDB 10.5 cannot be used. The library needs 10.11 or newer" in cluster.refuse(deploy())


def test_the_server_needs_its_data_disk(galera: NewCluster) -> None:
    """Without the disk, the server would find no data and take an SST to the system disk."""
    cluster = galera("empty", data_mount="/var/lib/mysql")
    cluster.succeed(deploy())
    cluster.assert_order("db1: write 50-nornir-stack-mount.conf", "db1: bootstrap")


def test_the_data_disk_of_a_running_member_is_found(galera: NewCluster) -> None:
    """The inventory does not name it, and the server does not restart."""
    cluster = galera("synced A 9", "synced A 9", tls=False)
    cluster["db1"].printed = ["data_mount /var/lib/mysql", "mounted yes"]
    cluster.succeed(deploy())
    drop_in = "/etc/systemd/system/mariadb.service.d/50-nornir-stack-mount.conf"
    assert "AssertPathIsMountPoint=/var/lib/mysql\n" in cluster.site["db1"].files[drop_in]
    assert drop_in not in cluster.site["db2"].files
    assert cluster.actions == []


def test_a_disk_without_which_the_server_runs_is_not_required(galera: NewCluster) -> None:
    """With a stale line in /etc/fstab, the server would never start again."""
    cluster = galera("synced A 9", "synced A 9", tls=False)
    cluster["db1"].printed = ["data_mount /var/lib/mysql", "mounted no"]
    cluster.succeed(deploy())
    assert not [path for path in cluster.site["db1"].files if path.endswith("mount.conf")]


@pytest.mark.parametrize(("before", "after"), [("/srv/binlog", "/srv/binlog"), ("/var", "/var/lib/mysql")])
def test_a_mount_that_the_server_already_requires(galera: NewCluster, before: str, after: str) -> None:
    """The operator's choice stays. A mount above the data disk is required with it anyway."""
    cluster = galera("synced A 9", "synced A 9", tls=False)
    cluster["db1"].printed = ["data_mount /var/lib/mysql", "mounted yes"]
    drop_in = "/etc/systemd/system/mariadb.service.d/50-nornir-stack-mount.conf"
    cluster.site["db1"].files[drop_in] = f"# Written by nornir_stack.\n[Unit]\nAssertPathIsMountPoint={before}\n"
    cluster.succeed(deploy())
    assert f"AssertPathIsMountPoint={after}\n" in cluster.site["db1"].files[drop_in]


def test_another_program_on_the_health_port(galera: NewCluster) -> None:
    """Its port is not taken."""
    cluster = galera("synced A 9")
    cluster.site["db1"].answer("list the programs on the health ports", 'LISTEN 0 5 *:9200 *:* users:(("xinetd",pid=7,fd=5))')
    assert "xinetd already listens on port 9200" in cluster.fail(deploy())
    assert "db1: write galera-health.socket" not in cluster.log


def test_a_member_that_fails_at_the_end(galera: NewCluster) -> None:
    """The run succeeds only with a complete cluster."""
    cluster = galera("synced A 9", "synced A 9")
    cluster.when("db2: enable mariadb.service", cluster["db2"].crash)
    assert "db2 is down" in cluster.fail(deploy())


@pytest.mark.parametrize(
    ("line", "options", "isolation", "changes"),
    [
        ("synced A 9", {}, [{"Value": "ON"}], 1),
        ("synced A 9", {}, [], 0),
        ("down A 9", {}, [{"Value": "ON"}], 0),
        ("synced A 9", {"innodb_snapshot_isolation": "ON"}, [{"Value": "ON"}], 0),
    ],
)
def test_a_running_member_is_ready_for_a_new_cloud(galera, line, options, isolation, changes):
    """OpenStack does not repeat a transaction after error 1020, and the member may not restart for months."""
    cluster = galera(line, server_options=options)
    cluster.site["db1"].answer_sql("AND Value = 'ON'", isolation)
    for has_cloud in (False, False, True, True):
        if has_cloud:
            cluster.site.nr.inventory.hosts["lb1"].groups.append(Group("controller"))
        assert cluster.site.run(write_config, on=hosts("db1")).ok
        expected = changes if has_cloud else 0
        assert cluster.site.changes.count("db1: SET GLOBAL innodb_snapshot_isolation = OFF") == expected


def test_no_health_endpoint_without_a_load_balancer(scripted: Script) -> None:
    """No port is opened."""
    site = scripted(fleet({"db": ["db1"], "loadbalancer": []}))
    assert site.run(health_endpoint).exit_code == 0
    assert site.changes == []
