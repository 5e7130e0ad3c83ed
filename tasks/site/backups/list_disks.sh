# shellcheck shell=sh
# Print the disks in the pools $1..., each as POOL/NAME.
for pool; do
    names=$(timeout 60 rbd list -- "$pool") || exit
    for name in $names; do echo "$pool/$name"; done
done
