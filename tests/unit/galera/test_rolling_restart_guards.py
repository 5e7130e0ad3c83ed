"""`galera.rolling_restart` on scripted hosts: one member at a time, and only while the others serve clients."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from tests.unit.galera.model_cluster import restarted
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster


def upgraded(name: str) -> list[str]:
    steps = ("download", "drain", "stop while drained", "install 10.11.9", "start", "undrain")
    return [f"{name}: {step}" for step in steps]


def test_members_restart_one_at_a_time(galera: NewCluster) -> None:
    """Each is drained meanwhile, and the writer is last."""
    cluster = galera()
    cluster.succeed(rolling_restart(only_changed=False))
    assert cluster.actions == restarted("db2", "db3", "db1")


def test_only_changed_members_restart(galera: NewCluster) -> None:
    """Without a change, the run does not even write its test row."""
    cluster = galera()
    cluster.succeed(rolling_restart())
    assert cluster.site.changes == []
    cluster["db3"].maintenance.append("config 200 /etc/mysql/my.cnf")
    cluster.succeed(rolling_restart())
    assert cluster.actions == restarted("db3")


@pytest.mark.parametrize("state", ["joined", "unlisted", "outside"])
def test_a_member_gets_clients_only_when_it_has_joined(galera: NewCluster, state: str) -> None:
    """The run waits until the member is Synced, and all others list it."""
    cluster = galera()
    cluster["db2"].after_start = [state] * 5 + ["synced"]
    cluster.succeed(rolling_restart(members=["db2"]))
    assert cluster.actions == ["db2: drain", "db2: restart while drained", "db2: is synced", "db2: undrain"]


def test_a_member_that_starts_a_second_cluster(galera: NewCluster) -> None:
    """It stays drained. The others would never get what its clients write."""
    cluster = galera()
    cluster["db2"].after_start = ["split"]
    assert "Split brain" in cluster.fail(rolling_restart(members=["db2"]))
    assert "db2: undrain" not in cluster.actions


def test_a_member_returns_although_another_one_died(galera: NewCluster) -> None:
    """The run stops, but clients need the restarted member more than before."""
    cluster = galera()
    cluster.when("db2: restart while drained", cluster["db3"].crash)
    cluster.fail(rolling_restart(members=["db1", "db2"]))
    assert cluster.actions[-1] == "db2: undrain"


def test_a_member_that_does_not_start(galera: NewCluster) -> None:
    """It stays drained, and no other member restarts. The next run begins with it."""
    cluster = galera()
    cluster["db3"].can_start = False
    cluster.fail(rolling_restart(members=["db1", "db3"]))
    assert cluster.actions == ["db3: drain", "db3: restart while drained fails", "db3: stop"]
    cluster["db3"].can_start = True
    cluster["db3"].crash()
    cluster.actions.clear()
    cluster.succeed(rolling_restart())
    assert cluster.actions == ["db3: wsrep-recover", "db3: restart", "db3: undrain"]


def test_a_member_that_is_only_drained(galera: NewCluster) -> None:
    """It returns to service without a restart."""
    cluster = galera()
    cluster.drain("db2")
    cluster.succeed(rolling_restart())
    assert cluster.actions == ["db2: undrain"]


def test_a_member_that_haproxy_does_not_accept(galera: NewCluster) -> None:
    """The run fails, although the member is Synced."""
    cluster = galera()
    cluster.when("db2: undrain", lambda: setattr(cluster.backends["db2"], "is_reachable", False))
    assert "write: db2 is DOWN" in cluster.fail(rolling_restart(members=["db2"]))


@pytest.mark.parametrize(
    ("line", "reason"), [("down A 9", "db3 is down"), ("donor A 9", "db3 is a donor"), ("gone", "db3: no answer")]
)
def test_a_cluster_that_is_not_healthy(galera: NewCluster, line: str, reason: str) -> None:
    """No member restarts."""
    assert reason in galera("synced A 9", "synced A 9", line).refuse(rolling_restart(members=["db2"]))


def test_a_running_backup(galera: NewCluster) -> None:
    """A restart would interrupt it."""
    cluster = galera()
    cluster["db2"].maintenance.append("backup mariadb-backup")
    assert "A backup is running on db2" in cluster.refuse(rolling_restart(members=["db2"]))


def test_clients_that_a_restart_would_lock_out(galera: NewCluster) -> None:
    """The options of the next start decide, whoever wrote them."""
    cluster = galera()
    cluster["db2"].serve_named_users("shop@web1")
    cluster["db2"].overrides = {"skip_name_resolve": "ON"}
    assert "would lock out shop@web1" in cluster.refuse(rolling_restart(members=["db2"]))


def test_newer_packages(galera: NewCluster) -> None:
    """They are installed while the server is stopped. Only outdated package lists are updated, and db1 does not restart."""
    cluster = galera()
    cluster.systems["db2"].offered = "10.11.9"
    cluster.systems["db2"].has_old_lists = True
    cluster.succeed(rolling_restart(upgrade=True))
    assert cluster.actions == upgraded("db2")
    assert [change for change in cluster.site.changes if "lists" in change] == ["db2: update the package lists"]
    (install,) = cluster.site["db2"].commands("upgrade the database packages")
    assert "systemctl mask" in install.argv[2]
    assert install.argv[4] == "mariadb.service"
    assert "--no-remove" in install.argv


def test_a_donor_that_haproxy_does_not_trust_yet(galera: NewCluster) -> None:
    """It is Synced again a moment before its health checks show that. The run waits for them."""
    cluster = galera()
    cluster.systems["db2"].offered = "10.11.9"
    cluster.when("db2: install 10.11.9", lambda: setattr(cluster.backends["db3"], "late_answers", 1))
    cluster.succeed(rolling_restart(upgrade=True))
    assert cluster.actions == upgraded("db2")


def test_packages_of_another_release(galera: NewCluster) -> None:
    """Only `galera.upgrade` has the checks for them."""
    cluster = galera()
    cluster.systems["db2"].offered = "11.8.2"
    assert "Run galera.upgrade" in cluster.refuse(rolling_restart(upgrade=True))


def test_an_upgrade_that_would_remove_a_package(galera: NewCluster) -> None:
    """The server keeps running."""
    cluster = galera()
    cluster.systems["db2"].offered, cluster.systems["db2"].removed = "10.11.9", "shop"
    assert "would remove shop" in cluster.fail(rolling_restart(upgrade=True))
    assert cluster.actions == ["db2: download", "db2: drain", "db2: undrain"]


def test_a_configuration_that_the_new_server_rejects(galera: NewCluster) -> None:
    """The member stays stopped and drained, and the others keep the old packages."""
    cluster = galera()
    cluster.systems["db2"].offered = cluster.systems["db3"].offered = "10.11.9"
    cluster.site["db2"].answer("test the configuration with the new server", Reply("unknown variable", 1))
    assert "rejects its configuration: unknown variable" in cluster.fail(rolling_restart(upgrade=True))
    assert cluster.actions == upgraded("db2")[:4]
