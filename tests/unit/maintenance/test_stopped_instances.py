"""`maintenance.shutdown` shuts down the instances of a cloud first, and `maintenance.startup` starts those that ran."""

import time
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from nornir_stack import OpenStackClient, hosts
from nornir_stack.tasks.maintenance.power import shutdown, startup
from nornir_stack.tasks.maintenance.stopped_instances import INSTANCES_FILE
from nornir_stack.tasks.openstack.nova import capacity
from nornir_stack.tasks.openstack.nova.nodes.node_status import NodeInstance
from tests.unit.maintenance.members import MEMBERS
from tests.unit.maintenance.models import Systemd
from tests.unit.maintenance.test_outage import Machine, warnings
from tests.unit.scripted import reasons

STOP_DATABASE = [f"{name}: systemctl stop mariadb.service" for name in MEMBERS]


class Cloud(Machine):
    """An instance that is a host of the inventory answers only while it runs."""

    def __init__(self, scripted, monkeypatch, **roles):
        super().__init__(scripted, monkeypatch, **roles)
        self.compute = Systemd(self.site["hv1"], "nova-compute.service")
        self.site["hv1"].answer(capacity._STATE, "enabled\ninstances")
        self.site["hv1"].answer("list running VMs", "")
        Systemd(self.site["web"], "apache2.service")
        self.actions = {}
        connection = OpenStackClient._connect()
        api = SimpleNamespace(compute=SimpleNamespace(server_actions=lambda number: self.actions.get(number, [])))
        connection.read = lambda read, **_: read(api)

    def act(self, number, action, *, seconds=0):
        """Note an action as Nova does: the newest one first, with a time in UTC that has no zone."""
        began = datetime.fromtimestamp(time.time() + seconds, UTC).replace(tzinfo=None).isoformat()
        self.actions.setdefault(number, []).insert(0, SimpleNamespace(action=action, start_time=began))

    def _set(self, number, status):
        self.act(number, "start" if status == "ACTIVE" else "stop")
        super()._set(number, status)
        instance = self.instances[number]
        if instance.name in self.site.nr.inventory.hosts:
            self.site[instance.name].reachable = instance.status == "ACTIVE"

    def assert_order(self, *steps):
        assert [step for step in self.steps if step in steps] == list(steps)
        self.site.changes.clear()


@pytest.fixture
def cloud(scripted, monkeypatch):
    return Cloud(scripted, monkeypatch)


def test_instances_stop_first_and_start_last(cloud):
    """The instance that was off stays off. A second run of each command changes nothing."""
    assert cloud.site.run(shutdown()).exit_code == 0
    assert cloud.site.changes.index(f"hv1: write {INSTANCES_FILE}") < cloud.site.changes.index("cloud1: stop web")
    cloud.assert_order("web: systemctl stop -- apache2.service", "cloud1: stop web", "ctl: systemctl stop -- nova-api.service")
    assert (cloud.site.run(shutdown()).exit_code, cloud.site.changes) == (0, [])
    plan = cloud.site.run(startup(), dry_run=True)
    assert "would start when the cloud runs: 1" in warnings(plan)
    assert cloud.site.run(startup()).exit_code == 0
    cloud.assert_order(
        "ctl: systemctl start -- nova-api.service", "cloud1: start web", "web: systemctl start -- apache2.service"
    )
    assert [instance.status for instance in cloud.instances.values()] == ["ACTIVE", "SHUTOFF"]
    assert INSTANCES_FILE not in cloud.site["hv1"].files


def test_a_dry_run_shows_the_instances_and_the_rest(cloud):
    report = cloud.site.run(shutdown(off=True), dry_run=True)
    assert report.stage("stop instances").changed
    assert (report.exit_code, report.stages[-1].name, cloud.site.changes) == (3, "power off hypervisors", [])


def test_a_stopped_instance_is_not_switched_off(cloud):
    assert reasons(cloud.site.run(shutdown(off=True))) == ""
    assert "hv1: switch off" in cloud.steps


def test_the_instance_that_runs_the_command_stays_on(cloud):
    cloud.site.nr.inventory.hosts["web"].data["connection"] = "local"
    assert reasons(cloud.site.run(shutdown())) == ""
    assert cloud.instances["1"].status == "ACTIVE"
    cloud.assert_order("web: systemctl stop -- apache2.service", *STOP_DATABASE)


def test_an_instance_that_does_not_stop_ends_the_shutdown(cloud):
    cloud.stuck = {"SHUTOFF"}
    assert "Run maintenance.startup to start the others" in reasons(cloud.site.run(shutdown(off=True)))
    assert cloud.compute.running


