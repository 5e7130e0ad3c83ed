"""`maintenance.shutdown` and `maintenance.startup` on scripted hosts: what they send, and where they stop."""

from __future__ import annotations

import inspect
import json
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, Status, UsageError, hosts
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.steps.shutdown import stop_member
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState, backend_status
from nornir_stack.tasks.maintenance.power import delete_state_file, shutdown, startup
from nornir_stack.tasks.maintenance.service_state import STATE_FILE
from nornir_stack.tasks.openstack.nova import capacity
from tests.unit.fleets import fleet
from tests.unit.maintenance.members import GALERA, MEMBERS, Members
from tests.unit.maintenance.models import Systemd, note_task, plain_changes, stand_in
from tests.unit.scripted import Reply, reasons
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script

UNITS = ["nova-api.service", "keystone.service", "apache2.service", "rabbitmq-server.service"]
SERVICES = [f"ctl: systemctl stop -- {unit}" for unit in UNITS]
DATABASE = [f"{name}: systemctl stop mariadb.service" for name in ("db2", "db3", "db1")]
BALANCER = "lb1: systemctl stop -- haproxy.service"


class Cloud:
    """A controller, three members and a load balancer that sends the writes to db1. hv1 is a hypervisor."""

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch, **controller: Any) -> None:
        roles = {"hypervisor": ["hv1"], "controller": ["ctl"], "db": MEMBERS, "loadbalancer": ["lb1"]}
        balancer = {"loadbalancer": {"virtual_address": "10.0.0.9", "listeners": {"writes": {"port": 3307}}}}
        self.site = scripted(fleet(roles, {**GALERA, "lb1": balancer, "ctl": controller}))
        self.members = Members(self.site, monkeypatch)
        self.controller = Systemd(self.site["ctl"], *UNITS, "cron.service")
        Systemd(self.site["lb1"], "haproxy.service")
        for name in ("hv1", *MEMBERS):
            Systemd(self.site[name])
        self.site["lb1"].answer("read the state of the virtual IP", "haproxy\npresent")
        self.site["hv1"].answer("list running VMs", "foreign")
        backends = tuple(BackendState("writes", name, "", "UP", "ready", 1, name != "db1", "", 0, 0) for name in MEMBERS)
        stand_in(monkeypatch, backend_status, lambda task: Node(task).result(HaproxyState(True, backends, ())))
        stand_in(monkeypatch, inspect.unwrap(recover), lambda run: run.stage("recover", [note_task("recover")], hosts("db1")))

    def sent(self, word: str) -> list[str]:
        return [change for change in self.site.changes if word in change]


@pytest.fixture
def cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    return Cloud(scripted, monkeypatch)


def test_services_stop_before_their_database(cloud: Cloud) -> None:
    """The writer is the last member. Other services stay, no host is switched off, and a second run changes nothing."""
    report = cloud.site.run(shutdown())
    assert report.ok
    assert report.stage("database/members").decided == ("The members stop in this order: db2, db3, db1.",)
    assert cloud.sent("systemctl") == [*SERVICES, *DATABASE, BALANCER]
    assert cloud.site.changes.index(f"ctl: write {STATE_FILE}") < cloud.site.changes.index(SERVICES[0])
    assert (cloud.sent("switch off"), cloud.sent("hv1")) == ([], [])
    again = cloud.site.run(shutdown())
    assert again.changed == ()
    assert again.stage("database/members").decided == ("All members have already stopped.",)


def test_dry_run_shows_the_whole_shutdown(cloud: Cloud) -> None:
    """It stops no member, so the last member is unknown. The later stages are still shown."""
    report = cloud.site.run(shutdown(off=True), dry_run=True)
    assert [stage.name for stage in report.stages] == [
        "check hosts",
        "check database",
        "stop services",
        "stop web",
        "stop messages",
        "database/members",
        "database/stop db2",
        "database/stop db3",
        "database/stop db1",
        "database/last member",
        "stop balancer",
        "power off",
        "power off hypervisors",
    ]
    assert report.stage("database/last member").status is Status.UNKNOWN
    assert (report.exit_code, cloud.site.changes) == (3, [])


def test_skipped_load_balancer_is_left_out(cloud: Cloud) -> None:
    """The load balancer only shows which member takes the writes. A skipped member may still run, so the chain needs it."""
    inventory = cloud.site.nr.inventory
    inventory.hosts["db2"].data["skip"] = "drained"
    assert "No answer from db2" in cloud.site.refusal(shutdown())
    del inventory.hosts["db2"].data["skip"]
    inventory.hosts["lb1"].data["skip"] = "drained"
    assert cloud.site.run(shutdown()).ok
    assert cloud.sent("systemctl") == [*SERVICES, *sorted(DATABASE)]


