"""The inventory takes over a cluster that was formed by hand. The cluster keeps its settings and its clients."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from ruamel.yaml import YAML

from nornir_stack.cli.main import main
from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.settings import settings_of
from nornir_stack.tasks.galera.adopt import adopt
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.password_hashes import ed25519_hash
from tests.integration.cluster_lab import CONFIG, DB, PASSWORD, changed_between, inside
from tests.integration.life import Life, refusal, well

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

# A usual installation by hand: the file that Debian suggests, host names instead of addresses, the package's data folder, a
# password for root in addition to the socket, a binary log, a user with a host name, and defaults for everything else.
BY_HAND = """
cat >/etc/mysql/mariadb.conf.d/60-galera.cnf <<END
[galera]
wsrep_on = ON
wsrep_provider = /usr/lib/galera/libgalera_smm.so
wsrep_cluster_name = "MariaDB Galera Cluster"
wsrep_cluster_address = gcomm://db1,db2,db3
wsrep_sst_method = rsync
wsrep_provider_options = "pc.weight=2"
binlog_format = row
default_storage_engine = InnoDB
innodb_autoinc_lock_mode = 2
bind-address = 0.0.0.0
log_bin = /var/log/mysql/mariadb-bin
plugin_load_add = auth_ed25519
END
mkdir -p /var/log/mysql && chown mysql: /var/log/mysql
printf '%s\\n' HOSTS >>/etc/hosts
systemctl unmask --quiet mariadb
"""
ROOT = f"""
SET PASSWORD FOR root@localhost = PASSWORD('made by hand'); CREATE DATABASE shop; CREATE TABLE shop.a (i INT PRIMARY KEY);
CREATE USER shop@'web1.lab' IDENTIFIED BY 'shop'; CREATE USER repl@'%' IDENTIFIED BY 'repl'; GRANT REPLICATION SLAVE ON *.* TO repl@'%';
CREATE USER app@'%' IDENTIFIED VIA ed25519 USING '{ed25519_hash(PASSWORD)}'; GRANT DELETE ON shop.* TO app@'%';
"""
# A replica reads the binary log of db1 while db1 writes it.
REPLICA = """
cd /tmp && systemd-run --quiet --unit=replica mariadb-binlog --skip-ssl -h db1 -u repl -prepl --read-from-remote-server \\
    --stop-never --raw --result-file=/tmp/copy- mariadb-bin.000001
