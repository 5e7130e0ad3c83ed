"""`site.status` names the services that do not work, although the APIs answer, and `site.repair_services` repairs them."""

import os
import signal
import subprocess
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from nornir_stack import Chain, MemberState, Node, Stage, hosts
from nornir_stack.connections.openstack import get_openstack
from nornir_stack.tasks.ceph.door import CephState, ceph_state
from nornir_stack.tasks.maintenance.health.checks.instances import INSTANCES_FILE
from nornir_stack.tasks.maintenance.outage.resume_note import NOTE_FILE
from nornir_stack.tasks.maintenance.service_state import STATE_FILE
from nornir_stack.tasks.openstack.door import RESTORE_MARKER
from nornir_stack.tasks.openstack.neutron.ovn_cluster import ovn_state
from nornir_stack.tasks.openstack.rabbitmq.cluster import rabbitmq_state
from nornir_stack.tasks.openstack.services.registry import all_units
from nornir_stack.tasks.openstack.status.equipment import EquipmentFault
from nornir_stack.tasks.openstack.status.expected_units import required_units
from nornir_stack.tasks.openstack.status.redundancy import DATABASE, MESSAGES, HostParts, host_parts
from nornir_stack.tasks.openstack.upkeep import repair_units
from nornir_stack.tasks.site.repair_services import repair_services
from nornir_stack.tasks.site.status import status
from nornir_stack.tasks.system.systemd.services import service
from nornir_stack.tasks.system.systemd.stopped_services import FROZEN_UNITS
from tests.unit.maintenance.models import stand_in
from tests.unit.script_shell import Shell
from tests.unit.scripted import lose_answer, reasons
from tests.unit.site.test_growth import ALL_PARTS
from tests.unit.site.three_machines import open_cloud

NOW = 2_000_000_000
ACTIVE, FROZEN = "ActiveState=active", "ActiveState=active\nFrozen=yes"
YOUNG = f"{ACTIVE}\nActiveEnterTimestamp=@{NOW - 5}"
NEVER_STARTED = "ActiveState=inactive\nUnitFileState=enabled"
STOPPED = f"{NEVER_STARTED}\nActiveEnterTimestampMonotonic=1"
DISABLED = "ActiveState=inactive\nUnitFileState=disabled"
PULLED_IN = f"{DISABLED}\nActiveEnterTimestampMonotonic=1\nWantedBy=cinder-volume.service"
BOOTING = f"SystemState=starting\nUserspaceTimestamp=@{NOW - 60}"
REPAIR = "site.repair_services"


