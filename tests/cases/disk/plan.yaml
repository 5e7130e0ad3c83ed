# The state of a disk (`disk`, `mount_state`: fields of Disk and MountState, by default an empty disk) and the declared one
# (`wanted`). The result is `steps`, or `refused` with words of the error. `confirm: true` repeats the plan with the printed token.

an empty disk is partitioned, formatted, written to fstab and mounted:
  steps: [partition /dev/vdb nornir-stack:db, mkfs /dev/vdb1 ext4 db U, fstab /dev/vdb1 U, "mount /dev/vdb1 /srv/db root:root"]

an empty disk without a partition table is formatted whole:
  wanted: {partition: false, filesystem: xfs}
  steps: [mkfs /dev/vdb xfs db U, fstab /dev/vdb U, "mount /dev/vdb /srv/db root:root"]

a partition of a disk whose name ends in a digit has a p:
  wanted: {device: /dev/nvme1n1}
  disk: {path: /dev/nvme1n1}
  steps: [partition /dev/nvme1n1 nornir-stack:db, mkfs /dev/nvme1n1p1 ext4 db U, fstab /dev/nvme1n1p1 U, "mount /dev/nvme1n1p1 /srv/db root:root"]

a run that stopped after partitioning continues with mkfs:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db"}]}
  steps: [mkfs /dev/vdb1 ext4 db U, fstab /dev/vdb1 U, "mount /dev/vdb1 /srv/db root:root"]

a run that stopped before the device node existed creates it:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db", has_device_node: false}]}
  steps: [node /dev/vdb1, mkfs /dev/vdb1 ext4 db U, fstab /dev/vdb1 U, "mount /dev/vdb1 /srv/db root:root"]

a finished disk with an unreadable file system is not formatted again:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db"}]}
  mount_state: {fstab: [UUID=F /srv/db ext4 defaults 0 2]}
  refused: "so a damaged file system is possible, see fsck(8). This deletes:\n  gpt partition table T\n  /dev/vdb1: unknown data\n"

a damaged file system is replaced after confirmation:
  confirm: true
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db"}]}
  mount_state: {fstab: [UUID=F /srv/db ext4 defaults 0 2]}
  steps: [wipe /dev/vdb, partition /dev/vdb nornir-stack:db, mkfs /dev/vdb1 ext4 db U, fstab /dev/vdb1 U, "mount /dev/vdb1 /srv/db root:root"]

a run that stopped after mkfs does not format again:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db", signature: {kind: ext4, label: db, uuid: F}}]}
  steps: [fstab /dev/vdb1 F, "mount /dev/vdb1 /srv/db root:root"]

a run that stopped after fstab only mounts:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db", signature: {kind: ext4, label: db, uuid: F}}]}
  mount_state: {fstab: [UUID=F /srv/db ext4 defaults 0 2]}
  steps: ["mount /dev/vdb1 /srv/db root:root"]

a finished disk needs no change:
  disk: &finished
    signature: {table: gpt, uuid: T}
    partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db", signature: {kind: ext4, label: db, uuid: F}}]
    mounts: [[/srv/db, /dev/vdb1]]
  mount_state: {source: /dev/vdb1, owner: "root:root", has_files: true, fstab: [UUID=F /srv/db ext4 noatime 0 2]}
  steps: []

a finished disk is not formatted again by an old script with a confirmation:
  confirm: true
  disk: *finished
  mount_state: {source: /dev/vdb1, owner: "root:root", has_files: true, fstab: [UUID=F /srv/db ext4 noatime 0 2]}
  steps: []

a finished disk with another owner gets the owner:
  wanted: {owner: mysql}
  disk: *finished
  mount_state: {source: /dev/vdb1, owner: "root:root", fstab: [UUID=F /srv/db ext4 noatime 0 2]}
  steps: [owner /srv/db mysql]

a disk formatted by hand, with its path in fstab, is adopted:
  disk:
    signature: {table: dos, uuid: T}
    partitions:
      - {number: 1, path: /dev/vdb1, signature: {table: dos}}
      - {number: 5, path: /dev/vdb5, signature: {kind: ext4, uuid: F}}
    mounts: [[/srv/db, /dev/vdb5]]
  mount_state: {source: /dev/vdb5, owner: "root:root", has_files: true, fstab: [/dev/vdb5 /srv/db ext4 defaults 0 2]}
  steps: [label /dev/vdb5 ext4 db /srv/db, fstab /dev/vdb5 F]

a file system on the whole device under the right label is adopted:
  wanted: {partition: false}
  disk: {signature: {kind: ext4, label: db, uuid: F}}
  steps: [fstab /dev/vdb F, "mount /dev/vdb /srv/db root:root"]

a file system on the whole device is not replaced by a partition table:
  disk: {signature: {kind: ext4, label: db, uuid: F}}
  refused: "db1: /dev/vdb is not empty. This deletes:\n  ext4 'db' F\n"

a confirmed signature is wiped first:
  confirm: true
  disk: {signature: {kind: ext4, label: old, uuid: F}}
  steps: [wipe /dev/vdb, partition /dev/vdb nornir-stack:db, mkfs /dev/vdb1 ext4 db U, fstab /dev/vdb1 U, "mount /dev/vdb1 /srv/db root:root"]

