"""OpenStack is installed only on Debian 13. Commands refuse other systems before their first change."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Node, Secret, bind, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.cinder.volume_node import volume_node
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.horizon.deploy import deploy_horizon
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.neutron.agents import network_node
from nornir_stack.tasks.openstack.nova import manage_nodes as nodes
from nornir_stack.tasks.openstack.nova.nodes.compute_node import compute_node
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, list_compute_nodes
from nornir_stack.tasks.openstack.service_setup.install_service import deploy_service
from nornir_stack.tasks.openstack.swift.storage import storage_node
from nornir_stack.tasks.site.deploy_cloud import deploy_cloud
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import note_task, set_host_name, stand_in
from tests.unit.openstack.cloud_hosts import add_virtual_ips, has_firewall

if TYPE_CHECKING:
    from nornir.core import Nornir

    from tests.unit.scripted import Script, Site

DEBIAN_12 = 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n'
ROLES = {"controller": ["c1"], "network": ["n1"], "compute": ["n2"], "storage": ["s1"], "cloud": ["cloud1"]}
REMEDY = "This library installs OpenStack only on Debian 13. Build a new cloud on hosts with Debian 13."


def cloud(roles: dict[str, list[str]] = ROLES, **data: dict[str, Any]) -> Nornir:
    nr = fleet(roles, {"s1": {"cinder": {"volume_group": "volumes"}}, **data})
    for number, host in enumerate(nr.inventory.hosts.values(), 11):
        host.hostname = f"10.0.0.{number}"
        host.data["openstack"] = {
            "secret": Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9"),
            "admin_password": Secret(literal="systems-admin"),
        }
    return add_virtual_ips(nr)


def with_debian_12(scripted: Script, *names: str) -> Site:
    site = scripted(cloud())
    for name in names:
        site[name].files["/etc/os-release"] = DEBIAN_12
    return site


def add_n2(monkeypatch: pytest.MonkeyPatch, *known: ComputeNode) -> Chain:
    """Return the chain of nova.add_node for a cloud that knows these compute nodes."""
    stand_in(monkeypatch, list_compute_nodes, lambda task: Node(task).result(ComputeNodes(known, declared=("n2",))))
    return nodes.add_node(node="n2")


@pytest.mark.parametrize("chain", [deploy(), deploy_cloud()], ids=lambda chain: chain.name)
@pytest.mark.parametrize("host", ["c1", "n1", "n2", "s1"])
def test_a_deployment_refuses_debian_12_in_each_role(scripted: Script, chain: Chain, host: str) -> None:
    """One such host stops the chain before it changes any host."""
    assert f"{host} has debian 12. {REMEDY}" in with_debian_12(scripted, host).refusal(chain)


def test_a_deployment_refuses_another_distribution(scripted: Script) -> None:
    """The number of the release is not enough."""
    site = scripted(cloud())
    site["n1"].files["/etc/os-release"] = 'ID=devuan\nID_LIKE=debian\nVERSION_ID="13"\n'
    assert f"n1 has devuan 13. {REMEDY}" in site.refusal(deploy())


@pytest.mark.parametrize(
    ("task", "host"),
    [
        (bind(deploy_service, service="keystone"), "c1"),
        (deploy_horizon, "c1"),
        (network_node, "n1"),
        (compute_node, "n2"),
        (volume_node, "s1"),
        (storage_node, "s1"),
    ],
)
def test_a_task_that_installs_a_service_refuses_debian_12(scripted: Script, task: Any, host: str) -> None:
    """Operators can run these tasks without the chain."""
    assert f"{host} has debian 12. {REMEDY}" in with_debian_12(scripted, host).refusal(task, on=hosts(host))


def test_a_host_that_only_keeps_backups_may_have_any_system() -> None:
    """It has the role storage, but gets neither Swift nor Cinder."""
    no_devices: dict[str, Any] = {"swift": {"devices": []}}
    nr = cloud({"storage": ["s1", "s2", "s3"]}, s1={**no_devices, "cinder": {"volume_group": "volumes"}}, s2=no_devices)
    assert OPENSTACK_HOSTS.resolve(nr.inventory) == ("s1", "s3")


def test_a_vm_with_an_image_of_debian_12_is_refused_before_it_exists(scripted: Script) -> None:
    """Only VMs that get OpenStack need Debian 13."""
    images = {"old": {"suite": "bookworm"}, "new": {"suite": "trixie"}}
    hypervisor = {"hypervisor": {"images": images, "pools": {"default": {"path": "/srv/images"}}}}
    vm = {"hypervisor": "hv1", "networks": {"control": None}, "authorized_keys": []}
    old, new = {"vm": {**vm, "image": "old"}}, {"vm": {**vm, "image": "new"}}
    roles = {**ROLES, "hypervisor": ["hv1"], "vm": ["c1", "n1", "web1"]}
    site = scripted(cloud(roles, hv1=hypervisor, c1=old, n1=new, web1=old))
    for name in ("n2", "hv1"):
        set_host_name(site[name], name)
        site[name].answer("read processors and memory", "16\n67108864\n")
        site[name].answer("look for KVM", "yes\n")
        site[name].answer("read the free space", f"space 1 900 1000 {1 << 30}\n" * 2)
    assert site.refusal(deploy_cloud()).startswith(
        "c1 has an image of bookworm. This library installs OpenStack only on Debian 13. Set 'suite: trixie'"
    )


@pytest.mark.parametrize("old", [("n2",), ("c1",), ("c1", "n2")])
def test_a_new_compute_node_and_its_controller_need_debian_13(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, old: tuple[str, ...]
) -> None:
    """A node with Debian 13 would have a newer Nova than a controller with Debian 12."""
    assert f"{old[-1]} has debian 12. {REMEDY}" in with_debian_12(scripted, *old).refusal(add_n2(monkeypatch))


def test_a_known_node_that_was_reinstalled_with_debian_12_is_refused(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its cloud has Debian 13."""
    assert f"n2 has debian 12. {REMEDY}" in with_debian_12(scripted, "n2").refusal(add_n2(monkeypatch, ComputeNode("n2", "id")))


@pytest.mark.parametrize(
    ("old", "installation"),
    [(("c1", "n2"), []), ((), ["n2: hosts_file", "n2: trust_authority", "n2: network_node", "n2: compute_node"])],
)
def test_a_drained_node_of_an_older_cloud_returns_without_an_installation(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, old: tuple[str, ...], installation: list[str]
) -> None:
    """maintenance.patch needs nova.drain_node and nova.add_node in older clouds too."""
    monkeypatch.setattr(system, "hosts_file", note_task("hosts_file"))
    for name in ("trust_authority", "network_node", "compute_node", "discover_hosts", "enable_node"):
        monkeypatch.setattr(nodes, name, note_task(name))
    monkeypatch.setattr(nodes, "give_accounts", lambda *_: None)
    monkeypatch.setattr(nodes, "agent_status", lambda task: Node(task).result(()))
    monkeypatch.setattr(nodes, "agent_problems", lambda *_, **__: [])
    site = with_debian_12(scripted, *old)
    for name in ("c1", "n1", "n2", "s1"):
        has_firewall(site[name], monkeypatch)
    site["n2"].answer("systemctl show -p UnitFileState")
    assert site.run(add_n2(monkeypatch, ComputeNode("n2", "id"))).ok
    assert site.changes == [*installation, "c1: discover_hosts", "cloud1: enable_node n2"]