class Cloud:
    """A cloud whose units are all active, and whose programs all report. `steps` has what a repair did."""

    def __init__(self, site, monkeypatch):
        self.site, self.states, self.systems, self.silent, self.steps = site, {}, {}, set(), []
        self.parts, self.has_data, self.own = ALL_PARTS, True, {}
        self.disabled = set()
        self.api = Mock()
        self.api.identity.services = list
        self.api.compute.services = lambda: [self._describe_service(*program) for program in self._programs("nova-compute")]
        self.api.network.networks.return_value = []
        self.api.network.agents = self._list_agents
        self.api.block_storage.services = self._list_cinder
        connection = SimpleNamespace(read=lambda call, **_: call(self.api))
        stand_in(monkeypatch, get_openstack, lambda *_: connection)
        stand_in(monkeypatch, host_parts, self._read_parts)
        stand_in(monkeypatch, service, self._start)
        stand_in(monkeypatch, ceph_state, lambda task: Node(task).result(CephState(health="HEALTH_OK", total=1, is_clean=True)))
        for read_member in (rabbitmq_state, ovn_state):
            stand_in(
                monkeypatch, read_member, lambda task: Node(task).result(MemberState(has_data=self.has_data, healthy=False))
            )
        recover = Stage("recover", [lambda task: self._repair(task.host.name, "mariadb.service", "recover")], hosts("control1"))
        monkeypatch.setattr(repair_units, "recover_galera", lambda: Chain("galera.recover", recover))
        for name in site.nr.inventory.hosts.keys() - {"demo"}:
            site[name].answer("find stopped and frozen", lambda command, name=name: self._show(name, command))
            site[name].answer("list the daemons of Ceph", f"/var/lib/ceph/mon/ceph-{name}\n/var/lib/ceph/osd/ceph-{name[-1]}")
            site[name].answer("systemctl thaw", lambda command, name=name: self._repair(name, command.argv[-1], "thaw"))
            site[name].answer("python3", '[["192.168.1.193", 443, ""]]')

    def _show(self, host, command):
        units = [word for word in command.argv[1:] if word.endswith((".service", ".socket")) and "\n" not in word]
        inventory = self.site.nr.inventory
        absent = set(all_units("debian")) - set(required_units(inventory.hosts[host], inventory))
        states = [self.states.get((host, unit), DISABLED if unit in absent else ACTIVE) for unit in units]
        frozen = [unit for unit, state in zip(units, states, strict=True) if state == FROZEN]
        system = self.systems.get(host, "SystemState=running")
        return "\n\n".join([f"Now={NOW}\nFrozen={' '.join(frozen)}\nSockets=libvirtd.socket\n{system}", *states])

    def _read_parts(self, task, down=None):
        parts = tuple(part for part in self.parts if part not in (down or {}).get(task.host.name, ()))
        return Node(task).result(HostParts(parts, {}, has_virtual_ip=task.host.name == "control1", **self.own))

    def _programs(self, *binaries):
        return [
            (host, binary, (host, binary) not in self.silent) for host in self.site.nr.inventory.hosts for binary in binaries
        ]

    def _list_agents(self):
        programs = self._programs("ovn-controller", "neutron-ovn-metadata-agent", "nova-conductor", "nova-scheduler")
        return [SimpleNamespace(host=host, binary=binary, is_alive=is_up, configuration={}) for host, binary, is_up in programs]

    def _list_cinder(self):
        programs = [
            *self._programs("cinder-scheduler", "cinder-backup"),
            ("ceph@ceph", "cinder-volume", "ceph" not in self.silent),
        ]
        return [self._describe_service(*program) for program in programs]

    def _describe_service(self, host, binary, is_up):
        status = "disabled" if (host, binary) in self.disabled else "enabled"
        return SimpleNamespace(host=host, binary=binary, state="up" if is_up else "down", status=status, is_forced_down=False)

    def _start(self, task, *, unit, **_):
        self._repair(task.host.name, unit, "start")
        return Node(task).result()

    def _repair(self, host, unit, verb):
        self.steps.append(f"{verb} {unit.removesuffix('.service')}")
        del self.states[host, unit]

    def ask(self):
        """Return the first line of the status, its problems, and its advice."""
        report = self.site.run(status())
        remedy = next((stage.remedy for stage in report.stages if stage.remedy), "")
        return report.answer.splitlines()[0], reasons(report), remedy


@pytest.fixture
def machines():
    return 1


@pytest.fixture
def cloud(tmp_path, scripted, monkeypatch, machines):
    return Cloud(scripted(open_cloud(tmp_path, machines)), monkeypatch)


@pytest.mark.parametrize(
    ("host", "unit", "state"),
    [
        ("control1", "nova-novncproxy.service", "ActiveState=failed\nUnitFileState=disabled"),
        ("control1", "tgt.service", NEVER_STARTED),
        ("control1", "mysql.service", f"Id=mariadb.service\n{STOPPED}"),
        ("host1", "libvirtd.service", f"{STOPPED}\nTriggeredBy=libvirtd.socket libvirtd-ro.socket"),
    ],
)
def test_a_unit_that_need_not_run_is_no_fault(cloud, host, unit, state):
    cloud.states[host, unit] = state
    assert cloud.ask()[1:] == ("", "")