an empty partition table of others needs confirmation:
  disk: {signature: {table: gpt, uuid: T}}
  refused: gpt partition table T

a partition of others without a file system needs confirmation:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: raw}]}
  refused: "/dev/vdb1: unknown data"

our partition with new data of others is not formatted:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db", signature: {kind: LVM2_member, uuid: F}}]}
  refused: "/dev/vdb1: LVM2_member F"

the right label on the wrong kind of file system is not formatted:
  disk: {signature: {table: gpt, uuid: T}, partitions: [{number: 1, path: /dev/vdb1, signature: {kind: xfs, label: db, uuid: F}}]}
  refused: "/dev/vdb1: xfs 'db' F"

a swap signature needs confirmation:
  disk: {signature: {kind: swap, uuid: F}}
  refused: swap

a RAID member needs confirmation:
  disk: {signature: {kind: linux_raid_member, uuid: F}}
  refused: linux_raid_member

a signature that only wipefs finds needs confirmation:
  disk: {other_signatures: [zfs_member]}
  refused: signature of zfs_member

several signatures need confirmation:
  disk: {signature: {kind: several signatures}, other_signatures: [ext4, swap]}
  refused: several signatures

data without a signature need confirmation:
  disk: {data_checksum: "123"}
  refused: "data of an unknown type, checksum 123"

an LVM physical volume in use is refused even when confirmed:
  confirm: true
  disk: {signature: {kind: LVM2_member, uuid: F}, users: [dm-0]}
  refused: "in use: used by dm-0"

the member of an old RAID is refused with the command that stops it:
  confirm: true
  disk: {signature: {kind: linux_raid_member, uuid: F}, users: [md127]}
  refused: mdadm --stop

a mounted disk is refused even when confirmed:
  confirm: true
  disk:
    signature: {table: gpt, uuid: T}
    partitions: [{number: 1, path: /dev/vdb1, signature: {kind: ext4, uuid: F}}]
    mounts: [[/home, /dev/vdb1]]
  refused: /dev/vdb1 is mounted on /home

swap in use is refused even when confirmed:
  confirm: true
  disk: {signature: {kind: swap, uuid: F}, users: [swap]}
  refused: used by swap

the system disk is refused:
  confirm: true
  disk:
    unreadable: true
    mounts: [[/, /dev/vdb1]]
  refused: has the operating system (/)

the correct file system, mounted elsewhere, stays there:
  disk:
    signature: {table: gpt, uuid: T}
    partitions: [{number: 1, path: /dev/vdb1, signature: {kind: ext4, label: db, uuid: F}}]
    mounts: [[/mnt, /dev/vdb1]]
  refused: "db1: /dev/vdb1 is mounted on /mnt, not on /srv/db"

a mount point with another mounted disk is refused:
  mount_state: {source: /dev/vdc1}
  refused: "db1: /dev/vdc1 is already mounted on /srv/db"

a mount point with files is refused, since a mount would hide them:
  mount_state: {has_files: true}
  refused: /srv/db has files, and a mount would hide them

a device that does not exist:
  disk: {kind: ""}
  refused: "db1: /dev/vdb does not exist"

a regular file:
  disk: {kind: regular file}
  refused: is a regular file, not a block device

a disk that cannot be read:
  disk: {unreadable: true}
  refused: has no medium, or access is denied

a disk whose iSCSI target does not answer:
  disk: {unreadable: true, is_remote: true}
  refused: Its server does not answer

a read-only disk:
  disk: {read_only: true}
  refused: read-only

a disk that is too small for ext4:
  disk: {size: 1048576}
  refused: ext4 needs 16M

a disk that is too small for xfs:
  wanted: {filesystem: xfs}
  disk: {size: 268435456}
  refused: xfs needs 304M

a partition is not partitioned:
  wanted: {device: /dev/vdb5}
  disk: {path: /dev/vdb5, is_partition: true}
  refused: is a partition. Use the whole disk

a partition can be formatted without a partition table:
  wanted: {device: /dev/vdb5, partition: false}
  disk: {path: /dev/vdb5, is_partition: true}
  steps: [mkfs /dev/vdb5 ext4 db U, fstab /dev/vdb5 U, "mount /dev/vdb5 /srv/db root:root"]

a disk on the network is mounted after the network starts, and unmounted before it stops:
  disk: {is_remote: true}
  steps: [partition /dev/vdb nornir-stack:db, mkfs /dev/vdb1 ext4 db U, fstab /dev/vdb1 U _netdev, "mount /dev/vdb1 /srv/db root:root"]

a finished disk on the network gets the missing _netdev:
  disk:
    is_remote: true
    signature: {table: gpt, uuid: T}
    partitions: [{number: 1, path: /dev/vdb1, name: "nornir-stack:db", signature: {kind: ext4, label: db, uuid: F}}]
    mounts: [[/srv/db, /dev/vdb1]]
  mount_state: {source: /dev/vdb1, owner: "root:root", has_files: true, fstab: [UUID=F /srv/db ext4 noatime 0 2]}
  steps: [fstab /dev/vdb1 F _netdev]

a disk of an iSCSI target that is not connected at boot is refused:
  disk: {is_remote: true, manual_iscsi_target: "iqn.2026-01.example:data"}
  refused: "not connected at boot. Run `iscsiadm -m node -T iqn.2026-01.example:data -o update"
