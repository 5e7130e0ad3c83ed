"""Percona XtraDB Cluster is deployed only in release 8.4, and only on Debian."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Result
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.setup import install
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Script, Site

GALERA: dict[str, Any] = {"cluster_name": "shop", "address": "10.0.0.11", "product": "percona", "sst_method": "xtrabackup-v2"}


def offer(site: Site, installed: str, candidate: str) -> None:
    site["db1"].answer("apt-cache policy", f"percona-xtradb-cluster:\n  Installed: {installed}\n  Candidate: {candidate}\n")


def member(scripted: Script, candidate: str = "(none)") -> Site:
    site = scripted(fleet({"db": ["db1"]}, {"db1": {"galera": GALERA}}))
    offer(site, "(none)", candidate)
    return site


def test_a_host_of_the_red_hat_family_is_refused(scripted: Script) -> None:
    """galera.deploy stops before its first change."""
    site = member(scripted)
    site["db1"].files["/etc/os-release"] = "ID=rocky\nID_LIKE=rhel\nVERSION_ID=9.4\n"
    site["db1"].answer_sql("@@log_bin_basename", [])
    assert "db1: Percona XtraDB Cluster is supported only on Debian. Use hosts with Debian" in site.refusal(deploy())


@pytest.mark.parametrize(
    ("installed", "candidate"), [("(none)", "1:8.0.41-32-1.bookworm"), ("1:8.0.41-32-1.bookworm", "1:8.4.4-4-1.bookworm")]
)
def test_another_release_is_refused(galera: NewCluster, installed: str, candidate: str) -> None:
    """The installed release counts. On a new host, the release in the repositories counts."""
    cluster = galera("empty", **GALERA, server_options={"pxc_encrypt_cluster_traffic": "OFF"})
    offer(cluster.site, installed, candidate)
    reasons = cluster.refuse(deploy())
    assert "db1: Percona XtraDB Cluster 8.0.41 is not supported. Use 8.4" in reasons


@pytest.mark.parametrize("candidate", ["1:8.4.4-4-1.bookworm", "(none)"])
def test_release_8_4_and_an_unknown_release_are_accepted(scripted: Script, candidate: str) -> None:
    """A host without package lists is checked after the installation."""
    site = member(scripted, candidate=candidate)
    assert site.run(install.check_percona_release).ok
    assert site["db1"].commands("apt-cache policy")


def test_another_release_from_fresh_package_lists_is_refused(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lists were outdated at the first check. The task fails, so the server is not configured or started."""
    monkeypatch.setattr(install, "exclude_from_updates", lambda _: None)
    monkeypatch.setattr(
        install, "install_without_server_upgrade", lambda task, *names: Result(task.host, dict.fromkeys(names, "1:8.0.41-32-1"))
    )
    assert "8.0.41 is not supported" in member(scripted).refusal(install.install_packages)
