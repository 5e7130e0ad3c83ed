"""`site.probe` writes to a cloud, and deletes only what probes have created."""

import os
import platform
import subprocess
import time
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from nornir_stack import ApiError
from nornir_stack.connections.openstack import get_openstack
from nornir_stack.inventory.common_keys import ScheduleData
from nornir_stack.scheduler.jobs_and_times import fitting_jobs
from nornir_stack.tasks.site.probe import probe
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import reasons
from tests.unit.site.three_machines import open_cloud


class Cloud:
    """Containers, volumes and networks by name. `created` has the kind of each that a probe has made."""

    def __init__(self, site, monkeypatch):
        self.site, self.created, self.status = site, [], "available"
        self.resources = {"container": {}, "volume": {}, "network": {}}
        self.api = api = Mock()
        for kind, proxy in {"container": api.object_store, "volume": api.block_storage, "network": api.network}.items():
            getattr(proxy, f"create_{kind}").side_effect = lambda name, kind=kind, **_: self._create(kind, name)
            getattr(proxy, f"{kind}s").side_effect = lambda kind=kind, **_: list(self.resources[kind].values())
            getattr(proxy, f"delete_{kind}").side_effect = lambda item, kind=kind, **_: self._delete(kind, item)
        api.object_store.download_object.side_effect = lambda *_: api.object_store.create_object.call_args.kwargs["data"]
        api.block_storage.get_volume.side_effect = lambda volume: volume
        api.network.ports.return_value = ["port"]
        connection = SimpleNamespace(read=lambda call, **_: call(api), change=lambda call, **_: call(api))
        stand_in(monkeypatch, get_openstack, lambda *_: connection)

    def add(self, kind, name):
        return self.resources[kind].setdefault(name, SimpleNamespace(id=name, name=name, status=self.status))

    def _create(self, kind, name):
        self.created.append(kind)
        return self.add(kind, name)

    def _delete(self, kind, item):
        del self.resources[kind][getattr(item, "name", item)]

    @property
    def names(self):
        return [name for resources in self.resources.values() for name in resources]


@pytest.fixture
def cloud(tmp_path, scripted, monkeypatch):
    return Cloud(scripted(open_cloud(tmp_path, 1)), monkeypatch)


def probe_name(process, age=0, computer=""):
    return f"nornir-stack-probe-{int(time.time()) - age}-{process}-{computer or platform.node()}"


def test_it_creates_each_kind_and_leaves_nothing(cloud):
    assert cloud.site.run(probe()).exit_code == 0
    assert (cloud.created, cloud.names) == (["container", "volume", "network"], [])
    cloud.api.network.create_port.assert_called_once()
    cloud.api.network.delete_port.assert_called_once_with("port")


def test_a_dry_run_creates_nothing(cloud):
    cloud.add("volume", probe_name(1, age=3600))
    report = cloud.site.run(probe(), dry_run=True)
    assert (report.exit_code, cloud.created, len(cloud.names)) == (3, [], 1)
    assert "create a network with a port" in report.to_json()


@pytest.mark.parametrize("status", ["error", "creating"])
def test_a_volume_that_fails_is_named_and_deleted(cloud, status):
    cloud.status = status
    assert f"Cannot create a volume: Its status is '{status}'" in reasons(cloud.site.run(probe()))
    assert (len(cloud.created), cloud.names) == (3, [])
    assert cloud.api.block_storage.delete_volume.call_args.kwargs == {"force": status == "creating"}


def test_an_object_must_come_back(cloud):
    cloud.api.object_store.download_object.side_effect = lambda *_: b""
    assert "other bytes" in reasons(cloud.site.run(probe()))


def test_it_deletes_only_what_ended_probes_have_left(cloud):
    with subprocess.Popen(["true"]) as ended:
        pass
    kept = ["data", "nornir-stack-probe-notes", probe_name(os.getppid()), probe_name(ended.pid, computer="other")]
    for name in (*kept, probe_name(ended.pid), probe_name(os.getppid(), age=3600, computer="other")):
        cloud.add("volume", name)
    assert (cloud.site.run(probe()).exit_code, cloud.names) == (0, kept)


@pytest.mark.parametrize("error", [None, ApiError("demo", 503, "busy")])
def test_leftovers_do_not_pile_up(cloud, error):
    cloud.add("volume", probe_name(1, age=3600))
    cloud.api.block_storage.delete_volume.side_effect = error
    assert "Cannot clean up before creating a volume" in reasons(cloud.site.run(probe()))
    assert cloud.created == ["container", "network"]


def test_a_cloud_without_ceph_is_scheduled_and_probed_without_a_volume(tmp_path, scripted, monkeypatch):
    changes = {"[compute, ceph, network], data: {ceph: {file_size: 20G}}": "[compute, network]"}
    cloud = Cloud(scripted(open_cloud(tmp_path, 1, changes)), monkeypatch)
    chains = {step.chain for job in fitting_jobs(cloud.site.nr.inventory, ScheduleData()) for step in job.steps}
    assert {"site.status", "site.probe"} <= chains
    assert cloud.site.run(probe()).answer == "The cloud has created and deleted an object and a port."
    assert cloud.created == ["container", "network"]


def test_a_cloud_with_only_keystone_has_nothing_to_create(tmp_path, scripted):
    changes = {"[compute, ceph, network], data: {ceph: {file_size: 20G}}": "[]", "controller, storage,": "controller,"}
    report = scripted(open_cloud(tmp_path, 1, changes)).run(probe())
    assert (report.exit_code, "does not have objects" in report.to_json()) == (0, True)


def test_it_needs_the_api(tmp_path, scripted):
    site = scripted(open_cloud(tmp_path, 1, {"  groups: [cloud]\n": ""}))
    assert "no host of the role cloud" in site.refusal(probe())
