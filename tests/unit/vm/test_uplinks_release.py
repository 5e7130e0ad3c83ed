"""When libvirt gives up the bridge of an uplink. The proof `cloud-notebook` changes a real one."""

from __future__ import annotations

from importlib import import_module
from ipaddress import ip_interface
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.tasks.vm.deploy_uplinks import release_bridges
from tests.unit.maintenance.models import note_task
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import HV1, declare

if TYPE_CHECKING:
    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor

_ROUTED = "<network><forward mode='route'/><bridge name='br0'/></network>"


@pytest.fixture(autouse=True)
def links(monkeypatch: pytest.MonkeyPatch) -> dict[str, LinkState]:
    """The links of the hypervisor."""
    found = {"eth0": LinkState("eth0"), "br0": LinkState("br0", addresses=(ip_interface("203.0.113.9/29"),))}
    module = import_module("nornir_stack.tasks.vm.deploy_uplinks")
    monkeypatch.setattr(module, "uplink_rules", note_task("rules"))
    monkeypatch.setattr(module, "read_network", lambda _: NetworkState(links=found))
    return found


def declare_uplink(site: Site, hypervisor: Hypervisor, *, uplink: str = "bridged", live: str = _ROUTED) -> None:
    declare(site, "hv1", networks={"public": {"mode": "bridge", "bridge": "br0"}})
    site.nr.inventory.hosts["hv1"].data["uplinks"] = {
        "networks": {"public": {"mode": uplink, "interface": "eth0", "bridge": "br0"}}
    }
    hypervisor.shell.answer("read the network public", live)


@pytest.mark.parametrize(
    ("uplink", "live", "changes"),
    [
        ("bridged", _ROUTED, 2),
        ("routed", _ROUTED, 0),
        ("bridged", "", 0),
        ("bridged", _ROUTED.replace("route", "bridge"), 0),
        ("bridged", _ROUTED.replace("br0", "br1"), 0),
    ],
)
def test_libvirt_releases_only_the_bridge_of_a_bridged_uplink(
    site: Site, hv1: Hypervisor, uplink: str, live: str, changes: int
) -> None:
    declare_uplink(site, hv1, uplink=uplink, live=live)
    assert reasons(site.run(release_bridges, on=HV1)) == ""
    assert len(site.changes) == changes


@pytest.mark.parametrize(("line", "reason"), [("port eth0 br0", "already a port"), ("management br0", "your SSH connection")])
def test_a_bridge_that_the_hypervisor_needs_is_not_released(site: Site, hv1: Hypervisor, line: str, reason: str) -> None:
    declare_uplink(site, hv1)
    hv1.shell.answer("read the ports of the bridges", line)
    assert reason in site.refusal(release_bridges, on=HV1)


def test_a_bridged_uplink_does_not_join_a_bridge_of_libvirt(site: Site, hv1: Hypervisor) -> None:
    declare_uplink(site, hv1)
    declare(site, "hv1", networks={"public": {"bridge": "br0"}})
    assert "'mode: bridge' and no address" in site.refusal(release_bridges, on=HV1)


@pytest.mark.parametrize(("cidr", "reason"), [("198.51.100.0/28", "wrong netmask"), ("198.51.100.7/32", "")])
def test_the_links_are_checked_while_the_network_runs(
    site: Site, hv1: Hypervisor, links: dict[str, LinkState], cidr: str, reason: str
) -> None:
    declare_uplink(site, hv1)
    links["eth0"] = LinkState("eth0", addresses=(ip_interface("198.51.100.7/24"),))
    site.nr.inventory.defaults.data["networks"] = {"outside": {"cidr": cidr}}
    assert reason in reasons(site.run(release_bridges, on=HV1))
    assert bool(site.changes) == (not reason)
