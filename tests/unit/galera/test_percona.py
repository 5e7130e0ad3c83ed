"""Percona XtraDB Cluster is deployed only in release 8.4, and only on Debian."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Result, Stage
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.setup import install
from nornir_stack.tasks.galera.vendors import DB
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

GALERA = {"cluster_name": "shop", "address": "10.0.0.11", "product": "percona", "sst_method": "xtrabackup-v2"}


def member(scripted: Script, installed: str = "(none)", candidate: str = "(none)") -> Site:
    site = scripted(fleet({"db": ["db1"]}, {"db1": {"galera": GALERA}}))
    site["db1"].answer("apt-cache policy", f"percona-xtradb-cluster:\n  Installed: {installed}\n  Candidate: {candidate}\n")
    return site


def checks_before_the_first_change() -> Chain:
    """Return the tasks of the stage `prepare` of galera.deploy that only check settings and packages."""
    prepare = next(part for part in deploy().parts if isinstance(part, Stage))
    return Chain("prepare", Stage("checks", prepare.tasks[1:3], DB))


def test_a_host_of_the_red_hat_family_is_refused(scripted: Script) -> None:
    """galera.deploy stops before its first change."""
    site = member(scripted)
    site["db1"].files["/etc/os-release"] = "ID=rocky\nID_LIKE=rhel\nVERSION_ID=9.4\n"
    site["db1"].answer_sql("@@log_bin_basename", [])
    assert "db1: Percona XtraDB Cluster is supported only on Debian. Use hosts with Debian" in site.refusal(deploy())


@pytest.mark.parametrize(
    ("installed", "candidate"), [("(none)", "1:8.0.41-32-1.bookworm"), ("1:8.0.41-32-1.bookworm", "1:8.4.4-4-1.bookworm")]
)
def test_another_release_is_refused(scripted: Script, installed: str, candidate: str) -> None:
    """The installed release counts. On a new host, the release in the repositories counts."""
    reasons = member(scripted, installed, candidate).refusal(checks_before_the_first_change())
    assert "db1: Percona XtraDB Cluster 8.0.41 is not supported. Use 8.4" in reasons


@pytest.mark.parametrize("candidate", ["1:8.4.4-4-1.bookworm", "(none)"])
def test_release_8_4_and_an_unknown_release_are_accepted(scripted: Script, candidate: str) -> None:
    """A host without package lists is checked after the installation."""
    site = member(scripted, candidate=candidate)
    assert site.run(checks_before_the_first_change()).ok
    assert site["db1"].commands("apt-cache policy")


def test_another_release_from_fresh_package_lists_is_refused(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lists were outdated at the first check. The task fails, so the server is not configured or started."""
    monkeypatch.setattr(install, "exclude_from_updates", lambda _: None)
    monkeypatch.setattr(
        install, "install_without_server_upgrade", lambda task, *names: Result(task.host, dict.fromkeys(names, "1:8.0.41-32-1"))
    )
    assert "8.0.41 is not supported" in member(scripted).refusal(install.install_packages)
