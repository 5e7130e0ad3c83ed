# shellcheck shell=sh
# Build /root/image on a host of the lab: a kernel, an initrd that only switches to the disk, and a disk with BusyBox.
# The instance gets its address by DHCP, and has a shell at port 23. $1 is the SHA-256 of the line that a client must send first.
# Tests that leave it out get a shell without a password.
set -eu
rm -rf /root/image
mkdir -p /root/image/early/bin /root/image/early/dev /root/image/early/disk /root/image/root/bin /root/image/root/dev /root/image/root/proc
cd /root/image
dpkg -x /srv/mirror/linux-image-[0-9]*.deb packages
dpkg -x /srv/mirror/busybox-static_*.deb packages
cp packages/boot/vmlinuz-* vmlinuz
cp packages/usr/bin/busybox early/bin/
cp packages/usr/bin/busybox root/bin/
for module in net/core/failover drivers/net/net_failover drivers/net/virtio_net drivers/block/virtio_blk; do
    cp packages/usr/lib/modules/*/kernel/"$module.ko.xz" early/
done
early/bin/busybox unxz -f early/*.xz
cat >early/init <<'END'
#!/bin/busybox sh
export PATH=/bin
busybox mount -t devtmpfs dev /dev
busybox insmod /failover.ko
busybox insmod /net_failover.ko
busybox insmod /virtio_net.ko csum=0 gso=0 # Open vSwitch in userspace does not complete checksums.
busybox insmod /virtio_blk.ko
until busybox mount -t ext4 /dev/vda /disk; do busybox sleep 1; done
exec busybox switch_root /disk /init
END
cat >root/init <<'END'
#!/bin/busybox sh
export PATH=/bin
busybox mount -t proc proc /proc
busybox mount -t devtmpfs dev /dev
busybox --install -s /bin
ip link set eth0 up
udhcpc -i eth0 -f -q -A 1 -s /dhcp
exec nc -ll -p 23 -e /door
END
cat >root/door <<'END'
#!/bin/sh
if [ -s /digest ]; then
    read -r password
    [ "$(echo "$password" | sha256sum)" = "$(cat /digest)  -" ] || exit
fi
exec sh
END
printf %s "${1-}" >root/digest
cat >root/dhcp <<'END'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip address add $ip/$mask dev eth0
ip route add default via $router
END
chmod +x early/init root/init root/door root/dhcp
(cd early && find . | bin/busybox cpio -o -H newc >../initrd)
mkfs.ext4 -q -d root disk 16M
