"""A member's configuration file: default sizes, names per product, and refused settings."""

from __future__ import annotations

import configparser
import re
import subprocess
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from nornir.core.inventory import Defaults, Host

from nornir_stack import Node, Result, hosts
from nornir_stack.errors import InventoryError, UsageError
from nornir_stack.settings import Size, settings_of
from nornir_stack.tasks.galera import arbitrator
from nornir_stack.tasks.galera.member.probe import parse_options
from nornir_stack.tasks.galera.member.vendors import PRODUCTS
from nornir_stack.tasks.galera.settings import LIBRARY_TLS, Galera, Tls
from nornir_stack.tasks.galera.setup import my_cnf as mycnf
from nornir_stack.tasks.galera.setup.install import config_warnings, declared_config
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from tests.unit.scripted import Script

MIB = 1 << 20
MEMBERS = ("10.0.32.23", "10.0.32.24", "10.0.32.25")


def galera(**settings: Any) -> Galera:
    return Galera(**{"cluster_name": "SilverSkySoftDBClusterA", "address": ip_address("10.0.32.23"), **settings})


def config(family: str = "debian", memory: int = 4096 * MIB, cpus: int = 4, **settings: Any) -> configparser.RawConfigParser:
    mine = galera(**settings)
    product = PRODUCTS[mine.product, family]
    text = mycnf.render_config(mine, product, name="DBNode1", members=MEMBERS, memory=memory, cpus=cpus)
    parser = configparser.RawConfigParser(strict=True)
    parser.read_string(text)
    return parser


def read_back(text: str, *groups: str) -> dict[str, str]:
    """Return the options of a configuration file as MariaDB reads them."""
    command = ["my_print_defaults", "--defaults-file=/dev/stdin", *(groups or ("--mysqld",))]
    printed = subprocess.run(command, input=text.encode(), capture_output=True, check=True).stdout.decode()
    return parse_options(re.split(r"\n(?=--)", printed.removesuffix("\n")))


@settings(max_examples=60, deadline=None)
@given(st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=20))
@example("pa#ss")
@example(r"a\sb")
@example("'x' \"y\"")
@example(" 1\nwsrep_debug = ON\n[client]\nuser=x ")
def test_mariadb_reads_what_was_written(value: str) -> None:
    """MariaDB reads each value as it was written. A value cannot add another option."""
    mine = galera(server_options={"init_connect": value}, provider_options={"pc.weight": 2, "evs.suspect_timeout": "PT10S"})
    product = PRODUCTS["mariadb", "debian"]
    found = read_back(mycnf.render_config(mine, product, name="db1", members=MEMBERS, memory=MIB, cpus=1))
    assert found["init_connect"] == value
    assert "wsrep_debug" not in found
    assert found["wsrep_provider_options"] == "gcache.size=134217728; evs.suspect_timeout=PT10S; pc.weight=2"


@pytest.mark.parametrize(
    ("roles", "options", "isolation"),
    [
        ({"controller": ["c1"]}, {}, "OFF"),
        ({"controller": ["c1"]}, {"innodb_snapshot_isolation": "ON"}, "ON"),
        ({"controller": ["c1"], "instance": ["db1"]}, {}, None),
        ({}, {}, None),
    ],
)
def test_only_the_cluster_of_a_cloud_has_no_snapshot_isolation(
    scripted: Script, roles: dict[str, list[str]], options: dict[str, str], isolation: str | None
) -> None:
    """Other applications keep MariaDB's default, also on instances of that cloud."""
    member = {"galera": {"cluster_name": "one", "address": "10.0.0.1", "server_options": options}}

    def render(task: Task) -> Result[str]:
        return Node(task).result(declared_config(task))

    report = scripted(fleet({"db": ["db1"], **roles}, {"db1": member})).run(render, on=hosts("db1"))
    assert read_back(report.value(render, "db1")).get("innodb_snapshot_isolation") == isolation


