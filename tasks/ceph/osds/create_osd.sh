# shellcheck shell=sh
# Create an OSD on the disk $1, or in a file of $2 bytes if $1 is `file`. Its folder gets its name at the end. An interrupted
# attempt keeps its UUID and its key, so the next one gets the same number from Ceph.
set -e
umask 077
new=/var/lib/ceph/osd/new$(printf '_%s' "$1" | tr / _)
mkdir -p -- "$new"
cd -- "$new"
[ -s new_uuid ] || cat /proc/sys/kernel/random/uuid >new_uuid
[ -s new_key ] || ceph-authtool --gen-print-key >new_key
find . -mindepth 1 ! -name 'new_*' -delete
uuid=$(cat new_uuid) key=$(cat new_key)
if [ "$1" = file ]; then
    fallocate -l "$2" block # a sparse file would kill the OSD when the file system is full
    echo "$2" >file_size
else
    # A name such as /dev/sdb may belong to another disk after the next boot.
    disk=$1
    for link in /dev/disk/by-id/*; do
        if [ "$(readlink -f -- "$link")" = "$1" ]; then disk=$link; fi
    done
    ln -s -- "$disk" block
fi
number=$(printf '{"cephx_secret": "%s"}' "$key" | ceph --connect-timeout=60 osd new "$uuid" -i -)
printf '[osd.%s]\nkey = %s\n' "$number" "$key" >keyring
chown -R ceph: .
chown ceph: block
ceph-osd -i "$number" --mkfs --osd-data "$new" --osd-uuid "$uuid" --keyring "$new/keyring" --setuser ceph --setgroup ceph
sync -f .
mv -T -- "$new" "/var/lib/ceph/osd/ceph-$number"
rm new_uuid new_key
