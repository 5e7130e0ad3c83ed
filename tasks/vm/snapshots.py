"""Snapshots of VMs, stored inside their qcow2 disks."""

from xml.etree import ElementTree as ET

from nornir.core.task import Task

from nornir_stack import LibvirtClient, Node, RefusedError, Result, parses_arguments
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_paths, target_of
from nornir_stack.tasks.vm.lifecycle import get_domain, with_domain
from nornir_stack.text import did_you_mean, require_confirmation

# qemu-img looks for an ID first, and then for a name (https://bugzilla.redhat.com/733143).
_NUMBER = "QEMU reads a number as the ID of a snapshot, and may revert to another snapshot"


@parses_arguments
def snapshot(task: Task, *, vm: str, snapshot: str) -> Result[tuple[str, ...]]:
    """Take a snapshot of a VM. An existing snapshot of this name stays as it is.

    Args:
        vm: Its name.
        snapshot: The name of the snapshot, which must not be a number. It contains the disks, and also the memory if the VM runs.

    Returns:
        The names of all snapshots of the VM.

    Raises:
        RefusedError: If the VM has a writable disk that is not qcow2.
    """
    node = Node(task)
    domain = get_domain(node, vm)
    virt = LibvirtClient(node)
    if snapshot not in _snapshots(virt, vm):
        xml = snapshot_xml(domain.config, snapshot)
        virt.change(f"take snapshot {snapshot} of {vm}", with_domain(vm, lambda found: found.snapshotCreateXML(xml)))
    return node.result(lambda: _snapshots(virt, vm))


def snapshot_xml(config: str, snapshot: str) -> str:
    """Write the XML of a snapshot inside the disks of a VM. Raises RefusedError for a writable disk that is not qcow2."""
    if snapshot.isdigit():
        raise RefusedError(f"snapshot={snapshot}: {_NUMBER}. Add a letter to the name.")
    root = ET.Element("domainsnapshot")
    ET.SubElement(root, "name").text = snapshot
    disks = ET.SubElement(root, "disks")
    for disk in parse_xml(config).iterfind("devices/disk"):
        driver, target = disk.find("driver"), target_of(disk)
        kind = driver.get("type") if driver is not None else ""
        if disk.find("readonly") is not None:
            ET.SubElement(disks, "disk", name=target, snapshot="no")
        elif kind == "qcow2":
            ET.SubElement(disks, "disk", name=target, snapshot="internal")
        else:
            raise RefusedError(
                f"Disk {target} is {kind}, and cannot have snapshots. Shut down the VM and copy the disk instead."
            )
    return ET.tostring(root, encoding="unicode")


@parses_arguments
def revert(task: Task, *, vm: str, snapshot: str, confirm: str = "") -> Result[str]:
    """Revert a VM to a snapshot. Everything that the VM wrote since then is lost.

    Args:
        vm: Its name.
        snapshot: The name of the snapshot.
        confirm: The token that the refusal shows.
    """
    node = Node(task)
    domain = get_domain(node, vm)
    virt = LibvirtClient(node)
    existing = _snapshots(virt, vm)
    if snapshot not in existing:
        raise RefusedError(f"{vm} has no snapshot {snapshot!r}{did_you_mean(snapshot, existing)}")
    if snapshot.isdigit():
        raise RefusedError(
            f"snapshot={snapshot}: {_NUMBER}. Compare IDs and names with `qemu-img snapshot -l`, then use `virsh snapshot-revert`."
        )
    question = f"{node.name}: this reverts {vm} to snapshot {snapshot}. All later writes to these disks are lost:"
    require_confirmation(confirm, question, disk_paths(domain.config, writable=True))
    revert_to = with_domain(vm, lambda found: found.revertToSnapshot(found.snapshotLookupByName(snapshot)))
    virt.change(f"revert {vm} to snapshot {snapshot}", revert_to)
    return node.result(snapshot)


def _snapshots(virt: LibvirtClient, vm: str) -> tuple[str, ...]:
    return virt.read(
        f"the snapshots of {vm}",
        lambda link: tuple(sorted(each.getName() for each in link.lookupByName(vm).listAllSnapshots())),
    )
