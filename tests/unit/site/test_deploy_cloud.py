"""The decisions of `site.deploy_cloud`."""

from dataclasses import replace
from typing import Any

import pytest

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.declared.nova_settings import GlanceImage, NovaSettings
from nornir_stack.tasks.openstack.installation.machine_requirements import hostname_blockers
from nornir_stack.tasks.openstack.installation.steps import image_file_blockers
from nornir_stack.tasks.vm.hypervisor.capacity import Reservation
from nornir_stack.tasks.vm.hypervisor.cloud_machines import missing_vm_blockers
from nornir_stack.tasks.vm.hypervisor.hardware import Hardware, hardware_blockers
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState
from nornir_stack.tasks.vm.migration.location import HostDomains


def test_a_missing_image_is_found_first() -> None:
    """Otherwise the run would fail after a quarter of an hour. The run downloads the file of a source, but no kernel."""
    images = {
        "own": GlanceImage(file="/nowhere/own.qcow2"),
        "public": GlanceImage(file="/nowhere/public.qcow2", source="https://example.net/a.qcow2", kernel="/nowhere/kernel"),
        "present": GlanceImage(file=__file__),
    }
    assert image_file_blockers(NovaSettings(images=images)) == [
        "This machine does not have /nowhere/own.qcow2, /nowhere/kernel. Download it, or correct nova: images."
    ]


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"cpus": 2}, "controller1 needs 4 CPUs, and the hypervisor has 2. Give it 'vm: cpus: 2'"),
        ({"memory": 6 << 30}, "not enough memory. The VMs need 5.0 GiB"),
        ({"kvm": "missing"}, "/dev/kvm is missing"),
        ({"kvm": "broken"}, "/dev/kvm exists, but a kernel does not boot"),
    ],
)
def test_a_small_machine_is_refused_first(change: dict[str, Any], problem: str) -> None:
    """Otherwise the run would fail after it has installed libvirt, or at the first instance."""
    vms = (Reservation("controller1", 4, 5 << 30),)
    enough = Hardware(cpus=4, memory=7 << 30, kvm="works", reserved=2 << 30, vms=vms)
    assert hardware_blockers(Survey({"host1": enough, "host2": Hardware(cpus=1, memory=1 << 30)})) == []
    (blocker,) = hardware_blockers(Survey({"host1": replace(enough, **change)}))
    assert blocker.startswith(f"host1: {problem}")


def test_services_wait_for_their_vms() -> None:
    """The blocker names only the VMs that do not exist."""
    domains = {"c1": DomainState("c1", "<domain/>", "<domain/>")}
    assert missing_vm_blockers(Survey({"hv1": HostDomains(domains, ("c1",))})) == []
    assert missing_vm_blockers(Survey({"hv1": HostDomains(domains, ("c1", "n1"))})) == [
        "n1: not ready for the services of the cloud. Run vm.deploy first."
    ]


def test_a_compute_node_has_its_own_name() -> None:
    """Nova would report a node that the inventory does not know."""
    assert hostname_blockers({"host1": "host1"}) == []
    (blocker,) = hostname_blockers({"host1": "pve"})
    assert blocker.startswith("host1 calls itself pve. Use this name")
