# shellcheck shell=sh
# Print the disks in the pools $2... that have the snapshot $1, each as POOL/NAME@SNAPSHOT.
snapshot=$1
shift
for pool; do
    disks=$(timeout 300 rbd list --long -- "$pool") || exit
    printf '%s\n' "$disks" | while read -r name _; do
        case $name in *"@$snapshot") echo "$pool/$name" ;; esac
    done
done
