# shellcheck shell=sh
# Usage: BASE LABEL SUITE PACKAGES MIRROR KEYRING <files.tar     MIRROR is a URL that ends with /debian.
# Build BASE.qcow2, BASE.vmlinuz and BASE.initrd from Debian packages (mmdebstrap(1), mke2fs(8)).
set -e
base=$1 label=$2 suite=$3 packages=$4 mirror=${5%/} keyring=$6
security=${mirror%/debian}/debian-security
# Delete what a killed run left. No build takes an hour, and two hypervisors may share the folder.
find "${base%/*}" -maxdepth 1 -name "${base##*/}.*.new" -mmin +60 -exec rm -rf --one-file-system -- {} +
unpacked=$(mktemp -d "$base.XXXXXX.new")
# dash does not run its EXIT trap after a signal. Gigabytes would stay without the second trap.
trap 'rm -rf --one-file-system -- "$unpacked"' EXIT
trap 'exit 143' TERM INT HUP
cd -- "$unpacked"
cat > files.tar
mmdebstrap --quiet --variant=minbase --mode=root --include="$packages" --keyring="$keyring" \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' --aptopt='Acquire::Languages "none"' "$suite" tree \
    "deb $mirror $suite main" "deb $mirror $suite-updates main" "deb $security $suite-security main" </dev/null
# These must be different in each VM.
rm -f tree/etc/ssh/ssh_host_* tree/etc/hostname tree/etc/resolv.conf tree/var/lib/dbus/machine-id \
    tree/etc/iscsi/initiatorname.iscsi
for timer in apt-daily apt-daily-upgrade; do rm -f "tree/etc/systemd/system/timers.target.wants/$timer.timer"; done
tar -x -f files.tar -C tree --no-same-owner
used=$(du -sm tree | cut -f1)
# The file system grows in the VM. For one of less than 512 MiB, mke2fs would choose blocks of 1 KiB.
mke2fs -q -t ext4 -b 4096 -i 8192 -L "$label" -E lazy_itable_init=1 -m 0 -d tree disk.raw "$((used + used / 8 + 96))M"
qemu-img convert -q -f raw -O qcow2 disk.raw disk.qcow2
cp -L tree/vmlinuz "$base.vmlinuz"
cp -L tree/initrd.img "$base.initrd"
chmod 0644 disk.qcow2 "$base.vmlinuz" "$base.initrd"
sync
# The disk comes last. If it exists, the image is complete.
mv disk.qcow2 "$base.qcow2"
