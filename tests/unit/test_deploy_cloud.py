"""The decisions of `site.deploy_cloud`."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.results import Survey
from nornir_stack.tasks.openstack.hardware import Hardware, check_hardware
from nornir_stack.tasks.site.cloud import DeclaredSite, check_hostnames, plan_cloud, plan_site
from nornir_stack.tasks.vm.capacity import Reservation
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState
from nornir_stack.tasks.vm.migration.location import HostDomains

SERVICES = ["names", "openstack.deploy", "access"]


@pytest.mark.parametrize(
    ("declared", "parts"),
    [
        ({}, SERVICES),
        ({"vms": True, "uplinks": True}, ["vm.deploy", "cloud"]),
        ({"vms": True, "downloads": ("debian",)}, ["images", "vm.deploy", "cloud"]),
        ({"objects": True}, [*SERVICES[:2], "swift.deploy_s3", "access"]),
        ({"databases": True}, ["names", "galera.deploy", "loadbalancer.deploy", "openstack.deploy", "access"]),
        (
            {"networks": True, "projects": True, "instances": ("web",)},
            [*SERVICES[:2], "neutron.deploy_networks", "neutron.deploy_projects", "nova.deploy_instances", "access"],
        ),
    ],
)
def test_only_declared_parts_run(declared: dict[str, Any], parts: list[str]) -> None:
    """Hosts that exist already need no hypervisor."""
    assert [part.name for part in plan_site(Survey({"cloud1": DeclaredSite(**declared)})).parts] == parts


def test_a_missing_image_is_found_first() -> None:
    """Otherwise the run would fail after a quarter of an hour."""
    with pytest.raises(RefusedError, match=r"does not have /srv/debian\.qcow2\. Download it"):
        plan_site(Survey({"cloud1": DeclaredSite(missing_images=("/srv/debian.qcow2",))}))


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"cpus": 2}, "controller1 needs 4 CPUs, and the hypervisor has 2. Reduce 'vm: cpus' of controller1"),
        ({"memory": 6 << 30}, "not enough memory. The VMs need 5120 MiB"),
        ({"has_kvm": False}, "/dev/kvm is missing"),
    ],
)
def test_a_small_machine_is_refused_first(change: dict[str, Any], problem: str) -> None:
    """Otherwise the run would fail after it has installed libvirt, or at the first instance."""
    vms = (Reservation("controller1", 4, 5 << 30),)
    enough = Hardware(cpus=4, memory=7 << 30, has_kvm=True, needs_kvm=True, reserved=2 << 30, vms=vms)
    check_hardware(Survey({"host1": enough, "host2": Hardware(cpus=1, memory=1 << 30, has_kvm=False)}))
    with pytest.raises(RefusedError, match=f"host1: {problem}"):
        check_hardware(Survey({"host1": replace(enough, **change)}))


def test_services_wait_for_their_vms() -> None:
    """A dry run reports this as an assumption."""
    found = HostDomains({"c1": DomainState("c1", "<domain/>", "<domain/>")}, ("c1",))
    assert [part.name for part in plan_cloud(Survey({"hv1": found}), site=DeclaredSite(uplinks=True)).parts] == [
        "vm.deploy_uplinks",
        *SERVICES,
    ]
    with pytest.raises(RefusedError, match=r"n1: not ready for the services of the cloud\. Run vm\.deploy first"):
        plan_cloud(Survey({"hv1": HostDomains(found.domains, ("c1", "n1"))}), site=DeclaredSite())


def test_a_compute_node_has_its_own_name() -> None:
    """Nova would report a node that the inventory does not know."""
    check_hostnames(Survey({"host1": "host1"}))
    with pytest.raises(RefusedError, match=r"host1 calls itself pve\. Use this name"):
        check_hostnames(Survey({"host1": "pve"}))
