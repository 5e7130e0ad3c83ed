# shellcheck shell=sh
# Print the disks in the trash of the pools $2... that have the snapshot $1, each as its pool, its ID and its name.
snapshot=$1
shift
for pool; do
    disks=$(timeout 300 rbd trash list -- "$pool") || exit
    printf '%s\n' "$disks" | while read -r id name; do
        [ -n "$id" ] || continue
        if rbd snap list --pool "$pool" --image-id "$id" </dev/null | grep -q " $snapshot "; then echo "$pool $id $name"; fi
    done
done
