"""`ceph.deploy` takes only what the operator has given to it, and never starts a second cluster."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest
from nornir.core.inventory import Group

from nornir_stack import Node, bind, hosts
from nornir_stack.tasks import ceph, system
from nornir_stack.tasks.ceph.cluster import monitors
from nornir_stack.tasks.ceph.users import clients
from nornir_stack.tasks.system.firewalls.cloud_rules import CLOUD_RULES
from tests.unit.ceph.model import GIB, CephModel, large_disk
from tests.unit.scripted import lose_answer, reasons
from tests.unit.system.disks import EXT4, UNUSABLE, WITH_DATA, disk, token_in

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.scripted import Script

FILE: dict[str, Any] = {"file_size": "20G"}
DISK: dict[str, Any] = {"disks": ["/dev/vdb"]}


def deployed(scripted: Script, **settings: dict[str, Any]) -> CephModel:
    model = CephModel(scripted, **settings)
    assert reasons(model.site.run(ceph.deploy())) == ""
    model.site.changes.clear()
    return model


def test_three_empty_hosts(scripted: Script) -> None:
    """One monitor bootstraps, and our pools get their second copy before the third. A second run changes nothing."""
    model = CephModel(scripted, c1=FILE, c2=DISK, c3=DISK)
    assert "with 3 copies" in model.site.run(ceph.deploy()).answer
    assert [model.site[name].commands("ceph-mon --mkfs")[0].argv[-1] for name in model.hosts] == ["", "10.0.0.1", "10.0.0.1"]
    assert [change for change in model.site.changes if "copies" in change] == [
        "c1: keep 2 copies of the pool volumes",
        "c1: keep 3 copies of the pool volumes",
    ]
    assert model.site.run(ceph.deploy()).changed == ()


def test_no_daemon_starts_before_its_configuration(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The packages start nothing. The OSD starts with our options, and after a manager that can learn its space."""
    install = Mock()
    monkeypatch.setattr(system, "packages", install)
    model = CephModel(scripted, c1=FILE)
    model.site["c1"].answer("config dump", "[]")
    assert model.site.run(ceph.deploy()).ok
    assert install.call_args.kwargs["no_start"]
    before_osd = "\n".join(model.site.changes).partition("create an OSD")[0]
    assert "set osd_op_queue" in before_osd
    assert "start -- ceph-mgr@c1" in before_osd


