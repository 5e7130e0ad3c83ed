"""What stops a migration before the VM is stopped."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState, domain_xml, macs_of
from nornir_stack.tasks.vm.migration.preflight import (
    cpu_model,
    identity_problems,
    platform_problems,
    source_problems,
    space_problems,
    target_path,
)
from nornir_stack.tasks.vm.settings import HypervisorSettings, Pool, VmSettings
from tests.unit.vm.examples import SPEC


@pytest.mark.parametrize(
    ("device", "text"),
    [
        ("<hostdev type='pci'/>", "a device of the hypervisor"),
        ("<filesystem type='mount'/>", "shares a folder"),
        ("<tpm model='tpm-crb'/>", "has a TPM"),
        ("<disk><source dev='/dev/vg/a'/><target dev='vdc'/></disk>", ""),
        (
            "<disk type='volume'><source pool='p' volume='v'/><target dev='vdc'/></disk>",
            "vdc is neither a file nor a device (p v)",
        ),
        ("<disk><source file='/a'/><target dev='vdc'/><shareable/></disk>", "shares a disk with other VMs"),
        ("<interface type='bridge'><source bridge='br0'/></interface>", "not on a libvirt network"),
        ("<disk device='cdrom'><target dev='sda'/></disk>", ""),
    ],
)
def test_vm_with_state_outside_its_disks_is_refused(device: str, text: str) -> None:
    """Copies of the disks would lose it. An empty CD drive is allowed."""
    plain = domain_xml(SPEC)
    assert source_problems(plain, []) == []
    found = source_problems(plain.replace("</devices>", f"{device}</devices>"), ["snapshot one"])
    assert found[0] == "snapshot one would be lost"
    assert [each for each in found[1:] if text not in each] == []
    assert len(found) == 1 + bool(text)


_CAPABILITIES = """<capabilities><guest><os_type>hvm</os_type><arch name='x86_64'><emulator>/usr/bin/qemu</emulator>
<machine maxCpus='288'>pc-q35-7.2</machine><machine canonical='pc-q35-7.2' maxCpus='288'>q35</machine>
<domain type='qemu'/></arch></guest></capabilities>"""


@pytest.mark.parametrize(
    ("domain", "problems"),
    [
        ("type='qemu'><os><type arch='x86_64' machine='q35'/></os>", []),
        ("type='qemu'><os><type arch='x86_64' machine='pc-q35-7.2'/></os>", []),
        ("type='qemu'><os><type arch='x86_64' machine='pc-9'/></os>", ["its QEMU does not know the machine type pc-9"]),
        ("type='kvm'><os><type arch='x86_64' machine='q35'/></os>", ["it does not have KVM"]),
        ("type='qemu'><os><type arch='aarch64' machine='virt'/></os>", ["it cannot run VMs for aarch64"]),
        (
            "type='qemu'><os><type arch='x86_64' machine='q35'/></os><devices><emulator>/qemu-kvm</emulator></devices>",
            ["/qemu-kvm does not exist"],
        ),
    ],
)
def test_new_hypervisor_must_know_the_platform(domain: str, problems: list[str]) -> None:
    """An older QEMU does not know the machine types of a newer one."""
    assert platform_problems(f"<domain {domain}</domain>", _CAPABILITIES) == problems


@pytest.mark.parametrize(
    ("domain", "named"),
    [
        ("type='kvm'><cpu mode='custom'><model>Skylake-Client</model></cpu>", True),
        ("type='kvm'><cpu><model>Skylake-Client</model></cpu>", True),
        ("type='qemu'><cpu mode='custom'><model>Skylake-Client</model></cpu>", False),
        ("type='kvm'><cpu mode='host-model'/>", False),
        ("type='kvm'>", False),
    ],
)
def test_only_a_named_cpu_model_is_compared(domain: str, named: bool) -> None:
    """Other VMs use the CPU of their hypervisor, from their next start."""
    assert bool(cpu_model(f"<domain {domain}</domain>")) == named


def test_free_space_is_counted_for_each_file_system() -> None:
    """Copied parts count, two pools may share a file system, and the path of a disk must be free."""
    sizes = {"/a/one": 3 << 20, "/b/two": 2 << 20, "/b/image": 9 << 20}
    lines = ["room 7 1024 4096 /a/one", "room 7 1024 4096 /b/two", f"there {9 << 20} /b/image", "room 7 1024 4096 /b/image"]
    assert space_problems(sizes, frozenset({"/a/one", "/b/two"}), lines) == ["its disks need 5 MiB, and 4 MiB are free"]
    other = [line.replace(f"there {9 << 20}", "there 1") for line in lines]
    assert space_problems(sizes, frozenset(), other) == ["its disks need 14 MiB, and 4 MiB are free"]
    assert space_problems(sizes, frozenset({"/a/one"}), [*lines, f"part {2 << 20} /a/one"]) == []
    assert "/a/one exists already" in space_problems(sizes, frozenset({"/a/one"}), ["there 7 /a/one"])[0]
    assert space_problems(sizes, frozenset({"/a/one"}), ["room   /a b/one"]) == [
        "the folder or volume group of /a b/one does not exist"
    ]


def test_logical_volumes_need_whole_extents() -> None:
    """A larger volume than the original would have another checksum."""
    path, size = "/dev/vg0/vm1-root", 12 << 20
    room = f"room vg0 2 {4 << 20} {path}"
    assert space_problems({path: size}, frozenset({path}), [room]) == ["its disks need 12 MiB, and 8 MiB are free"]
    assert space_problems({path: size}, frozenset({path}), [f"part {4 << 20} {path}", room]) == []
    assert space_problems({path: size - 512}, frozenset(), [f"room vg0 9 {4 << 20} {path}"]) == [
        f"{path} needs {size - 512} bytes, which is not a multiple of the extents of vg0"
    ]
    assert space_problems({path: size}, frozenset(), [f"room  {path}"]) == [
        f"the folder or volume group of {path} does not exist"
    ]


def test_disk_keeps_its_type() -> None:
    """A file moves to a folder, and a logical volume to a volume group. The seed disk is always a file."""
    pools = {"files": Pool(path="/pool"), "groups": Pool(volume_group="vg1")}
    settings = HypervisorSettings(pools=pools, image_pool="files")
    vm = {"hypervisor": "hv2", "networks": {"control": None}, "authorized_keys": ("k",)}
    logical, plain = VmSettings(pool="groups", **vm), VmSettings(pool="files", **vm)  # type: ignore[arg-type]
    assert target_path(settings, logical, "vm1", "/dev/vg0/vm1-root") == "/dev/vg1/vm1-root"
    assert target_path(settings, logical, "vm1", "/old/vm1-seed.raw") == "/pool/vm1-seed.raw"
    assert target_path(settings, plain, "vm1", "/old/vm1-root.qcow2") == "/pool/vm1-root.qcow2"
    with pytest.raises(RefusedError, match="is a logical volume, and pool files contains files"):
        target_path(settings, plain, "vm1", "/dev/vg0/vm1-root")
    with pytest.raises(RefusedError, match="is a file, and pool groups contains logical volumes"):
        target_path(settings, logical, "vm1", "/old/vm1-root.qcow2")


def test_uuid_and_mac_addresses_must_be_unique() -> None:
    """The VM's own definition from an earlier run does not count."""
    xml = domain_xml(SPEC)
    assert identity_problems("vm1", xml, {"vm1": DomainState("vm1", xml)}) == []
    assert identity_problems("vm1", xml, {"web": DomainState("web", xml)}) == [
        "web has the same UUID",
        *(f"web has the same MAC address {mac}" for mac in sorted(macs_of(xml))),
    ]
