# shellcheck shell=sh
# Print KEY=VALUE for the facts of a machine that becomes a cloud. Sizes are in KiB.
echo "name=$(uname -n)"
echo "cpus=$(getconf _NPROCESSORS_ONLN)"
echo "memory=$(sed -n 's/^MemTotal: *\([0-9]*\).*/\1/p' /proc/meminfo)"
echo "free=$(for folder in /var/lib/ceph /var/lib/libvirt/images; do
    while ! [ -d "$folder" ]; do folder=${folder%/*}; done
    df -k --output=avail "$folder" | tail -n 1 | tr -d ' '
done | sort -n | head -n 1)"
folder=/var/lib/ceph
while ! [ -d "$folder" ]; do folder=${folder%/*}; done
echo "size=$(df -k --output=size "$folder" | tail -n 1 | tr -d ' ')"
if systemd-detect-virt -q 2>/dev/null; then echo virtual=yes; fi
