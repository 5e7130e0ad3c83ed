"""VMs that release 0.1.0 defined with a fixed kernel."""

import pytest

from nornir_stack import LibvirtClient
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.vm.disks.boot_loader import replace_fixed_kernels
from nornir_stack.tasks.vm.libvirt_xml.domain import boot_files
from tests.unit.maintenance.test_patch_guards import Updates
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import HV1, OURS

FIXED = "/pool/debian-trixie-0123456789ab.vmlinuz"


def add_vm(hv1, kernel, metadata=OURS):
    hv1.add_vm(state="off", metadata=metadata)
    files = f"<kernel>{kernel}</kernel><initrd>/pool/initrd</initrd><cmdline>rw</cmdline></os>"
    hv1.link.defineXML(hv1.vm().XMLDesc().replace("</os>", files)).create()
    hv1.shell.answer("look for /pool/")


@pytest.mark.parametrize(("kernel", "metadata"), [("/pool/own.vmlinuz", OURS), (FIXED, "")])
def test_a_kernel_that_the_operator_chose_stays(site, hv1, kernel, metadata):
    add_vm(hv1, kernel, metadata)
    assert reasons(site.run(replace_fixed_kernels, on=HV1)) == ""
    assert site.changes == []


def patchable(site, hv1):
    add_vm(hv1, FIXED)
    for name in ("hv1", "hv2", "hv3"):
        Updates(site[name], updates="")
    return Updates(site["vm1"], **{"fixed-kernel": "yes"})


def test_a_patch_starts_the_vm_anew_with_a_boot_loader(site, hv1):
    """A reboot from inside would keep the QEMU that has the old kernel."""
    updates = patchable(site, hv1)
    hv1.before("create vm1", lambda: updates.sections.update({"boot-id": "2", "reboot-packages": "", "fixed-kernel": ""}))
    assert reasons(site.run(patch())) == ""
    assert hv1.calls == ["shutdown vm1", "create vm1"]
    (started_from,) = boot_files(hv1.vm().XMLDesc())
    assert started_from.startswith("/pool/boot-loader-")


def test_only_the_patch_of_such_a_vm_needs_the_module_of_libvirt(site, hv1, monkeypatch):
    patchable(site, hv1)
    monkeypatch.setattr(LibvirtClient, "modules", ("no_such_module",))
    assert reasons(site.run(patch(nodes=["hv1"]))) == ""
    assert "nornir-stack[libvirt]" in reasons(site.run(patch()))
    assert site.changes == []


def test_a_vm_that_does_not_shut_down_is_not_switched_off(site, hv1):
    patchable(site, hv1)
    hv1.guests_obey = False
    assert "When it is off: vm.start vm=vm1 --limit hv1" in reasons(site.run(patch()))
    assert hv1.calls == ["shutdown vm1"]