@pytest.mark.parametrize(
    ("host", "unit", "state", "fault", "answer", "step"),
    [
        ("control1", "swift-object.service", STOPPED, "is stopped", "down: it is without objects", "start"),
        (
            "control1",
            "cinder-volume.service",
            DISABLED,
            "is stopped",
            "degraded: it is without cinder-volume",
            "start",
        ),
        ("control1", "ovn-northd.service", "ActiveState=failed", "has failed", "degraded: it is without ovn-northd", "start"),
        (
            "control1",
            "keystone.service",
            "ActiveState=activating",
            "has not finished its start",
            "down: it is without APIs",
            "start",
        ),
        ("control1", "rabbitmq-server.service", FROZEN, "is frozen", "down: it is without messages", "thaw"),
        ("control1", "mariadb.service", STOPPED, "is stopped", "down: it is without database", "recover"),
        ("control1", "mariadb.service", FROZEN, "is frozen", "down: it is without database", "thaw"),
        ("control1", "galera-health.socket", STOPPED, "is stopped", "down: it is without database", "start"),
        ("host1", "ceph-osd@1.service", STOPPED, "is stopped", "down: it is without disks", "start"),
        ("control1", "tgt.service", PULLED_IN, "is stopped", "degraded", "start"),
        ("host1", "virtlogd.service", f"{STOPPED}\nTriggeredBy=virtlogd.socket", "is stopped", "degraded", "start"),
        (
            *("control1", "nornir-stack-virtual-address.service", f"{STOPPED}\nType=oneshot\nRemainAfterExit=yes"),
            *("is stopped", "down: it is without virtual IPs", "start"),
        ),
    ],
)
def test_a_broken_unit_is_named_and_repaired(cloud, host, unit, state, fault, answer, step):  # noqa: PLR0917  a table
    cloud.states[host, unit] = state
    first_line, problems, remedy = cloud.ask()
    assert (first_line.startswith(f"Cloud {answer}"), f"{host}: {unit} {fault}." in problems, remedy) == (True, True, REPAIR)
    assert cloud.site.run(repair_services()).exit_code == 0
    assert cloud.steps == [f"{step} {unit.removesuffix('.service')}"]
    assert cloud.site["control1"].commands("restart") == []


@pytest.mark.parametrize(("listener", "remedy"), [("", REPAIR), ("LISTEN 0 4096 0.0.0.0:4369 0.0.0.0:*", "")])
def test_rabbitmq_may_have_replaced_the_port_mapper(cloud, listener, remedy):
    cloud.states["control1", "epmd.service"] = STOPPED
    cloud.site["control1"].answer("sport = :4369", listener)
    assert cloud.ask()[2] == remedy


@pytest.mark.parametrize("machines", [3])
def test_the_clusters_come_before_their_clients(cloud):
    for unit in ("nova-api", "mariadb", "haproxy"):
        cloud.states["control1", f"{unit}.service"] = STOPPED
    cloud.states["control2", "rabbitmq-server.service"] = FROZEN
    assert cloud.site.run(repair_services()).exit_code == 0
    assert cloud.steps == ["thaw rabbitmq-server", "start haproxy", "recover mariadb", "start nova-api"]
    assert [command.argv[-1] for command in cloud.site["control2"].commands("restart")] == ["rabbitmq-server.service"]


def test_a_frozen_osd_is_restarted(cloud):
    cloud.states["host1", "ceph-osd@1.service"] = FROZEN
    assert cloud.site.run(repair_services()).ok
    assert cloud.site.changes[-1] == "host1: systemctl restart -- ceph-osd@1.service"


@pytest.mark.parametrize("machines", [3])
def test_the_daemons_of_ceph_replace_each_other(cloud):
    cloud.states["host2", "ceph-osd@2.service"] = STOPPED
    assert cloud.ask()[0].startswith("Cloud degraded: it works, but")


@pytest.mark.parametrize("fault", ["part", "program", "report", "copies", "crash"])
def test_a_repair_succeeds_only_when_the_cloud_answers(cloud, monkeypatch, fault):
    cloud.states["host1", "ceph-osd@1.service"] = STOPPED
    match fault:
        case "part":
            cloud.parts = ALL_PARTS[1:]
        case "program":
            cloud.own = {"silent": ("keystone.service",)}
        case "report":
            cloud.silent = {"ceph"}
        case "crash":
            stand_in(monkeypatch, service, lambda task, **_: Node(task).result())
        case _:
            stand_in(monkeypatch, ceph_state, lambda task: Node(task).result(CephState(health="HEALTH_WARN", total=1)))
    assert cloud.site.run(repair_services()).exit_code == 1


@pytest.mark.parametrize(
    ("unit", "state"),
    [("rabbitmq-server", STOPPED), ("ovn-ovsdb-server-nb", STOPPED), ("nova-api", "ActiveState=inactive\nLoadState=not-found")],
)
def test_what_was_never_deployed_is_not_started(cloud, unit, state):
    """A member without data would form another cluster."""
    cloud.states["control1", f"{unit}.service"], cloud.has_data = state, False
    assert cloud.ask()[2] == "site.deploy_cloud"
    assert (f"{unit}.service is not set up" in cloud.site.refusal(repair_services()), cloud.steps) == (True, [])


