"""Percona XtraDB Cluster on scripted hosts. tests/integration/test_galera_percona_on_mysql.py runs its statements and tools."""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, hosts
from nornir_stack.tasks import galera as commands
from nornir_stack.tasks.galera.arbitrator import render_garb
from nornir_stack.tasks.galera.backup import backup_before_change
from nornir_stack.tasks.galera.planning.member import Member, with_recovered_position
from nornir_stack.tasks.galera.settings import Tls
from nornir_stack.tasks.galera.steps.drain_and_restart import restart_member
from tests import ROOT
from tests.unit.fleets import fleet
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_my_cnf import config
from tests.unit.galera.test_my_cnf import galera as settings
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.unit.galera.model_cluster import Cluster, NewCluster
    from tests.unit.scripted import Script

PERCONA: dict[str, Any] = {"product": "percona", "sst_method": "xtrabackup-v2"}
PLAIN: dict[str, Any] = PERCONA | {"server_options": {"pxc_encrypt_cluster_traffic": "OFF"}}
TLS = Tls(ca="/ca.pem", cert="/cert.pem", private_key="/key.pem")


def new_cluster(galera: NewCluster, *lines: str, **more: Any) -> Cluster:
    cluster = galera(*lines, **(PLAIN | more))
    for number in range(len(lines)):
        server = cluster[f"db{number + 1}"]
        server.version = server.running_version = "8.4.4"
    return cluster


def test_no_module_asks_which_product_it_has() -> None:
    """They read the facts in vendors.py."""
    asks = re.compile(r"""product (==|!=|in) \W*(mariadb|percona)""")
    files = [path for path in (ROOT / "tasks").rglob("*") if path.suffix in {".py", ".j2"} and asks.search(path.read_text())]
    assert files == []


def test_a_deployment_says_first_that_it_is_experimental(galera: NewCluster) -> None:
    """It also says that there are no backups."""
    cluster = new_cluster(galera, "empty", "empty", "empty")
    report = cluster.site.run(commands.deploy())
    assert report.ok
    first = " ".join(report.stages[0].decided)
    assert "is experimental" in first
    assert "galera.backup and galera.restore refuse it" in first


@pytest.mark.parametrize(
    ("command", "remedy"),
    [
        (commands.backup, "xtrabackup"),
        (commands.list_backups, "xtrabackup"),
        (partial(commands.restore, until="latest"), "xtrabackup"),
        (partial(commands.restore_database, database="shop", target="copy"), "xtrabackup"),
        (commands.test_restore, "xtrabackup"),
        (backup_before_change, "backup_first=no"),
        (commands.upgrade, "manual"),
        (commands.enable_tls, "Stop all members"),
        (partial(commands.rotate_password, user="app"), "galera.deploy"),
    ],
)
def test_commands_for_mariadb_refuse_it(galera: NewCluster, command: Callable[[], Chain], remedy: str) -> None:
    """They change nothing, and say what to do instead."""
    refusal = new_cluster(galera, *["synced A 9"] * 3).refuse(command())
    assert "only for MariaDB, not for Percona XtraDB Cluster" in refusal
    assert remedy in refusal


def test_a_host_of_the_red_hat_family_is_refused(scripted: Script) -> None:
    """The configuration of its packages would start a cluster of one."""
    site = scripted(fleet({"db": ["db1"]}, {"db1": {"galera": {"cluster_name": "shop", "address": "10.0.0.11", **PERCONA}}}))
    site["db1"].files["/etc/os-release"] = "ID=rocky\nID_LIKE=rhel\nVERSION_ID=9.4\n"
    assert "db1: this library installs Percona XtraDB Cluster only on Debian" in site.refusal(commands.deploy())


def test_certificates_of_each_member_are_refused(galera: NewCluster) -> None:
    """The servers would make their own, and not trust each other."""
    assert "pxc_encrypt_cluster_traffic to OFF" in new_cluster(galera, "empty", server_options={}).refuse(commands.deploy())


def test_a_crashed_member_joins_five_minutes_after_its_boot(galera: NewCluster) -> None:
    """Until then its unit refuses to start (PXC-2985)."""
    cluster = new_cluster(galera, "synced A 9", "synced A 9", "crashed A 7")
    uptimes = iter(["20.5 0", "299.0 0", "301.0 0"])

    def read_uptime(_: object) -> str:
        assert not cluster["db3"].runs
        return next(uptimes)

    cluster.site["db3"].answer("cat /proc/uptime", read_uptime)
    assert reasons(cluster.site.run(commands.recover())) == ""
    assert list(uptimes) == []
    assert "--log-error-verbosity=3" in cluster.site["db3"].commands("--wsrep-recover")[0].argv


def test_the_recovered_position() -> None:
    """The line has the form that Percona's script mysql-systemd looks for."""
    log = f"2026-01-01T00:00:00.000000Z 0 [Note] [MY-000000] [WSREP] Recovered position: {uuid('A')}:17"
    assert str(with_recovered_position(Member(), log).recovered_position) == f"{uuid('A')}:17"


def test_the_options_for_encryption() -> None:
    """The manual has them in "Encrypt PXC traffic" and "Set up Galera arbitrator"."""
    expected = {"encrypt": "4", "ssl-ca": "/ca.pem", "ssl-cert": "/cert.pem", "ssl-key": "/key.pem"}
    assert dict(config(**PERCONA, tls=TLS)["sst"]) == expected
    assert "socket.ssl_cipher=" in render_garb(settings(**PERCONA, tls=TLS), ["10.0.0.1"])


def test_a_restart_first_stops_the_bootstrap_unit(galera: NewCluster) -> None:
    """The normal unit refuses to start next to it."""
    cluster = new_cluster(galera, *["synced A 9"] * 3)
    cluster["db2"].in_bootstrap_mode = True
    assert reasons(cluster.site.run(restart_member, on=hosts("db2"))) == ""
    assert cluster.actions == ["db2: stop mysql@bootstrap.service", "db2: restart"]