def test_an_osd_that_does_not_start_fails_the_run(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    model.checks["OSD_DOWN"] = "HEALTH_WARN"
    assert "Ceph reports OSD_DOWN" in reasons(model.site.run(ceph.deploy()))


def test_no_third_copy_before_the_second_is_complete(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(import_module(ceph.deploy.__module__), "COPY_SECONDS", 30.0)
    model = CephModel(scripted, c1=FILE, c2=DISK, c3=DISK)
    model.is_clean = False
    assert "still copying" in reasons(model.site.run(ceph.deploy()))
    assert model.pools["volumes"] == 2


@pytest.mark.parametrize("reason", UNUSABLE)
def test_a_disk_in_use_is_never_taken(scripted: Script, reason: str) -> None:
    model = CephModel(scripted, c1=FILE, c2=DISK)
    model.site["c2"].answer("read the state of /dev/vdb", large_disk(UNUSABLE[reason]))
    assert reason in model.site.refusal(ceph.deploy())


@pytest.mark.parametrize("content", WITH_DATA)
def test_only_the_confirmed_disk_is_wiped(scripted: Script, content: str) -> None:
    model = CephModel(scripted, c1={"disks": ["/dev/vdb", "/dev/vdc"]}, c2=FILE, c3=FILE)
    model.site["c1"].answer("read the state of /dev/vdb", large_disk(WITH_DATA[content]))
    refusal = model.site.refusal(ceph.deploy())
    assert content in refusal
    assert model.site.run(ceph.deploy(confirm=token_in(refusal))).ok
    assert [command.argv[4:] for command in model.site["c1"].commands("wipefs -q")] == [("/dev/vdb",)]
    assert model.site.run(ceph.deploy()).changed == ()  # the disk now has the signature of its OSD


def test_a_disk_that_gets_data_during_the_run_stays(scripted: Script) -> None:
    model = CephModel(scripted, c1=DISK)
    answers = iter([disk(), disk(blkid=EXT4)])
    model.site["c1"].answer("read the state of /dev/vdb", lambda _: large_disk(next(answers)))
    assert "has changed since" in reasons(model.site.run(ceph.deploy()))
    assert model.hosts["c1"].osds == {}


def test_disks_that_do_not_fit(scripted: Script) -> None:
    model = CephModel(scripted, c1={"disks": ["/dev/vdb", "/dev/disk/by-id/x"]})
    model.site["c1"].answer("read the state of /dev/disk", large_disk(disk()))
    assert "declared twice" in model.site.refusal(ceph.deploy())
    model.site["c1"].answer("read the state of /dev/disk", disk("/dev/vdc"))
    assert "an OSD needs 20G" in model.site.refusal(ceph.deploy())


@pytest.mark.parametrize("line", ["cephadm 1-2-3-4-5", "osd 0 unknown file 0"])
def test_a_host_with_data_of_another_ceph(scripted: Script, line: str) -> None:
    model = CephModel(scripted, c1=FILE)
    model.hosts["c1"].more = line
    assert "has data of the Ceph cluster" in model.site.refusal(ceph.deploy())


def test_a_client_of_another_ceph_or_another_system(scripted: Script) -> None:
    model = CephModel(scripted, c1=FILE, c2=FILE)
    model.site["c2"].files["/etc/ceph/ceph.conf"] = "[global]\n\tfsid = 1234\n"
    assert "belongs to the Ceph cluster 1234" in model.site.refusal(ceph.deploy())
    model.site["c2"].files["/etc/ceph/ceph.conf"] = "[global]\nmon host = 10.9.9.9\n"
    assert "names the monitors of another Ceph" in model.site.refusal(ceph.deploy())
    model.site["c2"].files["/etc/os-release"] = 'ID=debian\nVERSION_ID="12"\n'
    model.site.nr.close_connections(on_failed=True)
    assert "only on Debian 13" in model.site.refusal(ceph.deploy())


def test_a_client_of_another_ceph_keeps_its_packages_and_files(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    def install_client(task: Task) -> None:
        clients.install_client(Node(task), "nova")

    install = Mock(__name__="packages", return_value=Mock(changed=False))
    monkeypatch.setattr(system, "packages", install)
    model = CephModel(scripted, c1=FILE)
    model.site["c1"].files["/etc/ceph/ceph.conf"] = "[global]\nfsid = 1234\n"
    assert "belongs to the Ceph cluster 1234" in model.site.refusal(install_client)
    install.assert_not_called()
    assert "belongs to the Ceph cluster 1234" in model.site.refusal(monitors.install)


def test_no_new_cluster_next_to_a_silent_host_or_an_osd(scripted: Script) -> None:
    model = CephModel(scripted, c1=FILE, c2=FILE)
    model.site["c2"].reachable = False
    assert "c2" in model.site.refusal(ceph.deploy())
    model.site["c2"].reachable = True
    model.hosts["c2"].osds[0] = ("file", 20 * GIB)
    assert "c2 has data of Ceph" in reasons(model.site.run(ceph.deploy()))
    assert not model.hosts["c1"].has_monitor


def test_a_file_grows_only_if_the_monitor_keeps_its_room(scripted: Script) -> None:
    model = deployed(scripted, c1={"file_size": "30G"})
    settings = model.site.nr.inventory.hosts["c1"].data["ceph"]
    settings["file_size"] = "25G"
    assert "cannot shrink" in model.site.refusal(ceph.deploy())
    settings["file_size"], model.hosts["c1"].free = "40G", 105 * GIB
    assert "only 5.0 GiB are available" in model.site.refusal(ceph.deploy())
    model.hosts["c1"].free = 111 * GIB
    assert model.site.run(ceph.deploy()).ok
    assert model.hosts["c1"].osds == {0: ("file", 40 * GIB)}


def test_a_file_grows_after_all_osds_have_started(scripted):
    """Its OSD may stop only while the others serve. The same run may add one, which takes a while to boot."""
    model = deployed(scripted, c1=FILE, c2=FILE, c3=FILE)
    model.site.nr.inventory.hosts["c1"].data["ceph"]["file_size"] = "40G"
    report = model.site.run(ceph.deploy())
    assert not report.stage("OSDs").host("c1").changed
    assert list(model.hosts["c1"].osds.values()) == [("file", 40 * GIB)]


def test_a_file_waits_until_the_data_have_moved(scripted, monkeypatch):
    """They move to the OSDs that the same run has added."""
    model = deployed(scripted, c1=FILE, c2=FILE, c3=FILE)
    model.site.nr.inventory.hosts["c1"].data["ceph"]["file_size"] = "40G"
    answers = iter([["Ceph is still copying data."]])
    monkeypatch.setattr("nornir_stack.tasks.ceph.health.problems.redundancy_problems", lambda _: next(answers, []))
    assert model.site.run(ceph.deploy()).ok
    assert list(model.hosts["c1"].osds.values()) == [("file", 40 * GIB)]


def test_no_osd_stops_while_ceph_lacks_copies(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE, c2=FILE, c3=FILE)
    model.is_clean = False
    model.site.nr.inventory.hosts["c1"].data["ceph"]["file_size"] = "40G"
    assert "still copying" in model.site.refusal(ceph.deploy())
    (number,) = model.hosts["c1"].osds
    restart = bind(system.restart_service, unit=f"ceph-osd@{number}.service")
    assert "still copying" in model.site.refusal(restart, on=hosts("c1"))


def test_an_osd_that_is_no_longer_declared_stays(scripted: Script) -> None:
    model = deployed(scripted, c1={**FILE, **DISK}, c2=FILE, c3=FILE)
    del model.site.nr.inventory.hosts["c1"].data["ceph"]["disks"]
    report = model.site.run(ceph.deploy())
    assert (report.exit_code, report.changed) == (3, ())
    assert "c1: the inventory does not declare osd." in report.to_json()


@pytest.mark.parametrize("places", [{"disks": ["/dev/vdb", "/dev/vdc"]}, {**FILE, **DISK}])
def test_a_single_host_gets_no_second_osd(scripted: Script, places: dict[str, Any]) -> None:
    assert "One host keeps one copy" in CephModel(scripted, c1=places).site.refusal(ceph.deploy())


def test_a_single_host_keeps_the_osds_that_it_has(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Release 0.1.0 created them."""
    with monkeypatch.context() as old:
        old.setattr(import_module(ceph.deploy.__module__), "single_copy_blockers", lambda _: [])
        model = deployed(scripted, c1={**FILE, **DISK})
    assert model.site.run(ceph.deploy()).exit_code == 0
    model.site.nr.inventory.hosts["c1"].data["ceph"]["disks"] = ["/dev/vdb", "/dev/vdc"]
    assert "would get 3 OSDs" in model.site.refusal(ceph.deploy())


def test_stopped_daemons_start(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    model.hosts["c1"].units.running_units.clear()
    assert model.site.run(ceph.status()).is_outage
    assert model.site.run(ceph.deploy()).ok
    assert model.site.run(ceph.status()).exit_code == 0


def test_a_pool_is_created_once(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE, c2=FILE, c3=FILE)
    assert model.site.run(bind(ceph.pool, pool="volumes")).changed == ()
    assert model.site.run(bind(ceph.pool, pool="new")).ok
    assert model.site.changes == ["c1: create the pool new"]
    assert "not a plain name" in model.site.refusal(bind(ceph.pool, pool="--help"))
    for host in model.hosts.values():
        host.units.running_units.clear()
    assert "do not answer" in model.site.refusal(bind(ceph.pool, pool="other"))


def test_a_deployment_without_a_last_answer_fails(scripted, monkeypatch) -> None:
    model = CephModel(scripted, c1=FILE)
    lose_answer(monkeypatch, "result", "c1")
    assert model.site.run(ceph.deploy()).exit_code == 1


@pytest.mark.parametrize(
    "command", [ceph.deploy(), ceph.replace_host(host="c2"), ceph.replace_disk(osd=0)], ids=lambda chain: chain.name
)
def test_the_firewall_of_a_cloud_must_admit_the_hosts(scripted: Script, command: Any) -> None:
    model = CephModel(scripted, c1=FILE, c2=FILE)
    model.site.nr.inventory.hosts["c1"].groups.append(Group("controller"))
    model.site["c1"].files[CLOUD_RULES] = 'tcp dport 3300 ip saddr { 192.0.2.1/32 } accept comment "Ceph"'
    assert "openstack.deploy_firewall" in model.site.refusal(command)
