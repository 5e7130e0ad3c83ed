# shellcheck shell=sh
# Give label $3 to the file system of type $2 on device $1. $4 is its mount point, if it is mounted.
case $2 in
    ext4) exec tune2fs -L "$3" -- "$1" ;;
    xfs) if [ -n "$4" ]; then exec xfs_io -c "label -s $3" "$4"; else exec xfs_admin -L "$3" "$1"; fi ;;
esac
