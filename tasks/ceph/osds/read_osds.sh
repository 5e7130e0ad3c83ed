# shellcheck shell=sh
# Print the OSDs of this host, the clusters of cephadm, and the space below /var/lib/ceph.
for folder in /var/lib/ceph/osd/ceph-*; do
    [ -d "$folder" ] || continue
    place='file'
    if [ -L "$folder/block" ]; then place=$(readlink -m -- "$folder/block"); fi
    # The folder of an OSD of ceph-volume is empty while that OSD is not active.
    fsid=$(cat -- "$folder/ceph_fsid" 2>/dev/null) || fsid=unknown
    size=$(cat -- "$folder/file_size" 2>/dev/null) || size=0
    echo "osd ${folder##*-} $fsid $place $size"
done
for file in /var/lib/ceph/osd/*/block; do
    if [ -f "$file" ] && [ ! -L "$file" ]; then stat -c 'allocated %s' -- "$file"; fi
done
for folder in /var/lib/ceph/*-*-*-*-*; do
    if [ -d "$folder" ]; then echo "cephadm ${folder##*/}"; fi
done
folder=/var/lib/ceph/osd
while [ ! -d "$folder" ]; do folder=${folder%/*}; done
stat -f -c 'space %a %b %S' -- "$folder"
