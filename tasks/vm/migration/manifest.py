"""The files of a VM that must be copied to another hypervisor, with their checksums."""

from collections.abc import Mapping
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import LibvirtClient, Node, Result, read_script, sh
from nornir_stack.tasks.vm.libvirt_xml.domain import Backing, backing_chain, boot_files, disk_paths
from nornir_stack.tasks.vm.lifecycle import read_domains
from nornir_stack.tasks.vm.networks import vms_of

# For stat(1): the inode and the mtime in nanoseconds. They distinguish a file from its copy.
STAMP_FORMAT = "%i %.9Y"
CHECKSUM_SECONDS = 3600.0
CHECKSUMS = read_script("checksums.sh")


@dataclass(frozen=True)
class Manifest:
    """The definition of a VM, and the SHA-256 checksums of its files by path. Other VMs may use the `shared` files too.

    `stamps` are of the disks, by path. `backings` are the backing files, by the path of the file that needs them.
    """

    config: str
    disks: Mapping[str, str]
    shared: Mapping[str, str]
    stamps: Mapping[str, str]
    backings: Mapping[str, Backing]


# The VM runs on its declared hypervisor already.
ALREADY_THERE = Manifest("", {}, {}, {}, {})


def checksum_files(task: Task, *, vm: str) -> Result[Manifest | None]:
    """Compute the checksums of all files of a VM that is off.

    A dry run assumes that a running VM was shut down, and skips the checksums of its disks.

    Returns:
        ALREADY_THERE on the declared hypervisor if the VM runs there, and None on a hypervisor with nothing to copy.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    domain = virt.read("the VMs", read_domains).get(vm)
    running = domain is not None and domain.running
    if vm in vms_of(node.name, task.nornir.inventory):
        return node.result(ALREADY_THERE if running else None)
    if domain is None or (running and not node.dry_run):
        return node.result(None)
    disks = disk_paths(domain.config)
    chain = virt.read("the backing files", lambda link: backing_chain(link, disks))
    shared = [*dict.fromkeys([*(each.path for each in chain.values()), *boot_files(domain.config)])]
    unchanging = shared if running else [*disks, *shared]
    lines = node.read(sh(CHECKSUMS, *unchanging, label=f"checksum the files of {vm}"), timeout=CHECKSUM_SECONDS).lines
    sums = {path: digest for digest, _, path in (line.partition(" ") for line in lines)}
    stamps = node.read("stat", "-c", STAMP_FORMAT, *disks).lines
    return node.result(
        Manifest(
            config=domain.config,
            disks={path: sums.get(path, "") for path in disks},
            shared={path: sums[path] for path in shared},
            stamps=dict(zip(disks, stamps, strict=True)),
            backings=chain,
        )
    )
