# shellcheck shell=sh
# Extend the image that scripts/demo_image.sh has built in /root/image, so that Tempest can log in and look around.
# At each boot the instance reads its name and its key from the metadata service, and runs its user data.
set -eu
cd /root/image
copy() {
    for program; do
        mkdir -p "root${program%/*}"
        cp -L "$program" "root$program"
        for library in $(ldd "$program" | grep -o '/[^ ]*'); do
            mkdir -p "root${library%/*}"
            cp -L "$library" "root$library"
        done
    done
}
copy /usr/sbin/sshd /usr/lib/openssh/sshd-session /usr/lib/openssh/sshd-auth /usr/bin/curl /usr/bin/lsblk /usr/sbin/blkid
copy /usr/sbin/mkfs /usr/sbin/mkfs.ext4 /usr/sbin/mkfs.vfat
mkdir -p root/etc/ssh root/etc/acpi/PWRF root/root/.ssh root/run/sshd root/sys root/tmp root/mnt root/modules root/var/log root/var/run
number=10
for module in virtio-rng evdev button libata ata_piix cdrom sr_mod isofs fat vfat nls_cp437 nls_ascii; do
    early/bin/busybox xzcat "$(find packages -name $module.ko.xz)" >root/modules/$number.ko
    number=$((number + 1))
done
# One test boots from a SCSI disk.
for module in scsi_common scsi_mod sd_mod virtio_scsi; do
    early/bin/busybox xzcat "$(find packages -name $module.ko.xz)" >early/$module.ko
    sed -i "/^until /i busybox insmod /$module.ko" early/init
done
sed -i 's|/dev/vda|/dev/[sv]da|' early/init
(cd early && find . | bin/busybox cpio -o -H newc >../initrd)
ssh-keygen -q -t ed25519 -N '' -f root/etc/ssh/ssh_host_ed25519_key
printf '%s\n' 'HostKey /etc/ssh/ssh_host_ed25519_key' 'StrictModes no' >root/etc/ssh/sshd_config
printf '%s\n' root:x:0:0::/root:/bin/sh sshd:x:1:1::/run/sshd:/bin/false >root/etc/passwd
printf '%s\n' root:x:0: >root/etc/group
printf '%s\n' '#!/bin/sh' 'exec "$@"' >root/usr/bin/sudo
printf '%s\n' '#!/bin/sh' 'sync' 'poweroff -f' >root/etc/acpi/PWRF/00000080
cat >root/dhcp <<'END'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip address add $ip/$mask dev $interface
ip link set $interface mtu ${mtu:-1500}
ip route add default via $router
set -- $staticroutes
while [ $# -gt 1 ]; do ip route add $1 via $2; shift 2; done
for server in $dns; do echo "nameserver $server"; done >/etc/resolv.conf
END
cat >root/init <<'END'
#!/bin/busybox sh
export PATH=/usr/bin:/usr/sbin:/bin
/bin/busybox mount -t proc proc /proc
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
mount -t sysfs sys /sys
mkdir /dev/pts && mount -t devpts pts /dev/pts
for module in /modules/*; do insmod $module; done
acpid
ip link set lo up
ip link set eth0 up
udhcpc -i eth0 -f -q -A 1 -O mtu -O staticroutes -s /dhcp
fetch() { curl -sf -m 20 http://169.254.169.254/latest/$1; }
for _ in $(seq 30); do fetch meta-data/hostname >/etc/hostname && break; sleep 2; done
hostname -F /etc/hostname
fetch meta-data/public-keys/0/openssh-key >/root/.ssh/authorized_keys
fetch user-data >/root/user-data && sh /root/user-data
echo "The instance is ready."
/usr/sbin/sshd
exec nc -ll -p 23 -e sh
END
chmod +x root/init root/dhcp root/usr/bin/sudo root/etc/acpi/PWRF/00000080
rm disk
mkfs.ext4 -q -d root disk 64M
# Tempest takes a file that begins with zeros for a tar archive. ext4 does not use its first sector.
printf 'ext4' | dd of=disk conv=notrunc status=none
# Before a live migration Nova inspects the kernel as if it were a disk. It takes the boot signature for a damaged partition table.
printf '\0\0' | dd of=vmlinuz bs=1 seek=510 conv=notrunc status=none
