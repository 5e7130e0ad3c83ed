"""`galera.enable_tls`, and the certificates of the library, on scripted hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import DatabaseError
from nornir_stack.tasks.galera.add_member import add_member
from nornir_stack.tasks.galera.check_tls import check_tls
from nornir_stack.tasks.galera.enable_tls import enable_tls
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.certificates import ACCEPT_PLAIN, AUTHORITY
from tests.unit.galera.model_cluster import restarted

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster


TWO = ("synced A 9", "synced A 9")
RELOAD = "db2: SET GLOBAL wsrep_provider_options = 'socket.ssl_reload=1'"
FILES = {"ca": "/etc/ca.pem", "cert": "/etc/db.pem", "private_key": "/etc/db.key"}


def test_a_conversion(galera: NewCluster) -> None:
    """Each member restarts twice, and can connect to the others at all times. A second run changes nothing."""
    cluster = galera(*TWO)
    cluster.succeed(enable_tls())
    assert cluster.actions == restarted("db2", "db1", "db2", "db1")
    assert [server.encryption for server in cluster.servers.values()] == ["tls", "tls"]
    cluster.assert_order("db1: write accept-unencrypted", "db1: write member.pem")
    assert not [change for change in cluster.site.changes if "ssl_reload" in change]  # the servers did not encrypt yet
    cluster.site.changes.clear()
    cluster.test_row = ""
    cluster.succeed(enable_tls())
    assert cluster.site.changes == []


def test_a_conversion_that_stopped_in_the_first_pass(galera: NewCluster) -> None:
    """The member that encrypts already restarts only once more."""
    cluster = galera(*TWO)
    cluster.when("step first restart/db1/drain", lambda: cluster["db2"].maintenance.append("backup mysqldump"))
    cluster.fail(enable_tls())
    assert cluster.actions == restarted("db2")
    cluster["db2"].maintenance.clear()
    cluster.succeed(enable_tls())
    assert cluster.actions == restarted("db2", "db1", "db2", "db1")


def test_a_member_that_does_not_encrypt_after_its_restart(galera: NewCluster) -> None:
    """The others keep accepting it."""
    cluster = galera(*TWO)
    cluster.when("db1: undrain", lambda: cluster["db1"].variables.pop("wsrep_provider_options"))
    assert "db1 would lose the cluster" in cluster.fail(enable_tls())
    assert cluster.actions == restarted("db2", "db1")
    assert ACCEPT_PLAIN in cluster.site["db2"].files


@pytest.mark.parametrize(
    ("settings", "votes", "reason"),
    [
        ({"tls": False}, 0, "galera.tls is false"),
        ({"tls": FILES}, 0, "/etc/db.pem does not exist"),
        ({}, 1, "has an arbitrator"),
    ],
)
def test_a_conversion_that_is_not_possible(galera: NewCluster, settings: dict[str, Any], votes: int, reason: str) -> None:
    """A restarted member could not join."""
    cluster = galera(*TWO, **settings)
    cluster.arbitrator_votes = votes
    for name in cluster.servers:
        cluster.site[name].answer("read the certificate", "now 1\nabsent /etc/db.pem")
    assert reason in cluster.refuse(enable_tls())


def test_a_member_without_an_answer(galera: NewCluster) -> None:
    """The run does not report that all members encrypt."""
    cluster = galera("synced A 9", "gone")
    cluster.encrypt()
    assert "No answer from db2" in cluster.refuse(enable_tls())


def test_a_certificate_that_is_not_valid_is_renewed(galera: NewCluster) -> None:
    """The server reads it without a restart. `galera.check_tls` only reads."""
    cluster = galera(*TWO)
    cluster.encrypt()
    cluster.site["db2"].files[LIBRARY_TLS.cert] = "damaged"
    cluster.succeed(check_tls())
    assert cluster.site.changes == []
    cluster.succeed(rolling_restart())
    cluster.assert_order("db2: write ca.pem", "db2: write member.pem")
    assert cluster.actions == []
    assert RELOAD in cluster.site.changes
    assert not [change for change in cluster.site.changes if change.startswith("db1")]


def test_a_certificate_is_renewed_with_the_provider_plugin(galera: NewCluster) -> None:
    """MariaDB 11.8 refuses the statement of older releases."""
    cluster = galera(*TWO)
    cluster.encrypt()
    cluster["db2"].variables["wsrep_provider_pc_bootstrap"] = "OFF"
    cluster.site["db2"].files[LIBRARY_TLS.cert] = "damaged"
    cluster.succeed(rolling_restart())
    assert "db2: SET GLOBAL wsrep_provider_socket_ssl_reload = ON" in cluster.site.changes


@pytest.mark.parametrize(("certificate", "is_reloaded"), [(LIBRARY_TLS.cert, True), ("/etc/ssl/shop.pem", False)])
def test_only_the_own_certificate_for_clients_is_reloaded(galera: NewCluster, certificate: str, is_reloaded: bool) -> None:
    """The operator may be in the middle of replacing another one."""
    cluster = galera(*TWO)
    cluster.encrypt()
    cluster.site["db2"].answer_sql("AS encrypts", [{"encrypts": True, "for_clients": certificate}])
    cluster.site["db2"].files[LIBRARY_TLS.cert] = "damaged"
    cluster.succeed(rolling_restart())
    assert ("db2: FLUSH LOCAL SSL" in cluster.site.changes) is is_reloaded


def test_a_reload_that_fails_is_repeated(galera: NewCluster) -> None:
    """The new file looks valid, but the server would show its old certificate until that expires."""

    def refuse(_: str) -> None:
        raise DatabaseError("db2", 1210, "Incorrect arguments to SET")

    cluster = galera(*TWO)
    cluster.encrypt()
    cluster.site["db2"].files[LIBRARY_TLS.cert] = "damaged"
    cluster.site["db2"].answer_sql("ssl_reload", refuse)
    assert "Incorrect arguments" in cluster.fail(rolling_restart())
    cluster.site["db2"].answer_sql("ssl_reload", [])
    cluster.site.changes.clear()
    cluster.succeed(rolling_restart())
    assert RELOAD in cluster.site.changes
    cluster.site.changes.clear()
    cluster.succeed(rolling_restart())
    assert cluster.site.changes == []


def test_a_member_that_is_added_during_a_conversion(galera: NewCluster) -> None:
    """It gets a certificate of the cluster's CA, and also accepts the members that do not encrypt yet."""
    cluster = galera("synced A 9", "empty")
    cluster.encrypt()
    del cluster.site["db2"].files[AUTHORITY], cluster.site["db2"].files[LIBRARY_TLS.cert]
    cluster.site["db1"].files[ACCEPT_PLAIN] = "."
    cluster.succeed(add_member(member="db2"))
    assert cluster["db2"].encryption == "both"
    assert cluster.site["db2"].files[AUTHORITY] == cluster.site["db1"].files[AUTHORITY]


def test_a_conversion_with_files_of_the_operator(galera: NewCluster) -> None:
    """The library adds no certificates. After an interruption, a member that is complete does not restart again."""
    cluster = galera(*TWO, tls=FILES, sst_method="rsync")
    for name in cluster.servers:
        cluster.site[name].answer("read the certificate", "now 2\nfrom 1\nuntil 9999999\nmatches")
    cluster.when("step second restart/db1/drain", lambda: cluster["db2"].maintenance.append("backup mysqldump"))
    cluster.fail(enable_tls())
    cluster["db2"].maintenance.clear()
    cluster.succeed(enable_tls())
    assert cluster.actions == restarted("db2", "db1", "db2", "db1")
    assert AUTHORITY not in cluster.site["db1"].files


def test_check_tls_needs_all_members(galera: NewCluster) -> None:
    """A member without an answer could have a wrong certificate."""
    assert "No answer from db2" in galera("synced A 9", "gone").refuse(check_tls())
