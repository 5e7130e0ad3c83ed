# shellcheck shell=sh
# Give the disks $2... the snapshot $1. rbd ends with 2 if a user has just deleted the disk.
snapshot=$1
shift
for disk; do
    rbd snap create --no-progress -- "$disk@$snapshot" || [ $? = 2 ] || exit
done
