# shellcheck shell=sh
# Save the disk $1 with the tags $3, and remove its snapshot $2. This follows restic.sh.
# The format 2 has only the used parts of a disk, and all its snapshots. It ends with the changes after $2, which a restore discards.
rbd info -- "$1@$2" >/dev/null
case $? in 0) ;; 2) exit 0 ;; *) exit 1 ;; esac
restic backup --tag "$3" --stdin-filename disk --stdin-from-command -- rbd export --no-progress --export-format 2 -- "$1" - || exit
rbd snap remove --no-progress -- "$1@$2"