def test_a_second_run_keeps_the_list_of_the_first(cloud):
    cloud.site["hv1"].files[INSTANCES_FILE] = '{"instances": {"2": "idle"}}'
    assert cloud.site.run(shutdown()).ok
    assert all(name in cloud.site["hv1"].files[INSTANCES_FILE] for name in ("idle", "web"))


@pytest.mark.parametrize("start", ["start", "reboot", "unshelve"])
def test_a_late_startup_leaves_off_what_its_owner_has_stopped_since(cloud, start):
    """The hosts have booted, and the owner has used the instance. The other one still waits."""
    cloud.instances["2"] = replace(cloud.instances["2"], status="ACTIVE")
    assert cloud.site.run(shutdown()).ok
    cloud.act("1", start, seconds=3600)
    cloud.act("1", "stop", seconds=7200)
    report = cloud.site.run(startup())
    assert (report.exit_code, "since the shutdown: web" in report.to_json()) == (0, True)
    assert [instance.status for instance in cloud.instances.values()] == ["SHUTOFF", "ACTIVE"]
    assert INSTANCES_FILE not in cloud.site["hv1"].files


def test_an_earlier_stop_and_a_failed_start_are_no_wish_of_the_owner(cloud):
    cloud.act("1", "stop", seconds=-20)
    cloud.act("1", "start", seconds=-10)
    assert cloud.site.run(shutdown()).ok
    cloud.act("1", "start", seconds=10)
    assert cloud.site.run(startup()).ok
    assert cloud.instances["1"].status == "ACTIVE"


def test_a_second_shutdown_is_not_taken_for_the_owner(cloud):
    cloud.site["hv1"].files[INSTANCES_FILE] = '{"instances": {"1": "web"}, "times": {"1": 100}}'
    cloud.act("1", "start", seconds=-10)
    assert cloud.site.run(shutdown()).ok
    assert cloud.site.run(startup()).ok
    assert cloud.instances["1"].status == "ACTIVE"


def test_an_instance_that_does_not_start_is_named(cloud):
    cloud.site.run(shutdown())
    cloud.stuck = {"ACTIVE"}
    assert "web is SHUTOFF" in reasons(cloud.site.run(startup()))


def test_nothing_stops_while_an_instance_is_paused(cloud):
    cloud.instances["1"] = replace(cloud.instances["1"], status="PAUSED")
    assert "The instance web is PAUSED" in cloud.site.refusal(shutdown())


@pytest.mark.parametrize("fault", ["API", "nova-compute", "limit"])
def test_the_database_stops_even_if_nova_cannot_help(cloud, fault):
    if fault == "API":
        del cloud.vms["ctl"]
    if fault == "nova-compute":
        cloud.compute.running.clear()
    options = {"limit": hosts("hv1", "ctl", *MEMBERS)} if fault == "limit" else {}
    report = cloud.site.run(shutdown(), **options)
    assert (report.exit_code, "Instances on hv1 are not shut down" in warnings(report)) == (3, True)
    cloud.assert_order(*STOP_DATABASE)


def test_a_startup_without_the_cloud_keeps_the_list(cloud):
    cloud.site.run(shutdown())
    assert "The instances stay off" in warnings(cloud.site.run(startup(), limit=hosts("hv1", "ctl", *MEMBERS)))
    assert INSTANCES_FILE in cloud.site["hv1"].files


def test_a_damaged_list_is_not_overwritten(cloud):
    cloud.site["hv1"].files[INSTANCES_FILE] = "{}"
    assert "is damaged" in cloud.site.refusal(shutdown())


def test_a_database_in_instances_stops_before_them(scripted, monkeypatch):
    cloud = Cloud(scripted, monkeypatch, instance=["web", *MEMBERS])
    cloud.instances |= {name: NodeInstance(name, name, "ACTIVE") for name in MEMBERS}
    assert cloud.site.run(shutdown()).exit_code == 0
    cloud.assert_order(*STOP_DATABASE, "cloud1: stop db1", "ctl: systemctl stop -- nova-api.service")
    assert cloud.site.run(shutdown()).exit_code == 0
    assert cloud.site.run(startup()).exit_code == 0
    cloud.assert_order("ctl: systemctl start -- nova-api.service", "cloud1: start db3", "db1: recover")


def test_one_member_in_an_instance_stops_with_its_cluster(scripted, monkeypatch):
    cloud = Cloud(scripted, monkeypatch, instance=["web", "db3"])
    cloud.instances["3"] = NodeInstance("3", "db3", "ACTIVE")
    assert reasons(cloud.site.run(shutdown(off=True))) == ""
    assert cloud.instances["3"].status == "ACTIVE"
    cloud.assert_order(*STOP_DATABASE, "db3: switch off")
