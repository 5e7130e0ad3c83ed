"""The output of the probe of disks, for scripted hosts."""

import re

EXT4 = "TYPE=ext4\nLABEL=old\nUUID=1111"


def disk(path: str = "/dev/vdb", *, facts: str = "", mounted_on: str = "", **sections: str) -> str:
    """Return an empty disk of 10 GiB. `facts` are more lines about the device, and `sections` replace those of probe.sh."""
    parts = {
        "device": f"path={path}\nkind=block\nsize={10 << 30}\nnumbers=254:16 254:17\n{facts}",
        "mounts": "",
        "swaps": "",
        "tools": "sfdisk mkfs.ext4 mkfs.xfs",
        "mountpoint": "",
        "fstab": "",
        **sections,
    }
    if mounted_on:
        parts["mounts"] = f"30 1 254:17 / {mounted_on} rw - ext4 {path}1 rw"
    return "".join(f"\n@@{title}\n{text}" for title, text in parts.items())


def token_in(refusal: str) -> str:
    """Return the token that confirms the deletion."""
    return str(re.findall(r"confirm=(\S+)", refusal)[0])


# Disks that no token can release, with the reason.
UNUSABLE = {
    "has the operating system": disk(blkid=EXT4, mounted_on="/"),
    "is mounted on /srv/other": disk(blkid=EXT4, mounted_on="/srv/other"),
    "used by dm-0": disk(facts="holders=dm-0"),
    "used by swap": disk(swaps="254:17 /dev/vdb1"),
    "cannot be read": disk(facts="unreadable=1"),
    "is read-only": disk(facts="readonly=1"),
    "not a block device": disk(facts="kind=regular file"),
}
# Disks that need a token, with the words for their data.
WITH_DATA = {
    "ext4 'old' 1111": disk(blkid=EXT4),
    "gpt partition table": disk(blkid="PTTYPE=gpt"),
    "/dev/vdb1: unknown data": disk(partitions="PART=1"),
    "signature of zfs_member": disk(wipefs="0x1000,,,zfs_member"),
    "data of an unknown type": disk(facts="data=4711"),
}
