"""Read what a block device contains and who uses it. One round trip, no changes."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from nornir_stack import Node, RefusedError, read_script, sh
from nornir_stack.tasks.system.disks.fstab import MOUNT_FLAGS
from nornir_stack.text import parse_pairs

_PROBE = read_script("probe.sh")
_SYSTEM_MOUNTS = frozenset({"/", "/boot", "/boot/efi", "/usr", "/var"})


@dataclass(frozen=True)
class Signature:
    """The content type that libblkid finds. `kind` is `ext4`, `LVM2_member`, `swap` and so on, `table` a partition table."""

    kind: str = ""
    label: str = ""
    uuid: str = ""
    table: str = ""

    def __bool__(self) -> bool:
        return bool(self.kind or self.table)

    def __str__(self) -> str:
        name = self.kind or f"{self.table} partition table"
        return " ".join(filter(None, [name, f"'{self.label}'" if self.label else "", self.uuid]))


@dataclass(frozen=True)
class Partition:
    """A partition. `name` is its own name in a GPT."""

    number: int
    path: str
    name: str = ""
    has_device_node: bool = True
    signature: Signature = Signature()


@dataclass(frozen=True)
class Disk:
    """A block device. As text it is `HOST: PATH`, the beginning of an error."""

    path: str
    host: str = ""
    kind: str = "block"  # or another type of file; empty: the path does not exist
    size: int = 0  # bytes
    serial: str = ""
    read_only: bool = False
    unreadable: bool = False
    is_partition: bool = False
    is_remote: bool = False  # reached over the network
    manual_iscsi_target: str = ""  # the disk's iSCSI target, if no session to it opens at boot
    data_checksum: str = ""  # of samples of the disk; empty if they are all zeros
    signature: Signature = Signature()
    other_signatures: tuple[str, ...] = ()
    partitions: tuple[Partition, ...] = ()
    mounts: tuple[tuple[str, str], ...] = ()  # mount point and device
    users: tuple[str, ...] = ()  # other users of the disk, such as `swap`, `dm-0`

    def __str__(self) -> str:
        return f"{self.host}: {self.path}"

    @property
    def has_contents(self) -> bool:
        """Whether a wipe would delete something."""
        return bool(self.signature or self.other_signatures or self.partitions or self.data_checksum)

    def check_usable(self) -> None:
        """Raise RefusedError for a device that does not exist, has the operating system, or cannot be read and written."""
        if self.kind != "block":
            problem = f"is a {self.kind}, not a block device" if self.kind else "does not exist"
            raise RefusedError(f"{self} {problem}. `lsblk` lists the disks of the host.")
        if system := [mount for mount, _ in self.mounts if mount in _SYSTEM_MOUNTS]:
            raise RefusedError(f"{self} has the operating system ({', '.join(system)}). Choose another disk.")
        if self.unreadable:
            why = "Its server does not answer" if self.is_remote else "It has no medium, or access is denied"
            raise RefusedError(f"{self} cannot be read, so its contents are unknown. {why}.")
        if self.read_only:
            raise RefusedError(f"{self} is read-only. Choose another disk.")

    def check_unused(self) -> None:
        """Raise RefusedError if a disk is mounted or in use by swap, LVM, RAID or others."""
        uses = [f"{source} is mounted on {mount}" for mount, source in self.mounts] + [f"used by {user}" for user in self.users]
        if uses:
            remedy = "Unmount or release the disk, or choose another one."
            # udev starts any RAID or volume group that it finds, so an old disk is in use as soon as it is attached.
            if any(user.startswith(("md", "dm-")) for user in self.users):
                remedy += (
                    f" `lsblk {self.path}` shows its RAID or LVM. To stop an old one: vgchange -an GROUP, mdadm --stop ARRAY"
                )
            raise RefusedError(f"{self} is in use: {'; '.join(uses)}. {remedy}")


@dataclass(frozen=True)
class MountState:
    """The mount point and other facts of the host."""

    source: str = ""  # the mounted device
    flags: tuple[str, ...] = ()  # of its mount, such as `noexec`
    has_files: bool = False
    owner: str = ""
    fstab: tuple[str, ...] = ()
    tools: tuple[str, ...] = ()  # installed programs


def read_disk(node: Node, device: str, mount: str = "/nonexistent") -> tuple[Disk, MountState]:
    """Read the state of a device and of the mount point for it."""
    return parse_disk(node.read(sh(_PROBE, device, mount, label=f"read the state of {device}")).stdout, mount, node.name)


def parse_disk(text: str, mount: str, host: str = "") -> tuple[Disk, MountState]:
    """Parse the output of probe.sh."""
    parts = dict(part.partition("\n")[::2] for part in text.split("\n@@")[1:])
    facts = _parse_export(parts["device"])
    path = facts["path"]
    blocks = [_parse_export(block) for block in parts.get("partitions", "").split("\n\n") if "PART=" in block]
    mounts = [line.split() for line in parts["mounts"].splitlines() if line.strip()]
    numbers = facts.get("numbers", "").split()
    swaps = [line.split()[0] for line in parts["swaps"].splitlines() if line.strip()]
    disk = Disk(
        path=path,
        host=host,
        kind=facts.get("kind", ""),
        size=int(facts.get("size", "0")),
        serial=facts.get("serial", ""),
        read_only=facts.get("readonly") == "1",
        unreadable="unreadable" in facts,
        is_partition="partition" in facts,
        is_remote="network" in facts,
        manual_iscsi_target=facts.get("manual_iscsi_target", ""),
        data_checksum=facts.get("data", ""),
        signature=_parse_signature(_parse_export(parts.get("blkid", ""))),
        other_signatures=_parse_wipefs(parts.get("wipefs", "")),
        partitions=tuple(_parse_partition(path, block) for block in blocks),
        # The kernel shows /dev/dm-0 by its name in /dev/mapper. The first number is that of the device itself.
        mounts=tuple((_unescape(m[4]), path if m[2] == numbers[0] else m[m.index("-") + 2]) for m in mounts if m[2] in numbers),
        users=(*("swap" for number in swaps if number in numbers), *facts.get("holders", "").split()),
    )
    sources = [m[m.index("-") + 2] for m in mounts if _unescape(m[4]) == mount]
    options = [m[5].split(",") for m in mounts if _unescape(m[4]) == mount] or [[]]
    words = parts["mountpoint"].split()
    return disk, MountState(
        source=sources[-1] if sources else "",
        flags=tuple(option for option in options[-1] if option in MOUNT_FLAGS),
        has_files="filled" in words,
        owner=next((word for word in words if ":" in word), ""),
        fstab=tuple(parts["fstab"].rstrip("\n").splitlines()),
        tools=tuple(parts["tools"].split()),
    )


def partition_path(disk: str, number: int) -> str:
    """Return the kernel's name: `/dev/vdb1`, or `/dev/nvme0n1p1` if the disk's name ends in a digit."""
    return f"{disk}p{number}" if disk[-1].isdigit() else f"{disk}{number}"


def _parse_partition(disk: str, block: Mapping[str, str]) -> Partition:
    number = int(block["PART"])
    return Partition(
        number=number,
        path=partition_path(disk, number),
        name=block.get("PARTLABEL", ""),
        has_device_node="NODE" in block,
        signature=_parse_signature(block),
    )


def _parse_signature(values: Mapping[str, str]) -> Signature:
    if values.get("status") == "8":  # blkid(8): more than one signature
        return Signature("several signatures")
    uuid = values.get("UUID") or values.get("PTUUID", "")
    return Signature(values.get("TYPE", ""), values.get("LABEL", ""), uuid, values.get("PTTYPE", ""))


def _parse_wipefs(text: str) -> tuple[str, ...]:
    """Return the types of `wipefs -n -p` (offset,uuid,label,type) without duplicates."""
    rows = [line.split(",") for line in text.splitlines() if re.match(r"0x[0-9a-f]+,", line)]
    return tuple(dict.fromkeys(row[3] for row in rows))


def _parse_export(text: str) -> dict[str, str]:
    """Parse `NAME=VALUE` lines in which `blkid -o export` has escaped the characters of the shell."""
    return {name: re.sub(r"\\(.)", r"\1", value) for name, value in parse_pairs(text, "=").items()}


def _unescape(word: str) -> str:
    """Replace the octal escapes of mountinfo, proc(5)."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), word)
