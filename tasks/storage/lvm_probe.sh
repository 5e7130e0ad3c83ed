# shellcheck shell=sh
# Print the physical volumes, volume groups and logical volumes. Sizes are in bytes.
PATH=$PATH:/usr/sbin:/sbin
report() { program=$1; shift; "$program" --noheadings --separator '|' --units b --nosuffix --readonly "$@"; }
physical=$(report pvs -o pv_name,vg_name) || exit
groups=$(report vgs -o vg_name,vg_free) || exit
logical=$(report lvs -o vg_name,lv_name,lv_size) || exit
rows() { printf '%s\n' "$1" | sed 's/^ *//; /^$/d'; }
# LVM names the devices of multipath and LUKS by a link. The kernel's name identifies the disk.
rows "$physical" | while IFS='|' read -r device group; do echo "pv|$(readlink -f -- "$device")|$group"; done
rows "$groups" | sed 's/^/vg|/'
rows "$logical" | sed 's/^/lv|/'
