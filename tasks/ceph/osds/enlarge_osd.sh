# shellcheck shell=sh
# Enlarge the file of OSD $1 to $2 bytes. `file_size` is written last, so the next run completes an interrupted one.
set -e
folder=/var/lib/ceph/osd/ceph-$1
is_active() { timeout 10 ceph daemon "/run/ceph/ceph-osd.$1.asok" status 2>/dev/null | grep -q '"state": "active"'; }
fallocate -l "$2" -- "$folder/block"
systemctl stop "ceph-osd@$1"
expanded=0
ceph-bluestore-tool bluefs-bdev-expand --path "$folder" || expanded=$?
systemctl start "ceph-osd@$1"
[ $expanded = 0 ] || exit $expanded
echo "$2" >"$folder/file_size"
# An OSD that was full stays in the state `preboot` after its first start with more space (seen with Ceph 18.2.7).
for _ in $(seq 20); do
    if is_active "$1"; then exit 0; fi
    sleep 1
done
systemctl restart "ceph-osd@$1"