def test_clients_of_10_11_get_the_certificate_of_the_member() -> None:
    """Other releases do not read that group. The operator's own certificate for clients wins."""
    product = PRODUCTS["mariadb", "debian"]
    for options, expected in (({}, LIBRARY_TLS.cert), ({"ssl_cert": "/own.pem"}, "/own.pem")):
        mine = galera(tls=LIBRARY_TLS, server_options=options)
        text = mycnf.render_config(mine, product, name="db1", members=MEMBERS, memory=MIB, cpus=1)
        assert read_back(text, "mysqld", "mariadb-10.11")["ssl_cert"] == expected
        assert "ssl_key" not in read_back(text, "mysqld", "mariadb-11.8")


def test_an_sst_needs_no_password() -> None:
    """mariabackup logs in as the system user mysql, by the socket of the donor. The file has no secret."""
    product = PRODUCTS["mariadb", "debian"]
    text = mycnf.render_config(galera(), product, name="db1", members=MEMBERS, memory=MIB, cpus=1)
    assert read_back(text, "sst")["wsrep_sst_auth"] == "mysql:"


def test_a_failed_sst_is_noticed() -> None:
    """Debian switches syslog on. The SST script then pipes mariabackup into logger, and loses its exit code.

    Source: https://github.com/percona/percona-xtradb-cluster/pull/2355
    """
    assert config()["sst"]["sst-syslog"] == "-1"


@pytest.mark.parametrize("path", ["/ca.pem;pc.ignore_sb=true", '/ca".pem', "/ca$(reboot)", "/a b", "ca.pem"])
def test_unsafe_paths_are_refused(path: str) -> None:
    """The paths are part of a list of provider options, and of the shell script of an arbitrator."""
    data = {"galera": {"cluster_name": "c", "tls": {"ca": path, "cert": "/a", "private_key": "/b"}}}
    with pytest.raises(InventoryError, match=r"tls\.ca"):
        settings_of(Host("db1", "10.0.32.23", data=data, defaults=Defaults()), Galera)


def test_all_settings_of_the_notebook() -> None:
    """The file has each setting of the notebook's my.cnf that current servers support."""
    server = config(buffer_pool_size=Size.parse("200M"), log_file_size=Size.parse("20M"), applier_threads=2)["mysqld"]
    expected = {
        "user": "mysql",
        "datadir": "/var/lib/mysql/mysql_data",
        "log_bin": "mysql-bin",
        "binlog_format": "ROW",
        "innodb_buffer_pool_size": str(200 * MIB),
        "innodb_flush_method": "O_DIRECT",
        "innodb_log_file_size": str(20 * MIB),
        "innodb_file_per_table": "1",
        "innodb_autoinc_lock_mode": "2",
        "wsrep_cluster_address": "gcomm://10.0.32.23,10.0.32.24,10.0.32.25",
        "wsrep_slave_threads": "2",
        "wsrep_cluster_name": "SilverSkySoftDBClusterA",
        "wsrep_node_name": "DBNode1",
        "wsrep_node_address": "10.0.32.23",
        "wsrep_sst_method": "mariabackup",
    }
    assert {key: server[key] for key in expected} == expected


def test_a_cluster_name_with_spaces(tmp_path: Path) -> None:
    """Debian's default name has spaces. MariaDB and the shell of garb-systemd read the complete name."""
    name = "MariaDB Galera Cluster"
    mine = settings_of(Host("db1", "10.0.32.23", data={"galera": {"cluster_name": name}}, defaults=Defaults()), Galera)
    text = mycnf.render_config(mine, PRODUCTS["mariadb", "debian"], name="db1", members=MEMBERS, memory=MIB, cpus=1)
    assert f'wsrep_cluster_name             = "{name}"\n' in text
    assert read_back(text)["wsrep_cluster_name"] == name
    (garb := tmp_path / "garb").write_text(arbitrator.render_garb(mine, list(MEMBERS)))
    # garb-systemd of galera-arbitrator-4 26.4 builds its arguments in this way
    start = """. "$1"; OPTIONS="-g '$GALERA_GROUP'"; eval "printf '%s|' $OPTIONS" """
    done = subprocess.run(["bash", "-uec", start, "bash", garb], capture_output=True, text=True, check=True)
    assert done.stdout == f"-g|{name}|"