"""
SETTINGS = "# groups.yaml\ndb: {data: {galera: {datadir: /var/lib/mysql, cluster_name: MariaDB Galera Cluster, tls: false}}}"
LATER = "/etc/mysql/mariadb.conf.d/zzzz-mine.cnf"


class ByHand(Life):
    """A cluster that was formed by hand: db1 still runs as `galera_new_cluster` started it."""

    def formed_by_hand(self) -> None:
        hosts = " ".join(f"'{self.address(each)} {each}'" for each in DB)
        self.everywhere(BY_HAND.replace("HOSTS", hosts))
        inside(self.lab, "db1", "galera_new_cluster")
        inside(self.lab, "db1", f'mariadb -e "{ROOT}"')
        for each in ("db2", "db3"):
            inside(self.lab, each, "systemctl start mariadb")
            wait_for(lambda each=each: self.says(each, "wsrep_local_state_comment") == "Synced", 60, f"{each} Synced")  # type: ignore[misc]

    def accept(self, proposal: str) -> None:
        """Merge the proposed settings into the inventory, as the operator does."""
        yaml = YAML()
        groups = yaml.load(self.folder / "groups.yaml")
        groups["db"]["data"]["galera"] |= yaml.load(proposal.partition("# groups.yaml")[2])["db"]["data"]["galera"]
        yaml.dump(groups, self.folder / "groups.yaml")


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> ByHand:
    cluster = ByHand(boot(*DB, image="db"), tmp_path_factory.mktemp("adopt") / "inventory")
    cluster.formed_by_hand()
    return cluster


@pytest.fixture
def cluster(life: ByHand) -> Iterator[ByHand]:
    life.write()
    life.accept(SETTINGS)
    yield life
    life.everywhere(f"rm -f {LATER}")


def errors(report: Report) -> str:
    """Return the errors of all failed tasks."""
    return " ".join(done.error for stage in report.stages for host in stage.hosts for done in host.tasks)


def test_an_inventory_of_the_running_cluster(
    life: ByHand, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """`nornir-stack init --from-galera` finds all members by the address of one. The first check finds nothing to change."""
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh" / "config").write_text((life.lab.spec.state / "ssh_config").read_text())
    monkeypatch.setenv("HOME", str(tmp_path))
    before, started = life.tree("/etc"), life.started()
    assert main(["init", str(tmp_path / "new"), "--from-galera", f"root@{life.address('db2')}"]) == 0
    loaded = load(tmp_path / "new" / "inventory").require()
    assert {name: host.hostname for name, host in loaded.inventory.hosts.items()} == {name: life.address(name) for name in DB}
    galera = settings_of(loaded.inventory.hosts["db1"], Galera)
    assert (galera.cluster_name, galera.datadir, galera.sst_method) == ("MariaDB Galera Cluster", "/var/lib/mysql", "rsync")
    capsys.readouterr()
    assert main(["check", "galera.adopt", "-i", str(tmp_path / "new" / "inventory")]) == 0
    assert "The inventory describes the running servers" in capsys.readouterr().out
    assert (changed_between(before, life.tree("/etc")), life.started()) == ({}, started)


def test_clients_that_would_be_lost(cluster: ByHand) -> None:
    """galera.deploy with other values names the replica and the user that a restart would lock out, and changes nothing."""
    inside(cluster.lab, "db2", REPLICA)
    wait_for(lambda: "Binlog Dump" in cluster.rows("SHOW PROCESSLIST")["db1"], 20, "a replica")
    before = cluster.tree("/etc")
    said = refusal(cluster.form())
    assert "would stop with error 1236" in said
    assert "would lock out shop@web1.lab" in said
    assert changed_between(before, cluster.tree("/etc")) == {}
    inside(cluster.lab, "db2", "systemctl stop replica")


def test_adopted_and_rolled(cluster: ByHand) -> None:
    """The proposal describes the running servers. After it is accepted, a rolling restart changes no value."""
    values = "SELECT @@log_bin_basename, @@skip_name_resolve, @@max_connections, @@innodb_buffer_pool_size, @@bind_address"
    before, trees, started = cluster.rows(values), cluster.tree("/etc"), cluster.started()
    cluster.write(galera="      tls: false\n")
    (proposal,) = well(cluster.run(adopt())).stage("inventory").decided
    assert 'datadir: "/var/lib/mysql"' in proposal
    assert 'cluster_name: "MariaDB Galera Cluster"' in proposal
    cluster.accept(proposal)
    assert "Run galera.deploy" in " ".join(well(cluster.run(adopt())).stage("inventory").decided)
    assert changed_between(trees, cluster.tree("/etc")) == {}
    assert cluster.started() == started
    decided = " ".join(line for stage in well(cluster.form()).stages for line in stage.decided)
    assert "app@% also has DELETE ON shop.*" in decided
    assert set(cluster.rows("SELECT plugin FROM mysql.user WHERE User = 'app'").values()) == {"ed25519\n"}
    assert {name: now for name, now in cluster.started().items() if now != started[name]}.keys() == {"db1"}, "as a member now"
    well(cluster.run(rolling_restart(only_changed=False)))
    cluster.uuid()
    assert cluster.rows(values) == before
    assert all("pc.weight = 2" in said for said in cluster.rows("SELECT @@wsrep_provider_options").values())
    assert well(cluster.form()).changed == ()


def test_a_file_that_is_read_later(cluster: ByHand) -> None:
    """galera.deploy refuses if a file that MariaDB reads later overrides its values. It restores its old file."""
    cluster.accept("# groups.yaml\ndb: {data: {galera: {server_options: {skip_name_resolve: 'OFF'}}}}")
    cluster.everywhere(f"printf '[mysqld]\\nmax_connections = 7\\n' >{LATER}")
    before = cluster.tree(CONFIG)
    report = cluster.form()
    assert "use max_connections = 7. Another file is read later" in errors(report)
    assert "The old file was restored" in errors(report)
    assert changed_between(before, cluster.tree(CONFIG)) == {}
    inside(cluster.lab, "db2", f"printf '[mysqld]\\nwsrep_cluster_address = gcomm://\\n' >{LATER}")
    assert "wsrep_cluster_address = gcomm://" in errors(cluster.form())


def test_all_are_down_and_the_inventory_names_another_folder(cluster: ByHand) -> None:
    """All servers are stopped, and their data is not in the inventory's folder. The chains find it and form no new cluster."""
    cluster.everywhere("systemctl stop mariadb")
    cluster.write()
    for report in (cluster.run(recover()), cluster.form()):
        assert "/var/lib/mysql has the data of a server" in errors(report)
        assert not report.changed