@pytest.mark.parametrize(
    ("path", "text", "chain"),
    [
        (NOTE_FILE, '{"machine": "host1", "hosts": ["control1"]}', "maintenance.resume"),
        (STATE_FILE, '{"services": ["nova-api.service"]}', "maintenance.startup"),
        (RESTORE_MARKER, "label begun", "site.restore"),
    ],
)
def test_what_was_stopped_on_purpose_is_not_started(cloud, path, text, chain):
    cloud.states["control1", "nova-api.service"] = STOPPED
    cloud.site["control1"].files[path] = text
    cloud.site["control1"].answer("is-active", "inactive")
    assert cloud.ask()[2] == chain
    assert (chain in cloud.site.refusal(repair_services()), cloud.steps) == (True, [])


def test_instances_that_a_shutdown_left_off_are_reported(cloud):
    """The boot has started the services. One that is down comes first, since the instances need it."""
    cloud.site["host1"].files[INSTANCES_FILE] = '{"instances": {"1": "web"}}'
    cloud.states["control1", "nova-api.service"] = STOPPED
    assert cloud.ask()[2] == REPAIR
    assert cloud.site.run(repair_services()).ok
    _, problems, remedy = cloud.ask()
    assert ("host1: A shutdown has stopped instances" in problems, remedy) == (True, "maintenance.startup")


def test_nothing_is_started_unless_each_host_tells_whether_it_rests(cloud, monkeypatch):
    cloud.states["control1", "nova-api.service"] = STOPPED
    assert (lose_answer(monkeypatch, "maintenance", "host1") in cloud.site.refusal(repair_services()), cloud.steps) == (
        True,
        [],
    )


def test_a_database_that_runs_but_does_not_serve_comes_first(cloud):
    cloud.states["control1", "nova-conductor.service"] = "ActiveState=failed"
    cloud.parts = tuple(part for part in ALL_PARTS if part != DATABASE)
    assert cloud.ask()[2] == "galera.recover"


def test_a_database_that_never_started_is_stopped(cloud):
    """It stays inactive if its disk was not mounted at the boot."""
    cloud.states["control1", "mariadb.service"] = NEVER_STARTED
    assert "mariadb.service is stopped" in cloud.ask()[1]


def test_a_repair_without_a_fault_says_so(cloud):
    assert "No service of the cloud is stopped" in cloud.site.run(repair_services()).to_json()


def test_a_host_that_boots_needs_no_repair(cloud):
    cloud.states["control1", "nova-api.service"], cloud.systems["control1"] = NEVER_STARTED, BOOTING
    first_line, problems, remedy = cloud.ask()
    assert (first_line, "is stopped" in problems, remedy) == (
        "Cloud down: it is without APIs. control1 is still booting.",
        False,
        "",
    )
    assert (cloud.site.run(repair_services()).exit_code, cloud.steps) == (3, [])


@pytest.mark.parametrize(
    ("state", "system"), [(FROZEN, BOOTING), (STOPPED, f"SystemState=starting\nUserspaceTimestamp=@{NOW - 3600}")]
)
def test_a_boot_does_not_hide_a_fault(cloud, state, system):
    cloud.states["control1", "nova-api.service"], cloud.systems["control1"] = state, system
    assert cloud.ask()[2] == REPAIR


@pytest.mark.parametrize("machines", [1, 3])
@pytest.mark.parametrize(
    ("silent", "host", "unit"),
    [
        ({"ceph"}, "control1", "cinder-volume"),
        ({("control1", "cinder-backup")}, "control1", "cinder-backup"),
        ({("host1", "neutron-ovn-metadata-agent")}, "host1", "neutron-ovn-metadata-agent"),
        ({("host1", "nova-compute"), ("control1", "nova-conductor")}, "control1", "nova-conductor"),
    ],
)
def test_a_program_that_does_not_report_is_restarted(cloud, silent, host, unit):
    cloud.silent = silent
    _, problems, remedy = cloud.ask()
    assert f"{host}: {unit} no longer reports" in problems
    assert remedy == f"system.restart_service unit={unit}.service --limit {host}"


