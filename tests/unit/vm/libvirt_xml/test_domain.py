"""The XML of VMs."""

from dataclasses import replace

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.settings import Size
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.libvirt_xml.domain import (
    boot_files,
    check_not_nova,
    disk_paths,
    disk_targets,
    domain_xml,
    free_target,
    host_key_of,
    is_nova_instance,
    macs_of,
    migration_id_of,
    relocated_xml,
    resize_xml,
)
from nornir_stack.tasks.vm.settings import Sizes
from tests.unit.vm.conftest import disk_xml
from tests.unit.vm.examples import SIZES, SPEC


def test_readers_return_what_was_written() -> None:
    """The functions that read XML find everything that `domain_xml` wrote."""
    xml = domain_xml(SPEC)
    assert host_key_of(xml) == "ssh-ed25519 AAAA"
    assert disk_targets(xml) == {"root": "vda", "seed": "vdb"}
    assert disk_paths(xml) == ["/pool/vm1-root.qcow2", "/pool/vm1-seed.raw"]
    assert disk_paths(xml, writable=True) == ["/pool/vm1-root.qcow2"]
    assert macs_of(xml) == {mac_of("vm1", "a"): "a", mac_of("vm1", "b"): "b"}
    assert boot_files(xml) == ["/i/k"]
    assert free_target(xml, "") == "vdc"


def test_accelerator_is_the_type() -> None:
    emulated, kvm = domain_xml(SPEC), domain_xml(replace(SPEC, kvm=True))
    assert ('type="qemu"' in emulated, 'type="kvm"' in kvm) == (True, True)


def test_values_are_escaped() -> None:
    """A host key with special characters does not break the XML."""
    assert host_key_of(domain_xml(replace(SPEC, host_key="ssh-ed25519 AAAA <b>&"))) == "ssh-ed25519 AAAA <b>&"


def test_resize_changes_only_the_sizes() -> None:
    """Disks and NICs stay, and equal sizes are no change."""
    xml = domain_xml(SPEC)
    assert resize_xml(xml, SIZES, "spice") == (xml, ())
    larger, lines = resize_xml(xml, Sizes(2, Size.parse("1G"), Size.parse("2G")), "spice")
    assert lines == ("-memory 524288 KiB", "+memory 1048576 KiB", "-cpus 1", "+cpus 2")
    assert disk_targets(larger) == disk_targets(xml)
    assert resize_xml(xml, SIZES, "none")[1] == ("-console spice", "+console none")


def test_spice_devices_go_with_the_console() -> None:
    """For SPICE, libvirt adds a channel and sound. QEMU does not start with these and without SPICE."""
    added = "<channel type='spicevmc'/><audio id='1' type='spice'/></devices>"
    other, _ = resize_xml(domain_xml(SPEC).replace("</devices>", added), SIZES, "vnc")
    assert ("spice" in other, 'type="vnc"' in other) == (False, True)


def test_memory_in_numa_cells_is_refused() -> None:
    """Otherwise libvirt would use the sum of the cells, and each further run would find a difference."""
    cells = "<cpu><numa><cell id='0' memory='524288'/></numa></cpu><clock"
    with pytest.raises(RefusedError, match="NUMA cells"):
        resize_xml(domain_xml(SPEC).replace("<clock", cells), replace(SIZES, memory=Size.parse("1G")), "spice")


def test_relocated_vm_keeps_its_nics() -> None:
    """Only the paths of files change. The MAC addresses stay, because DHCP and the guest use them."""
    xml = relocated_xml(domain_xml(SPEC), {"/pool/vm1-root.qcow2": "/other/vm1-root.qcow2", "/i/k": "/other/k"}, "one")
    assert disk_paths(xml) == ["/other/vm1-root.qcow2", "/pool/vm1-seed.raw"]
    assert boot_files(xml) == ["/other/k"]
    assert macs_of(xml) == macs_of(domain_xml(SPEC))
    assert (migration_id_of(xml), host_key_of(xml)) == ("one", "ssh-ed25519 AAAA")
    assert migration_id_of(relocated_xml(xml, {}, "two")) == "two"
    assert migration_id_of(relocated_xml("<domain/>", {}, "two")) == "two"


@pytest.mark.parametrize(("name", "nova"), [("instance-0000001a", True), ("instance-1", False), ("storage1", False)])
def test_nova_instances_are_found_by_name(name: str, nova: bool) -> None:
    """The name follows Nova's instance_name_template."""
    assert is_nova_instance(name) == nova


def test_nova_instances_are_found_by_metadata() -> None:
    """An instance may have any name."""
    xml = '<domain><metadata><n:instance xmlns:n="http://openstack.org/xmlns/libvirt/nova/1.1"/></metadata></domain>'
    with pytest.raises(RefusedError, match="web is an instance of Nova"):
        check_not_nova("web", xml)


def test_27th_disk_is_refused() -> None:
    """Two disks with the same serial count as two."""
    full = "".join(disk_xml(f"d{i}", f"vd{chr(ord('a') + i)}", "<serial>same</serial>") for i in range(26))
    with pytest.raises(RefusedError, match="vda to vdz"):
        free_target(f"<domain><devices>{full}</devices></domain>")
