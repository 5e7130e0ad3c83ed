"""`neutron.network_node` and OVN's databases keep the driver, and the connections of others."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from nornir_stack import Node, bind, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.door import LAN_WATCH_HOOK
from nornir_stack.tasks.openstack.existing.network_driver import require_server_driver
from nornir_stack.tasks.openstack.neutron import ovn
from nornir_stack.tasks.openstack.neutron.agents import network_node
from nornir_stack.tasks.openstack.neutron.bridge_mappings import AGENT_INI, bridge_mappings
from nornir_stack.tasks.openstack.neutron.ovn_cluster import open_ovn_databases
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF, OVS_AGENT
from tests.unit.openstack.cloud_hosts import Units, cloud_fleet, unit_changes
from tests.unit.script_shell import Shell
from tests.unit.scripted import Reply, reasons
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Command, Result
    from tests.unit.scripted import Script, ScriptedHost, Site

N1, C1 = hosts("n1"), hosts("c1")
OWN_REMOTE, OWN_CERTIFICATE = "ssl:192.0.2.10:6642", "/etc/nornir-stack/ovn/host.pem"


class Database:
    """The database of Open vSwitch or of OVN, behind one program."""

    def __init__(self, host: ScriptedHost, program: str) -> None:
        self.options: dict[str, str] = {}
        self.certificate = ""
        self.targets = ["ptcp:1"]
        self.for_chassis: list[str] = []
        host.answer(f"{program} --timeout=60", self._run)

    def query(self, _: Command) -> str:
        """Answer as `ovsdb-tool query` does."""
        certificates = [{"certificate": self.certificate}] if self.certificate else []
        return json.dumps([{"rows": [{"external_ids": ["map", list(self.options.items())]}]}, {"rows": certificates}])

    def _run(self, command: Command) -> str:
        match command.argv[2:]:
            case ["get-ssl"]:
                return f"Certificate: {self.certificate}\n" if self.certificate else ""
            case ["get-manager" | "get-connection"]:
                roles = dict.fromkeys(self.for_chassis, "ovn-controller")
                return "\n".join(f'read-write role="{roles.get(target, "")}" {target}' for target in self.targets)
            case ["set", "connection", target, "role=ovn-controller"]:
                self.for_chassis.append(target)
            case [*_, "list", "Open_vSwitch"]:
                return json.dumps({"data": [[["map", list(self.options.items())]]]})
            case ["set-ssl", _, certificate, _]:
                self.certificate = certificate
            case ["set", "Open_vSwitch", ".", *words]:
                pairs = [word.removeprefix("external_ids:").split("=", 1) for word in words]
                self.options |= {key: json.loads(value) for key, value in pairs}
            case ["--", "--id=@new", "create", _, target, _, *more]:
                self.targets.append(json.loads(target.removeprefix("target=")))
                if "role=ovn-controller" in more:
                    self.for_chassis.append(self.targets[-1])
            case _:
                raise LookupError(command.line)
        return ""


def build(scripted: Script, driver: str, *units: str, mappings: dict[str, str] | None = None) -> tuple[Site, Database]:
    roles = {"controller": ["c1"], "network": ["n1"], "compute": ["n1"]}
    site = scripted(cloud_fleet(roles, network_driver=driver, bridge_mappings=mappings or {}))
    Units(site["n1"], "openvswitch-switch", *units)
    switch = Database(site["n1"], "ovs-vsctl")
    site["n1"].answer("kernel module")
    site["n1"].answer("read the database of Open vSwitch", switch.query)
    return site, switch


def test_a_chassis_keeps_the_options_and_listeners_of_others(scripted: Script) -> None:
    """Only different options are set, and a second run does not change the database."""
    site, switch = build(scripted, "ovn", mappings={"physnet1": "br-ex"})
    switch.options = {"hostname": "n1", "ovn-cms-options": "availability-zones=a", "ovn-bridge-mappings": "old:br-old"}
    assert site.run(network_node, on=N1).ok
    assert switch.options["ovn-remote"] == OWN_REMOTE
    assert switch.options["ovn-cms-options"] == "availability-zones=a,enable-chassis-as-gw"
    assert switch.options["ovn-bridge-mappings"] == "old:br-old,physnet1:br-ex"
    assert switch.targets == ["ptcp:1", "ptcp:6640:127.0.0.1"]
    assert site["n1"].commands("external_ids:hostname") == []
    site["n1"].sent.clear()
    assert site.run(network_node, on=N1).ok
    assert site["n1"].commands("ovs-vsctl --timeout=60 set") == []
    assert site["n1"].commands("create manager") == []


@pytest.mark.parametrize(
    ("remote", "certificate", "reason"),
    [
        ("ssl:198.51.100.1:6642", OWN_CERTIFICATE, "belongs to the OVN installation at 'ssl:198.51.100.1:6642'"),
        (OWN_REMOTE, "", f"belongs to the OVN installation at '{OWN_REMOTE}'"),
        ("", "/etc/other.pem", "shows the certificate '/etc/other.pem'"),
    ],
)
def test_a_switch_of_others_is_not_taken_over(scripted: Script, remote: str, certificate: str, reason: str) -> None:
    """The refusal comes before the packages, whose installation starts ovn-controller."""
    site, switch = build(scripted, "ovn")
    switch.options["ovn-remote"], switch.certificate = remote, certificate
    assert reason in site.refusal(network_node, on=N1)
    assert site["n1"].commands("read the state of packages") == []


@pytest.mark.parametrize(("driver", "unit"), [("ovn", OVS_AGENT), ("openvswitch", "ovn-host")])
def test_a_node_keeps_its_driver(scripted: Script, driver: str, unit: str) -> None:
    """Its instances would lose their networks."""
    site, _ = build(scripted, driver, unit)
    assert "A change would disconnect all instances" in site.refusal(network_node, on=N1)


def test_a_stopped_controller_of_ovn_is_started(scripted: Script) -> None:
    site, _ = build(scripted, "ovn", "ovn-host")
    assert site.run(network_node, on=N1).ok
    assert "n1: start ovn-controller" in unit_changes(site)


def test_a_node_without_ovn_gets_no_mappings_of_ovn(scripted: Script) -> None:
    """Its agent would ignore them."""
    site, _ = build(scripted, "ovn", OVS_AGENT)
    assert "uses the network driver 'openvswitch'" in site.refusal(bind(bridge_mappings, mappings={"p": "br-p"}), on=N1)


def test_ovn_is_not_installed_on_an_older_debian(scripted: Script) -> None:
    """The packages of Debian 12 do not work with this configuration."""
    site, _ = build(scripted, "ovn")
    site["n1"].files["/etc/os-release"] = 'ID=debian\nVERSION_ID="12"\n'
    assert "Debian 13" in site.refusal(network_node, on=N1)


@pytest.mark.parametrize(("present", "declared"), [("ovn", "openvswitch"), ("openvswitch", "ovn")])
def test_a_controller_keeps_its_driver(scripted: Script, present: str, declared: str) -> None:
    """A controller that does not have a database yet can get any driver."""

    def check(task: Task) -> Result[None]:
        require_server_driver(Node(task), declared)
        return Node(task).result()

    site, _ = build(scripted, declared)
    site["c1"].files[ML2_CONF] = f"[ml2]\nmechanism_drivers = {present}\n"
    assert site.run(check, on=C1).ok
    site["c1"].files[NEUTRON_CONF] = "[database]\nconnection = mysql+pymysql://c1/neutron\n"
    assert f"uses the network driver '{present}'" in site.refusal(check, on=C1)


@pytest.mark.parametrize(
    ("mapping", "exit_code", "stays"), [("external:br-ex", 2, False), ("external:br-ex", 0, True), ("old:br-old", 2, True)]
)
def test_only_the_packaged_mapping_without_a_bridge_is_removed(
    scripted: Script, *, mapping: str, exit_code: int, stays: bool
) -> None:
    """Networks may use any other mapping. A second run restarts no agent."""
    site, _ = build(scripted, "openvswitch", OVS_AGENT)
    site["n1"].files[AGENT_INI] = f"[ovs]\nbridge_mappings = {mapping}\n"
    site["n1"].answer("br-exists", Reply(exit_code=exit_code))
    for _ in range(2):
        assert site.run(network_node, on=N1).ok
    assert (mapping in site["n1"].files[AGENT_INI]) == stays
    assert [change for change in unit_changes(site) if "restart" in change] == [f"n1: restart {OVS_AGENT}"]


@pytest.mark.parametrize("earlier", [[], ["pssl:16642", "pssl:6642"]])
def test_the_databases_keep_their_other_listeners(scripted: Script, earlier: list[str]) -> None:
    """The port for chassis gets their role, also if it exists."""
    site, _ = build(scripted, "ovn")
    northbound, southbound = Database(site["c1"], "ovn-nbctl"), Database(site["c1"], "ovn-sbctl")
    southbound.targets += earlier
    for _ in range(2):
        assert site.run(open_ovn_databases, on=C1).ok
        assert northbound.targets == ["ptcp:1", "pssl:6641"]
        assert southbound.targets == ["ptcp:1", "pssl:16642", "pssl:6642"]
        assert southbound.for_chassis == ["pssl:6642"]


def test_the_metadata_agent_starts_only_with_its_configuration(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    install = Mock()
    monkeypatch.setattr(system, "packages", install)
    site, _ = build(scripted, "ovn")
    site.run(ovn.metadata_agent, on=hosts("n1"))
    assert install.call_args.kwargs["no_start"]


@pytest.mark.parametrize(("present", "changes"), [("5000", 0), ("60000", 1)])
def test_the_probe_of_controllers_is_set_only_if_it_differs(scripted: Script, present: str, changes: int) -> None:
    """A change of a listener ends its connections."""

    def probe(task: Task) -> None:
        ovn.probe_controllers(Node(task), "pssl:16642")

    site, _ = build(scripted, "ovn")
    site["c1"].answer("get connection", present)
    assert site.run(probe, on=C1).ok
    assert len(site.changes) == changes


@pytest.mark.parametrize(
    ("event", "present", "wanted"),
    [
        ("lost", "enable-chassis-as-gw", '""'),
        ("lost", '"availability-zones=a:b,enable-chassis-as-gw"', '"availability-zones=a:b"'),
        ("lost", '""', None),
        ("back", '""', '"enable-chassis-as-gw"'),
        ("back", '"availability-zones=a:b"', '"availability-zones=a:b,enable-chassis-as-gw"'),
        ("back", "enable-chassis-as-gw", None),
    ],
)
def test_a_host_without_the_lan_is_no_gateway(tmp_path: Path, event: str, present: str, wanted: str | None) -> None:
    """Neutron 26 schedules its routers again when this option changes (ChassisEvent in ovsdb_monitor.py). Other options stay."""
    shell = Shell(tmp_path)
    shell.replace("ovs-vsctl", f"echo '{present}'")
    assert shell.run(ovn._GATEWAY_HOOK, event).returncode == 0
    assert [call.partition("ovn-cms-options=")[2] for call in shell.calls(" set ")] == ([wanted] if wanted else [])
    shell.replace("ovs-vsctl", "exit 1")
    assert shell.run(ovn._GATEWAY_HOOK, event).returncode == 1


@pytest.mark.parametrize(("machines", "gateways", "has_hook"), [(3, 3, True), (3, 1, False), (1, 1, False)])
def test_a_gateway_steps_back_only_for_another(
    scripted: Script, tmp_path: Path, machines: int, gateways: int, has_hook: bool
) -> None:
    nr = open_cloud(tmp_path, machines)
    for number in range(1, gateways + 1):
        nr.inventory.hosts[f"control{number}"].groups.append(nr.inventory.groups["network"])
    site = scripted(nr)
    Units(site["control1"])
    Database(site["control1"], "ovs-vsctl")
    site["control1"].files[LAN_WATCH_HOOK] = "#!/bin/sh\n# Written by nornir_stack.\n"  # for an earlier inventory
    assert reasons(site.run(bind(ovn.join_chassis, kernel=True), on=hosts("control1"))) == ""
    assert ("enable-chassis-as-gw" in site["control1"].files.get(LAN_WATCH_HOOK, "")) == has_hook
    assert (LAN_WATCH_HOOK in site["control1"].files) == has_hook
