"""`nornir-stack init --cloud` with three machines."""

from __future__ import annotations

import io
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import ConnectError, settings_of
from nornir_stack.cli.main import main
from nornir_stack.inventory import host_rows, load, networks_of
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.tasks.openstack.installation.machine_requirements import virtual_ip_blockers
from nornir_stack.tasks.openstack.installation.preflight import growth_blockers
from nornir_stack.tasks.openstack.security.install_certificates import permitted_names
from nornir_stack.tasks.openstack.swift.rings import get_layout, handoff_warnings
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.vm.deploy_uplinks import plan_isolation
from nornir_stack.tasks.vm.hypervisor.network_check import MachineNetwork, network_blockers
from nornir_stack.tasks.vm.settings import VmSettings
from nornir_stack.tasks.vm.uplinks.common_networks import expected_neighbours
from tests.unit.cli.test_init_cloud import on_network

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.inventory import Inventory

    from nornir_stack.importers.machine import Machine

THREE = "--address 192.168.1.21,192.168.1.22,192.168.1.23 --public-addresses 192.168.1.64/28"


@pytest.fixture(autouse=True)
def machines(monkeypatch: pytest.MonkeyPatch) -> dict[str, Machine]:
    """Three machines in a LAN, by their address. Each has a second NIC."""
    found = {}
    for number in (1, 2, 3):
        machine = on_network(f"192.168.1.2{number}/24", "192.168.1.1")
        found[f"192.168.1.2{number}"] = replace(machine, name=f"host{number}", wired_links=("eno1", "eno2"))

    def read(address: str, _user: str) -> Machine:
        if address not in found:
            raise ConnectError("No route to host")
        return found[address]

    monkeypatch.setattr("nornir_stack.cli.init.questions.read_machine", read)
    monkeypatch.setattr("nornir_stack.connections.jump_hosts._own_address", lambda _: None)
    monkeypatch.setattr("sys.stdin", io.StringIO())
    return found


def init(parent: Path, options: str) -> Inventory:
    folder = parent / "shop"
    assert main(["init", str(folder), "--cloud", "--name", "shop", *options.split()]) == 0
    loaded = load(folder / "inventory")
    assert (loaded.problems, loaded.warnings) == ((), ())
    return loaded.inventory


@pytest.mark.parametrize(("option", "port"), [("eno2", "eno2"), ("eno1.99", "vlan99")])
def test_the_cloud_is_redundant(tmp_path: Path, option: str, port: str) -> None:
    """Each control VM is reached through its own machine, and the uplink does not reach the shared network."""
    inventory = init(tmp_path, f"{THREE} --data-interface {option}")
    topology, host = get_topology(inventory), inventory.hosts["host2"]
    assert (topology.is_redundant, growth_blockers(inventory, topology)) == (True, [])
    assert handoff_warnings(get_layout(inventory)) == []
    assert settings_of(host, NetworkSettings).links["br-data"].ports == (port,)
    rows = {row.host: row.connection for row in host_rows(load(tmp_path / "shop/inventory"))}
    assert all(f"through host{number}" in rows[f"control{number}"] for number in (1, 2, 3))
    assert "172.16.99.0/24" in plan_isolation(host, networks_of(host.defaults), NetworkState()).private_networks
    assert expected_neighbours(inventory, host) == {
        "br-data": {"172.16.99.1": "host1", "172.16.99.3": "host3"},
        "br-public": {"192.168.1.21": "host1", "192.168.1.23": "host3"},
    }


def test_the_first_machine_is_that_of_a_small_cloud(tmp_path: Path) -> None:
    """So a cloud can grow into this inventory: no URL, no certificate and no VM changes."""
    one = init(tmp_path / "one", "--address 192.168.1.21 --public-addresses 192.168.1.64/28")
    three = init(tmp_path / "three", f"{THREE} --data-interface eno2")
    assert get_topology(one).virtual_ips == get_topology(three).virtual_ips
    assert permitted_names(one) == permitted_names(three)
    first, second = (settings_of(inventory.hosts["control1"], VmSettings) for inventory in (one, three))
    assert first == replace(second, authorized_keys=first.authorized_keys)