def test_lost_hosts_are_left_out(cloud: Cloud) -> None:
    """An interrupted shutdown continues with the hosts that are still on. Hypervisors can be lost too."""
    cloud.site["hv1"].reachable = cloud.site["ctl"].reachable = False
    assert cloud.site.run(shutdown(off=True, lost=["ctl", "hv1"])).ok
    assert sorted(cloud.sent("switch off")) == [f"{name}: switch off" for name in (*MEMBERS, "lb1")]


def test_unknown_lost_host_is_a_usage_error(cloud: Cloud) -> None:
    """The error comes before the first read."""
    with pytest.raises(UsageError, match="Unknown host 'db9'"):
        cloud.site.run(shutdown(lost=["db9"]))


def test_hypervisors_are_switched_off_last(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The machine that runs the command stays on."""
    cloud = Cloud(scripted, monkeypatch, connection="local")
    assert cloud.site.run(shutdown(off=True)).ok
    last_stop, *others, last = cloud.site.changes[-6:]
    assert (last_stop, last) == (BALANCER, "hv1: switch off")
    assert sorted(others) == [f"{name}: switch off" for name in (*MEMBERS, "lb1")]


def test_a_hypervisor_with_a_running_vm_stays_on(cloud: Cloud) -> None:
    """The VM is a host of the inventory."""
    cloud.site["hv1"].answer("list running VMs", "db1")
    assert "These VMs are still running: db1" in reasons(cloud.site.run(shutdown(off=True)))
    assert cloud.sent("hv1") == []


@pytest.mark.parametrize(
    ("states", "reason"),
    [
        ({"db2": "donor A 9"}, "db2 is a donor"),
        ({"db2": "synced B 9"}, "different cluster UUIDs"),
        (dict.fromkeys(MEMBERS, "crashed A"), "Exactly one member must have 'safe_to_bootstrap: 1'"),
    ],
)
def test_nothing_stops_if_the_database_cannot(cloud: Cloud, states: dict[str, str], reason: str) -> None:
    """The services would be down in vain."""
    cloud.members.states |= states
    assert reason in cloud.site.refusal(shutdown())


def test_nothing_stops_during_a_backup(cloud: Cloud) -> None:
    """The backup would be incomplete."""
    cloud.members.backups = ("mariadb-backup",)
    assert "a backup is running" in cloud.site.refusal(shutdown())


def test_only_lost_hosts_may_be_silent(cloud: Cloud) -> None:
    """Services on a host that does not answer would lose their database."""
    assert "but these answer: ctl" in cloud.site.refusal(shutdown(lost=["ctl"]))
    cloud.site["ctl"].reachable = False
    assert "these hosts do not answer: ctl" in cloud.site.refusal(shutdown())
    assert cloud.site.run(shutdown(lost=["ctl"])).ok
    assert cloud.sent("systemctl") == [*DATABASE, BALANCER]


@pytest.mark.parametrize(
    ("moment", "fault", "reason", "stopped"),
    [
        (SERVICES[-1], {"db3": "donor A 9"}, "No member was stopped", 0),
        (DATABASE[0], {"db2": "crashed A"}, "did not stop cleanly", 1),
        (DATABASE[0], {"db2": "synced A 9"}, "did not stop cleanly", 1),
        (DATABASE[0], {"db3": "donor A 9"}, "so it was not stopped", 1),
        (DATABASE[2], {"db2": "synced A 9"}, "These members are still running: db2", 3),
        (DATABASE[2], {"db2": "down A 9 flag"}, "but these have it: db1 and db2", 3),
    ],
)
def test_a_fault_of_a_member_ends_the_shutdown(
    cloud: Cloud, moment: str, fault: dict[str, str], reason: str, stopped: int
) -> None:
    """No further member stops, and no host is switched off."""
    cloud.members.faults[moment] = fault
    assert reason in reasons(cloud.site.run(shutdown(off=True)))
    assert cloud.sent("systemctl") == [*SERVICES, *DATABASE[:stopped]]
    assert cloud.sent("switch off") == []


def test_a_member_that_starts_again_ends_the_shutdown(cloud: Cloud) -> None:
    """Something on the host has started the server after its clean stop."""
    cloud.members.passing[DATABASE[0]] = ["down A 9", "starting A"]
    assert "db2 is still running" in reasons(cloud.site.run(shutdown()))
    assert cloud.sent("mariadb") == DATABASE[:1]


def test_a_stopped_member_is_not_stopped_again(cloud: Cloud) -> None:
    """An interrupted run continues."""
    cloud.members.states["db2"] = "down A 8"
    assert cloud.site.run(stop_member, on=hosts("db2")).ok
    assert cloud.site.changes == []


def test_exactly_the_stopped_services_start_again(cloud: Cloud) -> None:
    """They start in reverse order after the database. Then their lists are deleted."""
    cloud.site.run(shutdown())
    cloud.site.changes.clear()
    assert cloud.site.run(startup()).ok
    starts = [change.replace("stop", "start") for change in (BALANCER, *reversed(SERVICES))]
    assert cloud.site.changes[:-2] == ["db1: recover", *starts]
    assert sorted(plain_changes(cloud.site)[-2:]) == [f"{name}: remove {STATE_FILE}" for name in ("ctl", "lb1")]


def test_the_last_compute_node_stops_too(scripted: Script) -> None:
    """The guard that keeps other compute nodes up does not apply when all of them stop."""
    site = scripted(fleet({"compute": ["n1", "n2"]}))
    nodes = {name: Systemd(site[name], "nova-compute.service") for name in ("n1", "n2")}
    for name, node in nodes.items():
        site[name].answer(
            capacity._STATE,
            lambda _, up=node.running: "enabled\ninstances" + ("\nrunning" if up else ""),  # type: ignore[misc]
        )
    assert reasons(site.run(shutdown())) == ""
    assert [node.running for node in nodes.values()] == [{}, {}]


def test_a_service_that_starts_again_ends_the_shutdown(cloud: Cloud) -> None:
    """It would lose its database."""
    cloud.site["ctl"].answer("systemctl stop -- keystone.service")
    assert "run again after their stop: keystone.service" in reasons(cloud.site.run(shutdown()))
    assert cloud.sent("mariadb") == []


def test_the_cloud_starts_without_its_instances(scripted: Script) -> None:
    """They cannot be switched on before."""
    site = scripted(fleet({"controller": ["ctl"], "instance": ["web1"]}))
    controller, _ = Systemd(site["ctl"], *UNITS), Systemd(site["web1"])
    site.run(shutdown())
    site["web1"].reachable = False
    report = site.run(startup())
    assert (report.exit_code, len(controller.running)) == (3, len(UNITS))
    assert "run maintenance.startup again" in report.stage("start").warnings[0]


def test_an_instance_that_answers_is_not_a_warning(scripted: Script) -> None:
    site = scripted(fleet({"instance": ["web1"]}))
    Systemd(site["web1"])
    assert site.run(startup()).stage("start").warnings == ()


def test_message_queues_stop_one_after_the_other(scripted: Script) -> None:
    """So the second one still runs if the first one does not stop."""
    site = scripted(fleet({"controller": ["c1", "c2"]}))
    _, second = (Systemd(site[name], "rabbitmq-server.service") for name in ("c1", "c2"))
    site["c1"].answer("systemctl stop", Reply(exit_code=1))
    assert not site.run(shutdown()).ok
    assert second.running


def test_site_without_a_database(scripted: Script) -> None:
    """Its services stop and start. Without a list of stopped services, nothing starts."""
    site = scripted(fleet({"controller": ["ctl"]}))
    controller = Systemd(site["ctl"], *UNITS)
    assert [stage.name for stage in site.run(startup()).stages] == ["start"]
    assert site.run(shutdown()).ok
    assert not controller.running
    assert site.run(startup()).ok
    assert list(controller.running) == UNITS[::-1]


def test_nothing_starts_while_a_host_is_off(cloud: Cloud) -> None:
    """Its services would stay down unnoticed."""
    cloud.site["ctl"].reachable = False
    assert "Switch them on first" in cloud.site.refusal(startup())


def test_the_list_of_stopped_services_is_not_lost(cloud: Cloud) -> None:
    """It stays until all services run. A damaged list is not overwritten."""
    cloud.site["ctl"].files[STATE_FILE] = json.dumps({"messages": ["memcached.service"]})
    assert "do not run: memcached.service" in cloud.site.refusal(delete_state_file, on=hosts("ctl"))
    cloud.site["ctl"].files[STATE_FILE] = "{"
    assert "is damaged" in cloud.site.refusal(shutdown())


def test_one_machine_of_three_is_not_shut_down(scripted: Script, tmp_path: Path) -> None:
    site = scripted(open_cloud(tmp_path))
    assert "For one machine, run maintenance.stop_machine" in site.refusal(shutdown(), limit=hosts("host2", "control2"))
