"""OVN's databases are rebuilt only after a loss. The proof `cloud-restore` shows that instances then answer."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Node, Stage, hosts
from nornir_stack.tasks.openstack.neutron import ovn_sync
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.scripted import Script, Site

SWITCHES = "list the networks in OVN"
PORTS = "list the ports in OVN"


def rebuild_networks(task: Task) -> None:
    ovn_sync.rebuild_networks(Node(task), get_topology(task.nornir.inventory))


REBUILD = Chain("rebuild", Stage("rebuild", [rebuild_networks, ovn_sync.finish_ovn_rebuild], hosts("ctl")))


def new_site(scripted: Script, monkeypatch: pytest.MonkeyPatch, *, networks: int, switches: str, **openstack: str) -> Site:
    site = Cloud(scripted, monkeypatch, {"compute": ["ctl"]}, openstack, virtual_ips=True).site
    monkeypatch.setattr(ovn_sync, "query_as_service", lambda *_: [("port-1",)] * networks)
    site["ctl"].answer(SWITCHES, switches)
    site["ctl"].answer(PORTS, "provnet-1\n\nport-1\n")
    return site


@pytest.mark.parametrize(("networks", "switches"), [(0, ""), (1, "neutron-1\n")])
def test_a_new_or_a_working_cloud_is_left_alone(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, networks: int, switches: str
) -> None:
    site = new_site(scripted, monkeypatch, networks=networks, switches=switches)
    assert (site.run(REBUILD).ok, site.changes) == (True, [])


def test_a_database_that_does_not_answer_is_not_called_lost(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, networks=1, switches="")
    site["ctl"].answer(SWITCHES, Reply(exit_code=1))
    dry_run = site.run(REBUILD, dry_run=True)
    assert dry_run.ok
    assert not dry_run.changed
    assert (site.run(REBUILD).ok, site.changes) == (False, [])


def test_a_rebuild_fails_until_the_instances_have_their_ports(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, networks=1, switches="")
    site["ctl"].answer(PORTS, "provnet-1\n")
    assert "OVN does not have their ports port-1" in str(site.run(REBUILD))
    site["ctl"].answer(SWITCHES, "neutron-1\n")
    site["ctl"].answer(PORTS, "port-1\n")
    assert [bool(site.run(REBUILD).changed) for _ in range(2)] == [True, False]


def test_a_dry_run_shows_the_rebuild(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, networks=1, switches="")
    site["ctl"].answer(PORTS, "")
    report = site.run(REBUILD, dry_run=True)
    assert "create Neutron's networks in OVN" in report.to_json()
    assert (report.ok, site.changes) == (True, [])


def test_an_interrupted_rebuild_is_completed(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """OVN has networks by then, but no load balancers."""
    site = new_site(scripted, monkeypatch, networks=1, switches="", balancer_driver="ovn")
    site["ctl"].answer("octavia-ovn-db-sync-util", Reply(exit_code=1))
    assert not site.run(REBUILD).ok
    site["ctl"].answer(SWITCHES, "neutron-1\n")
    site["ctl"].answer("octavia-ovn-db-sync-util")
    assert [bool(site.run(REBUILD).changed) for _ in range(2)] == [True, False]
    assert len(site["ctl"].commands("octavia-ovn-db-sync-util")) == 2


@pytest.mark.parametrize(("exit_code", "changes"), [(0, 2), (3, 0)])
def test_only_running_clients_forget_their_databases(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, exit_code: int, changes: int
) -> None:
    site = new_site(scripted, monkeypatch, networks=1, switches="")
    site["ctl"].answer("is-active", Reply(exit_code=exit_code))
    site.run(ovn_sync.forget_old_databases, on=hosts("ctl"))
    assert len(site.changes) == changes


def test_a_cloud_without_octavia_rebuilds_only_networks(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    site = new_site(scripted, monkeypatch, networks=1, switches="")
    site.run(REBUILD)
    assert [change for change in site.changes if "in OVN" in change] == ["ctl: create Neutron's networks in OVN"]
