"""`galera.adopt`: the proposed inventory, and the clients that a restart would lock out."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.adopt import (
    RunningConfig,
    adopt,
    adoption_blockers,
    missing_settings,
    normalize,
    propose_inventory,
)
from nornir_stack.tasks.galera.setup.install import overridden_options
from nornir_stack.tasks.galera.setup.lost_clients import _CONNECTIONS, ServerUse, lost_clients
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.galera.model_cluster import NewCluster

DECLARED = {
    "bind_address": "127.0.0.1,10.0.0.1",
    "binlog_expire_logs_seconds": "604800",
    "binlog_format": "ROW",
    "tcp_keepalive_time": "5",
    "datadir": "/var/lib/mysql/mysql_data",
    "innodb_buffer_pool_size": "17179869184",
    "log_bin": "mysql-bin",
    "max_connections": "500",
    "skip_name_resolve": "ON",
    "wsrep_cluster_address": "gcomm://10.0.0.1,10.0.0.2",
    "wsrep_cluster_name": "shop",
    "wsrep_provider_options": "gcache.size=134217728",
    "wsrep_slave_threads": "8",
    "wsrep_sst_method": "mariabackup",
}
SAME = RunningConfig(
    {
        **DECLARED,
        "datadir": "/var/lib/mysql/mysql_data/",
        "log_bin": "ON",
        "log_bin_basename": "/var/lib/mysql/mysql_data/mysql-bin",
        "port": "3306",
        "wsrep_cluster_address": "gcomm://db1,db2",
        "wsrep_provider_options": "base_port = 4567; gcache.size = 128M; pc.weight = 1; ",
    },
    declared=DECLARED,
)
BY_HAND = RunningConfig(
    {
        **SAME.running,
        "bind_address": "",
        "binlog_format": "MIXED",
        "tcp_keepalive_time": "0",
        "binlog_expire_logs_seconds": "864000",
        "datadir": "/srv/mysql/",
        "innodb_buffer_pool_size": "134217728",
        "log_bin_basename": "/var/log/mysql/mariadb-bin",
        "max_connections": "151",
        "skip_name_resolve": "OFF",
        "wsrep_cluster_name": "MariaDB Galera Cluster",
        "wsrep_provider_options": "gcache.size = 1G; pc.weight = 2; socket.ssl_ca = /c; socket.ssl_cert = /d; socket.ssl_key = /k",
        "wsrep_slave_threads": "1",
        "wsrep_sst_method": "rsync",
    },
    next_start={"wsrep_provider_options": "gcache.size=1G;pc.weight=2;socket.ssl_key=/k"},
    declared=DECLARED,
)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("ON", "1"),
        ("off", "0"),
        ("128M", "134217728"),
        ("/var/lib/mysql/", "/var/lib/mysql"),
        ("5.000000", "5"),
        ("2G", "2147483648"),
    ],
)
def test_values_that_are_the_same(one: str, other: str) -> None:
    """A file and a server write one value in different ways."""
    assert normalize(one) == normalize(other)


def test_the_running_values_become_settings() -> None:
    """Each value that a restart would change becomes a setting with the running value.

    Names instead of addresses are not a difference.
    """
    assert missing_settings(SAME) == {}
    assert missing_settings(BY_HAND) == {
        "binlog_expire_days": 10,
        "buffer_pool_size": "128M",
        "applier_threads": 1,
        "cluster_name": "MariaDB Galera Cluster",
        "datadir": "/srv/mysql",
        "gcache_size": "1G",
        "max_connections": 151,
        "provider_options": {"pc.weight": "2"},
        "sst_method": "rsync",
        "tls": {"ca": "/c", "cert": "/d", "private_key": "/k"},
        "server_options": {
            "bind_address": "*",
            "log_bin": "/var/log/mysql/mariadb-bin",
            "skip_name_resolve": "OFF",
        },
    }
    without_log = replace(SAME, running={**SAME.running, "log_bin": "OFF"})
    assert missing_settings(without_log) == {"server_options": {"skip_log_bin": 1}}
    assert missing_settings(replace(without_log, declared={**DECLARED, "skip_log_bin": "1"})) == {}


def test_shared_settings_belong_to_the_group() -> None:
    """The proposal is YAML for the inventory. A value of a single member belongs to that host."""
    more = replace(SAME, running={**SAME.running, "max_connections": "9"})
    both = {name: replace(more, running={**more.running, "wsrep_slave_threads": name[2]}) for name in ("db1", "db2")}
    text = propose_inventory(Survey(both))
    assert text.splitlines()[1:] == [
        "# groups.yaml", "db:", "  data:", "    galera:", "      max_connections: 9",
        "# hosts.yaml", "db1:", "  data:", "    galera:", "      applier_threads: 1",
        "db2:", "  data:", "    galera:", "      applier_threads: 2",
    ]  # fmt: skip
    assert "Run galera.deploy" in propose_inventory(Survey({"db1": SAME}))


def test_what_cannot_be_proposed(galera: NewCluster) -> None:
    """A member without an answer may have other values. Other ports are not supported."""
    assert adoption_blockers(Survey({"db1": SAME})) == []
    assert "No answer from db1" in galera("gone").refuse(adopt())
    (blocker,) = adoption_blockers(Survey({"db1": replace(SAME, running={**SAME.running, "port": "3307"})}))
    assert "port 3307" in blocker


def test_options_that_another_file_overrides() -> None:
    """The message has these options with the values that the server would use."""
    effective = {"max_connections": "151", "wsrep_on": "ON"}
    assert overridden_options({"max_connections": "500", "wsrep_on": "ON", "port": "1"}, effective) == (
        "max_connections = 151, port = nothing"
    )
    assert overridden_options({"wsrep_on": "ON"}, effective) == ""


USE = ServerUse(
    log_bin="/var/log/mysql/mariadb-bin",
    datadir="/var/lib/mysql/",
    resolves_names=True,
    replicas=("10.0.0.31",),
    named_users=("shop@web1.lab",),
    connections=(("10.0.0.1", "10.0.0.40"), ("192.0.2.1", "192.0.2.9"), ("::1", "::1")),
    max_connections=2000,
    most_connections=120,
)


@pytest.mark.parametrize(
    ("options", "part"),
    [
        ({"log_bin": "mysql-bin"}, "the replicas on 10.0.0.31 would stop with error 1236"),
        ({"skip_name_resolve": "ON"}, "would lock out shop@web1.lab"),
        ({"skip_name_resolve": "on"}, "would lock out shop@web1.lab"),
        ({"bind_address": "127.0.0.1,10.0.0.1"}, "not listen on 192.0.2.1, which the client 192.0.2.9 uses"),
        ({"log_bin": "/var/log/mysql/mariadb-bin", "skip_name_resolve": "0", "bind_address": "0.0.0.0"}, ""),  # noqa: S104
        ({"log_bin": "on"}, ""),
        ({"log_bin": "/var/log/mysql/mariadb-bin.log"}, ""),
        ({"log_bin": "/var/log/mysql/mariadb-bin", "skip_log_bin": "1"}, "would become disabled"),
        (
            {"max_connections": "100"},
            "max_connections = 100 would lock out clients, because up to 120 were connected at a time",
        ),
        ({}, ""),
    ],
)
def test_clients_that_a_restart_would_lock_out(options: dict[str, str], part: str) -> None:
    """The reasons are a renamed binary log, host names of users, an address, and a lower limit."""
    found = lost_clients(USE, options)
    assert len(found) == bool(part)
    assert part in "".join(found)
    assert lost_clients(ServerUse(log_bin="/a/b", datadir="/a"), options) == []


def test_only_connections_of_the_server_count(tmp_path: Path) -> None:
    """`ss` reads the processes first, so a connection that HAProxy has just accepted has no program."""
    sockets = [
        '0 0 10.0.0.1:3306 10.0.0.7:41000 users:(("mariadbd",pid=7,fd=5))',
        '0 0 10.0.0.20:3306 10.0.0.8:41000 users:(("haproxy",pid=8,fd=9))',
        "0 0 10.0.0.20:3306 10.0.0.9:41000",
    ]
    shell = Shell(tmp_path)
    shell.write({"sockets": "\n".join(sockets)})
    shell.replace("ss", "cat sockets")
    assert shell.run(_CONNECTIONS).stdout == "10.0.0.1 10.0.0.7\n"