def test_a_program_that_has_just_started_gets_time(cloud):
    cloud.silent, cloud.states["control1", "cinder-volume.service"] = {"ceph"}, YOUNG
    _, problems, remedy = cloud.ask()
    assert ("control1 has just started cinder-volume.service" in problems, remedy) == (True, "")


@pytest.mark.parametrize(
    ("down", "ceph", "remedy"),
    [
        ("", (), "system.restart_service unit=glance-api.service"),
        (DATABASE, (), "galera.recover"),
        (MESSAGES, (), "site.deploy_cloud"),
        ("", ("Ceph is full. Run ceph.unfreeze.",), "ceph.unfreeze"),
    ],
)
def test_an_api_that_hangs_is_restarted_unless_it_waits_for_a_cluster(cloud, down, ceph, remedy):
    cloud.parts = tuple(part for part in ALL_PARTS if part != down)
    cloud.own = {"silent": ("glance-api.service",), "ceph_problems": ceph}
    assert cloud.ask()[2].startswith(remedy)


def test_tenants_need_one_enabled_service(cloud):
    cloud.disabled = {("host1", "nova-compute")}
    assert cloud.ask()[1] == ""
    cloud.disabled = {("ceph@ceph", "cinder-volume"), *((host, "nova-compute") for host in cloud.site.nr.inventory.hosts)}
    answer, problems, remedy = cloud.ask()
    assert (answer.startswith("Cloud degraded"), remedy) == (True, "")
    assert "no new instances" in problems
    assert "openstack volume service set --enable" in problems


@pytest.mark.parametrize("remedy", ["", "neutron.deploy_networks"])
def test_a_deployment_is_no_advice_for_a_broken_nic(cloud, remedy):
    cloud.own = {"faults": (EquipmentFault("nic", "ex1 is broken.", remedy),)}
    _, problems, advice = cloud.ask()
    assert ("ex1 is broken." in problems, advice) == (True, remedy)


@pytest.mark.parametrize(("addresses", "exit_code"), [(["10.0.0.9", "10.0.0.10"], 0), (["10.0.0.10", "10.0.0.11"], 3)])
def test_a_provider_network_without_a_free_address_is_a_warning(cloud, addresses, exit_code):
    cloud.api.network.networks.return_value = [SimpleNamespace(id="1", name="public")]
    cloud.api.network.subnets.return_value = [SimpleNamespace(allocation_pools=[{"start": "10.0.0.10", "end": "10.0.0.11"}])]
    cloud.api.network.ports.return_value = [SimpleNamespace(fixed_ips=[{"ip_address": address}]) for address in addresses]
    assert cloud.site.run(status()).exit_code == exit_code


@pytest.mark.parametrize(("roles", "rows"), [("[compute, network]", 8), ("[storage]", 5)])
def test_a_cloud_without_ceph_has_a_status(tmp_path, scripted, monkeypatch, roles, rows):
    changes = {"[compute, ceph, network], data: {ceph: {file_size: 20G}}": roles}
    cloud = Cloud(scripted(open_cloud(tmp_path, 1, changes)), monkeypatch)
    report = cloud.site.run(status())
    assert (report.exit_code, len(report.answer.splitlines()[2:]), "disks" in report.answer) == (0, rows, False)


@pytest.mark.parametrize(
    ("unit", "terminal", "is_main", "is_frozen"),
    [("shop", 0, False, True), ("shop", 34816, False, False), ("ssh", 0, False, False), ("ssh", 0, True, True)],
)
def test_a_held_worker_freezes_a_service_but_a_job_of_a_shell_does_not(tmp_path, unit, terminal, is_main, is_frozen):
    with subprocess.Popen(["sleep", "60"]) as process:
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)
        shell = Shell(tmp_path)
        shell.replace("sed", f"echo {unit}.service")
        shell.replace("awk", f'case "$2" in */stat) echo {terminal} ;; esac')
        shell.replace("systemctl", f"echo {process.pid if is_main else 1}")
        shown = shell.run(f"{FROZEN_UNITS}\nfrozen_units").stdout
        process.kill()
    assert shown == (f"{unit}.service\n" if is_frozen else "")
