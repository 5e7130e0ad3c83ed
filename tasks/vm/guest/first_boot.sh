#!/bin/sh
# Read the names, addresses and keys of this VM from its seed disk, at the first boot.
set -e
root=$(findmnt -n -o SOURCE /)
resize2fs "$root" 2>/dev/null || echo "the root file system was not enlarged to the size of its disk"
[ ! -e /var/lib/nornir-stack-seed ] || exit 0
mount -r -t vfat "$(blkid -L CIDATA)" /mnt
tar -x -f /mnt/files.tar -C / --no-same-owner
umount /mnt
: > /var/lib/nornir-stack-seed
cat /etc/hostname > /proc/sys/kernel/hostname
