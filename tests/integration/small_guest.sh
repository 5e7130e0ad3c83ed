# shellcheck shell=sh
# Build /root/guest/vmlinuz and initrd: a guest of 12 MB that gets its address by DHCP, and answers with it at ports 3306 and 3307.
set -eu
mkdir -p /root/guest/root/bin /root/guest/root/proc /root/guest/root/dev
cd /root/guest
dpkg -x /srv/mirror/linux-image-[0-9]*.deb packages
dpkg -x /srv/mirror/busybox-static_*.deb packages
cp packages/boot/vmlinuz-* vmlinuz
cp packages/usr/bin/busybox root/bin/
for module in net/core/failover drivers/net/net_failover drivers/net/virtio_net; do
    cp packages/usr/lib/modules/*/kernel/"$module.ko.xz" root/
done
cd root
bin/busybox unxz -f ./*.xz
cat >init <<'END'
#!/bin/busybox sh
export PATH=/bin
busybox mount -t proc proc /proc
busybox --install -s /bin
mount -t devtmpfs dev /dev
insmod /failover.ko
insmod /net_failover.ko
insmod /virtio_net.ko csum=0 gso=0 # Open vSwitch in userspace does not complete checksums.
ip link set eth0 up
udhcpc -i eth0 -f -q -A 1 -s /dhcp
# Like keepalived: 10.1.0.13 has the virtual IP, and 10.1.0.12 takes it while the other one does not answer.
while sleep 2; do
    if grep -q 10.1.0.13 /address || { grep -q 10.1.0.12 /address && ! ping -c 1 -W 5 10.1.0.13; }; then
        ip address add 10.1.0.5/32 dev eth0
        arping -U -c 1 -I eth0 10.1.0.5
    else
        ip address del 10.1.0.5/32 dev eth0
    fi
done >/dev/null 2>&1 &
nc -ll -p 3307 -e cat /address &
nc -ll -p 3306 -e cat /address
END
cat >dhcp <<'END'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip address add $ip/$mask dev eth0
ip route add default via $router
echo $ip >/address
END
chmod +x init dhcp
find . | bin/busybox cpio -o -H newc >../initrd
