# shellcheck shell=sh
# Create a file system of type $2 on device $1, with label $3 and UUID $4.
case $2 in
    ext4) exec mkfs.ext4 -q -L "$3" -U "$4" -- "$1" ;;
    xfs) exec mkfs.xfs -q -L "$3" -m "uuid=$4" -- "$1" ;;
esac