def test_machines_that_differ(tmp_path: Path, machines: dict[str, Machine], capsys: pytest.CaptureFixture[str]) -> None:
    """The smallest one decides the sizes, and each keeps its own kind of address."""
    machines["192.168.1.23"] = replace(machines["192.168.1.23"], memory=16, dhcp_links=("eno1",), free_space=40)
    inventory = init(tmp_path, f"{THREE} --data-interface eno2")
    assert inventory.hosts["control1"].data["vm"]["memory"] == "6G"
    assert ["br-public" in settings_of(inventory.hosts[f"host{n}"], NetworkSettings).links for n in (2, 3)] == [False, True]
    assert "Warning about host3: Ceph's file" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("options", "changes", "reason"),
    [
        ("--address 192.168.1.21,192.168.1.22", {}, "one machine, or three different ones"),
        ("--address 192.168.1.21,192.168.1.22,192.168.1.22", {}, "one machine, or three different ones"),
        ("--address 192.168.1.21,192.168.1.22,192.168.1.9", {}, "cannot read 192.168.1.9"),
        ("--address ops@192.168.1.21,root@192.168.1.22,192.168.1.23", {}, "the same user"),
        ("--address @192.168.1.21", {}, "or USER@ADDRESS"),
        ("--address 192.168.1.21 --data-interface eno2", {}, "only valid with three machines"),
        (THREE, {}, "name the NIC that connects the machines"),
        (f"{THREE} --data-interface eno1.4095", {}, "name the NIC that connects the machines"),
        (f"{THREE} --data-interface eno1", {}, "host1 already uses eno1"),
        (f"{THREE} --data-interface eno2", {"wired_links": ("eno1",)}, "host2 has no wired eno2"),
        (f"{THREE} --data-interface eno2", {"name": "host1"}, "several machines are called host1"),
        (f"{THREE} --data-interface eno2", {"links": ("eno1", "br-control", "br-public")}, "host2 already has a cloud"),
        (f"{THREE} --data-interface eno2", {"name": "control2"}, "is the name of a part of the cloud"),
        (f"{THREE} --data-interface eno2", {"addresses": {}}, "eno1 of host2 is in no network"),
        (f"{THREE} --data-interface eno2 --uplink routed", {}, "would depend on one machine"),
        (f"{THREE} --data-interface eno2 --host-name a", {}, "keeps its own name"),
        (f"{THREE} --data-interface eno2 --public-addresses 192.168.1.16/28", {}, "one free block"),
        (f"{THREE} --data-interface eno2 --public-addresses=", {}, "one free block"),
    ],
)
def test_what_cannot_work_is_refused(
    tmp_path: Path,
    machines: dict[str, Machine],
    capsys: pytest.CaptureFixture[str],
    *,
    options: str,
    changes: dict[str, object],
    reason: str,
) -> None:
    machines["192.168.1.22"] = replace(machines["192.168.1.22"], **changes)  # type: ignore[arg-type]
    assert main(["init", str(tmp_path / "shop"), "--cloud", *options.split()]) == 2
    assert reason in capsys.readouterr().err
    assert not (tmp_path / "shop").exists()


def test_the_first_machine_needs_an_address_that_the_others_reach(tmp_path: Path) -> None:
    """A cloud that began on the operator's own machine has the address that each machine has for its control VM."""
    inventory = init(tmp_path, f"{THREE} --data-interface eno2")
    inventory.hosts["host1"].hostname = "192.168.10.1"
    (blocker,) = growth_blockers(inventory, get_topology(inventory))
    assert blocker.startswith("host1: the other machines do not reach its hostname")


@pytest.mark.parametrize("numbers", [(3,), (2, 3)])
def test_a_copied_control_vm_needs_its_own_machine(tmp_path: Path, numbers: tuple[int, ...]) -> None:
    init(tmp_path, f"{THREE} --data-interface eno2")
    file = tmp_path / "shop/inventory/hosts.yaml"
    for number in numbers:
        file.write_text(file.read_text().replace(f"      hypervisor: host{number}\n", ""))
    inventory = load(file.parent).inventory
    for number, blocker in zip(numbers, growth_blockers(inventory, get_topology(inventory)), strict=True):
        assert blocker.startswith(f"control{number} would stop together with control1")
        assert f"'hypervisor: host{number}'" in blocker


def test_a_bridged_uplink_must_know_the_virtual_ip(tmp_path: Path) -> None:
    assert virtual_ip_blockers(init(tmp_path, f"{THREE} --data-interface eno2")) == []
    file = tmp_path / "shop/inventory/defaults.yaml"
    file.write_text(file.read_text().replace("static:", "#static:"))
    (blocker,) = virtual_ip_blockers(load(file.parent).inventory)
    assert "Add 'static: {control1: 192.168.1.65}'" in blocker


def test_a_missing_nic_is_found_before_any_change(tmp_path: Path) -> None:
    host = init(tmp_path, f"{THREE} --data-interface eno2").hosts["host3"]
    state = NetworkState(links={"eno1": LinkState("eno1", up=True)})
    assert network_blockers(host, MachineNetwork(state)) == [
        "host3: eno2, a port of br-data, does not exist. Check its name: ip link"
    ]