@pytest.mark.parametrize("name", ["", " shop", "shop ", "a" * 33, "a'b", 'a"b', "a\tb", "a$b", "a\n"])
def test_invalid_cluster_names(name: str) -> None:
    """A name has at most 32 characters and no special characters of files, shells or paths. Spaces are only valid inside."""
    host = Host("db1", "10.0.32.23", data={"galera": {"cluster_name": name}}, defaults=Defaults())
    with pytest.raises(InventoryError, match=r"galera\.cluster_name"):
        settings_of(host, Galera)


def test_safe_defaults() -> None:
    """By default, each commit is written to disk, and binary logs expire after 7 days."""
    server = config()["mysqld"]
    assert server["binlog_expire_logs_seconds"] == str(7 * 86_400)
    assert (server["innodb_flush_log_at_trx_commit"], server["sync_binlog"]) == ("1", "1")


def test_percona_has_its_own_names() -> None:
    """Percona 8 has wsrep_applier_threads, no wsrep_on, and its own bootstrap unit."""
    server = config(product="percona", sst_method="xtrabackup-v2")["mysqld"]
    assert "wsrep_applier_threads" in server
    assert "wsrep_slave_threads" not in server
    assert "wsrep_on" not in server
    assert server["wsrep_provider"] == "/usr/lib/galera4/libgalera_smm.so"
    assert PRODUCTS["percona", "debian"].bootstrap_unit == "mysql@bootstrap.service"


def test_tls_encrypts_what_members_send() -> None:
    """With `tls`, the provider encrypts replication, and mariabackup encrypts the SST."""
    tls = Tls(ca="/etc/ssl/ca.pem", cert="/etc/ssl/db.pem", private_key="/etc/ssl/db.key")
    parser = config(tls=tls)
    assert "socket.ssl_key=/etc/ssl/db.key" in parser["mysqld"]["wsrep_provider_options"]
    assert parser["sst"]["tca"] == "/etc/ssl/ca.pem"
    assert parser["sst"]["wsrep_sst_auth"] == "mysql:"


def test_server_options() -> None:
    """`server_options` are written to the file.

    Options that contradict the file or prevent a start are refused together, with reasons.
    """
    assert config(server_options={"max_allowed_packet": "64M"})["mysqld"]["max_allowed_packet"] == "64M"
    with pytest.raises(UsageError) as refused:
        config(server_options={"innodb-locks-unsafe-for-binlog": 1, "wsrep_cluster_address": "gcomm://"})
    with pytest.raises(UsageError, match=r"is set by galera\.provider_options"):
        config(server_options={"loose-wsrep-provider-options": "pc.weight=2"})
    with pytest.raises(UsageError, match=r"pc\.bootstrap starts a second cluster"):
        config(provider_options={"pc.bootstrap": 1})
    with pytest.raises(UsageError, match=r"Did you mean 'pc\.weight'"):
        config(provider_options={"pc.weigth": 2})
    with pytest.raises(UsageError, match="second cluster"):
        config(server_options={"wsrep_cluster_addr": "gcomm://"})  # the server also accepts the beginning of a name
    assert "READ-COMMITTED" in str(refused.value)
    assert "second cluster" in str(refused.value)


@pytest.mark.parametrize("value", [0, 2])
def test_fast_commits_are_explained(value: int) -> None:
    """innodb_flush_log_at_trx_commit 0 and 2 are allowed, with a warning. The binary log is not synced then."""
    server = config(innodb_flush_log_at_trx_commit=value)["mysqld"]
    assert server["innodb_flush_log_at_trx_commit"] == str(value)
    assert "sync_binlog" not in server
    assert "the last second of commits" in config_warnings(galera(innodb_flush_log_at_trx_commit=value))[0]


@given(st.integers(0, 1 << 42))
def test_the_buffer_pool_fits_the_host(memory: int) -> None:
    """The size is a multiple of 128 MiB, and not 0. With more than 1 GiB of memory, it is at most 70 % of the memory."""
    pool = mycnf.auto_buffer_pool_size(memory)
    assert pool % (128 * MIB) == 0
    assert pool >= 128 * MIB
    if memory > 1024 * MIB:
        assert pool <= memory * 7 // 10


@given(st.integers(0, 512))
def test_applier_threads_follow_the_cpus(cpus: int) -> None:
    """There are between 1 and 16 threads."""
    assert 1 <= mycnf.auto_applier_threads(cpus) <= 16
