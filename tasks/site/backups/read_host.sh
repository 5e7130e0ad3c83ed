# shellcheck shell=sh
# Print what shows that a host is part of a cloud. $1: the marker of a restore, $2: the record of the last backup, $3: Nova's file with
# the ID of a compute node, $4...: files that only a deployed host has.
show() { [ ! -f "$2" ] || awk -v name="$1" '{ print name, $0 }' "$2" || exit; }
show restore "$1"
show backup "$2"
show compute "$3"
shift 2
for file; do [ ! -e "$file" ] || echo "deployed yes"; done
findmnt --raw --noheadings --output TARGET | sed 's/^/mount /'
if [ -S /run/libvirt/libvirt-sock ]; then
    running=$(ask_libvirt list --uuid) || exit
    for uuid in $running; do echo "running $uuid"; done
fi
