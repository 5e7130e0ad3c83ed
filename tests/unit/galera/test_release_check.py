"""`galera.deploy` refuses a release that cannot work before its first change."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Result
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.setup import install, release_check
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Script, Site

DEBIAN, JAMMY, ROCKY = "ID=debian\nVERSION_ID=13", "ID=ubuntu\nVERSION_ID=22.04", "ID=rocky\nVERSION_ID=9.4"
PERCONA = {"product": "percona", "sst_method": "xtrabackup-v2"}
REPOSITORY = {"uri": "https://repo.example.org", "key": "/key", "suite": "jammy"}


def new_host(scripted: Script, system: str, settings: dict[str, Any]) -> Site:
    site = scripted(fleet({"db": ["db1"]}, {"db1": {"galera": {"cluster_name": "shop", "address": "10.0.0.11", **settings}}}))
    site["db1"].files["/etc/os-release"] = system
    return site


@pytest.mark.parametrize(
    ("system", "candidate", "settings", "reason"),
    [
        (JAMMY, "(none)", {}, "MariaDB 10.6 cannot be used"),
        (JAMMY, "1:10.6.22-0ubuntu0.22.04.1", {}, "MariaDB 10.6 cannot be used"),
        (JAMMY, "1:11.8.3+maria~ubu2204", {}, ""),
        (JAMMY, "1:10.6.22", {"release": {"version": "11.8", "repository": REPOSITORY}}, ""),
        (DEBIAN, "(none)", {}, ""),
        (ROCKY, "", {}, "Declare galera.release with MariaDB's own repository"),
        (ROCKY, "", {"release": {"version": "11.8"}}, ""),
        (DEBIAN, "1:8.0.41-32-1.bookworm", PERCONA, "Percona XtraDB Cluster 8.0 cannot be used"),
        (DEBIAN, "1:9.7.0-1-1.trixie", PERCONA, "Percona XtraDB Cluster 9.7 cannot be used"),
        (DEBIAN, "1:8.4.4-4-1.trixie", PERCONA, ""),
        (DEBIAN, "(none)", PERCONA | {"release": {"version": "8.4", "repository": REPOSITORY}}, ""),
    ],
)
def test_a_host_without_a_server(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, *, system: str, candidate: str, settings: dict[str, Any], reason: str
) -> None:
    """The release in the repositories counts. Without package lists, it is that of the system."""
    monkeypatch.setattr(release_check, "read_last_member", lambda _: Member())
    site = new_host(scripted, system, settings)
    site["db1"].answer("apt-cache policy", f"  Installed: (none)\n  Candidate: {candidate}\n")
    blockers = site.run(release_check.release_blockers).stages[0].hosts[0].tasks[0].value
    assert [reason in blocker for blocker in blockers] == ([True] if reason else [])


def test_an_untested_release_is_named(galera: NewCluster) -> None:
    """The run continues."""
    cluster = galera("empty")
    cluster["db1"].version = "11.4.5"
    report = cluster.site.run(deploy())
    assert report.ok
    assert [line for stage in report.stages for line in stage.decided if "MariaDB 11.4: untested" in line]


def test_another_release_from_fresh_package_lists_is_refused(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lists were outdated at the first check. The task fails, so the server is not configured or started."""
    monkeypatch.setattr(system, "exclude_from_updates", lambda _: None)
    monkeypatch.setattr(install, "read_last_member", lambda _: Member())
    monkeypatch.setattr(
        install, "install_without_server_upgrade", lambda task, *names: Result(task.host, dict.fromkeys(names, "1:8.0.41-32-1"))
    )
    assert "8.0 cannot be used" in new_host(scripted, DEBIAN, PERCONA).refusal(install.install_packages)
