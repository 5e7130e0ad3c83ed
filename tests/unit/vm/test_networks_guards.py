"""When `vm.networks` restarts a network, and how its VMs get their connection back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack import bind
from nornir_stack.tasks.vm.networks import networks
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import HV1, declare

if TYPE_CHECKING:
    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor

_RESTART = ["destroy control", "create control"]
_TAP = "testnet0"  # the test driver's name for the first NIC of a running VM


def set_ports(hypervisor: Hypervisor, *lines: str) -> None:
    hypervisor.shell.answer("read the ports of the bridges", "\n".join(lines))


def attached_ports(hypervisor: Hypervisor) -> list[tuple[str, ...]]:
    """Return the bridge and the devices of each command that attached ports."""
    return [command.argv[4:] for command in hypervisor.shell.commands("to network control")]


@pytest.fixture
def _new_bridge(site: Site) -> None:
    """Declare a change that needs a restart."""
    declare(site, "hv1", networks={"control": {"bridge": "virbr9"}})


def test_network_as_declared_stays(site: Site, hv1: Hypervisor) -> None:
    """The permission to restart is not an order."""
    hv1.add_vm()
    set_ports(hv1, f"port {_TAP} virbr1")
    assert reasons(site.run(bind(networks, restart=["control"]), on=HV1)) == ""
    assert site.changes == []


@pytest.mark.usefixtures("_new_bridge")
def test_unused_network_restarts_without_a_question(site: Site, hv1: Hypervisor) -> None:
    """The new definition is there before the network stops."""
    assert reasons(site.run(networks, on=HV1)) == ""
    assert site.changes == ["hv1: define network control", "hv1: restart network control"]
    assert hv1.calls == _RESTART


@pytest.mark.usefixtures("_new_bridge")
def test_network_in_use_restarts_only_if_it_is_named(site: Site, hv1: Hypervisor) -> None:
    """Afterwards its VMs and other devices are on the new bridge."""
    set_ports(hv1, "port eth1 virbr1", "port eth2 br0")
    assert "is in use (the device eth1)" in site.refusal(networks, on=HV1)
    hv1.add_vm()
    assert "is in use (vm1, the device eth1)" in site.refusal(bind(networks, restart=["other"]), on=HV1)
    assert reasons(site.run(bind(networks, restart=["control"]), on=HV1)) == ""
    assert hv1.calls == _RESTART
    assert attached_ports(hv1) == [("virbr9", _TAP, "eth1")]


@pytest.mark.usefixtures("_new_bridge")
def test_network_with_the_ssh_connection_never_restarts(site: Site, hv1: Hypervisor) -> None:
    """The run could not attach the ports again."""
    set_ports(hv1, "management virbr1")
    assert "virbr1 carries your SSH connection" in site.refusal(bind(networks, restart=["control"]), on=HV1)


@pytest.mark.usefixtures("_new_bridge")
def test_failed_restart_brings_back_the_old_network_and_its_ports(site: Site, hv1: Hypervisor) -> None:
    """The task still fails."""
    hv1.add_vm()
    hv1.fail("create control")
    assert site.run(bind(networks, restart=["control"]), on=HV1).exit_code == 1
    assert hv1.calls == _RESTART
    assert attached_ports(hv1) == [("virbr1", _TAP)]


@pytest.mark.parametrize(("stopped", "calls"), [(False, []), (True, ["create control"])])
def test_vm_that_lost_its_bridge_is_attached_again(site: Site, hv1: Hypervisor, stopped: bool, calls: list[str]) -> None:
    """A run that was killed during a restart leaves this state."""
    hv1.add_vm()
    if stopped:
        hv1.link.networkLookupByName("control").destroy()
    assert reasons(site.run(networks, on=HV1)) == ""
    assert hv1.calls == calls
    assert attached_ports(hv1) == [("virbr1", _TAP)]


def test_nic_without_a_device_is_not_attached(site: Site, hv1: Hypervisor, monkeypatch: pytest.MonkeyPatch) -> None:
    """A virtual function of a network card (SR-IOV) has none on the hypervisor."""
    hv1.add_vm()
    real_xml = libvirt.virDomain.XMLDesc
    monkeypatch.setattr(libvirt.virDomain, "XMLDesc", lambda vm: real_xml(vm).replace(f"<target dev='{_TAP}'/>", ""))
    assert reasons(site.run(networks, on=HV1)) == ""
    assert site.changes == []


def test_dry_run_shows_the_ports_of_a_network_that_does_not_run_yet(site: Site, hv1: Hypervisor) -> None:
    """It cannot ask for the name of the bridge."""
    hv1.add_vm()
    hv1.link.networkLookupByName("control").destroy()
    report = site.run(networks, on=HV1, dry_run=True)
    assert f"attach {_TAP} to network control" in str(report.changed)


def test_new_reservation_needs_no_restart(site: Site, hv1: Hypervisor) -> None:
    """The definition and the running network are updated."""
    declare(site, "hv1", networks={"control": {"bridge": "virbr1", "address": "10.0.0.1", "dhcp": True}})
    site.run(networks, on=HV1)
    hv1.calls.clear()
    declare(site, "vm1", networks={"control": "10.0.0.12"})
    assert reasons(site.run(networks, on=HV1)) == ""
    assert set(hv1.calls) == {"update control"}


@pytest.mark.parametrize(
    ("network", "reason"),
    [
        ({"network": "other", "address": "10.0.0.1"}, "needs the 'cidr' of 'other'"),
        ({"address": "10.9.9.1"}, "the address 10.9.9.1 is not in 10.0.0.0/24"),
    ],
)
def test_network_does_not_restart_with_a_wrong_address(site: Site, network: dict[str, str], reason: str) -> None:
    """VMs would lose their gateway."""
    declare(site, "hv1", networks={"control": network})
    assert reason in site.refusal(networks, on=HV1)
