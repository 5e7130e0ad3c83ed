# shellcheck shell=sh
# Usage: FOLDER...   Print the file system that has each folder or will have it, the VMs, and the sizes of the files of Ceph.
for folder; do
    while ! [ -d "$folder/" ]; do folder=${folder%/*}; done
    echo "space $(stat -c %d -- "$folder/") $(stat -f -c '%a %b %S' -- "$folder/")"
done
for file in /etc/libvirt/qemu/*.xml; do
    if [ -f "$file" ]; then echo "vm $(basename -- "$file" .xml)"; fi
done
for file in /var/lib/ceph/osd/*/block; do
    if [ -f "$file" ] && [ ! -L "$file" ]; then stat -c 'osd %s' -- "$file"; fi
done
