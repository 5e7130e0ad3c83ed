# shellcheck shell=sh
# Print whether this host has data of Ceph, and then the status of its monitor $1, if that answers.
# An OSD counts as data: a new cluster would not know it.
found=empty
for folder in "/var/lib/ceph/mon/ceph-$1" /var/lib/ceph/osd/ceph-*; do
    if [ -e "$folder" ]; then found=data; fi
done
echo $found
if status=$(timeout 20 ceph daemon "/run/ceph/ceph-mon.$1.asok" mon_status 2>/dev/null); then printf '%s\n' "$status"; fi
