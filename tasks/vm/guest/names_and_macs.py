"""Names and MAC addresses that follow from the name of a VM."""

import hashlib
import re

# The serial of a virtio disk has at most 20 characters.
DISK_NAME = r"[a-z][a-z0-9-]{0,19}"
# Every VM has these two disks.
RESERVED_DISKS = frozenset({"root", "seed"})


def is_nova_name(name: str) -> bool:
    """Tell whether Nova names its instances like this. The default of its option instance_name_template is instance-%08x."""
    return bool(re.fullmatch(r"instance-[0-9a-f]{8}", name))


def mac_of(vm: str, network: str) -> str:
    """Return the MAC address of a VM on a network. It is always the same, and in QEMU's range."""
    digest = hashlib.sha256(f"{vm}/{network}".encode()).hexdigest()
    return f"52:54:00:{digest[:2]}:{digest[2:4]}:{digest[4:6]}"


def volume_of(vm: str, disk: str) -> str:
    """Return the name of the volume of a disk, without the extension that files have."""
    return f"{vm}-{disk}"
