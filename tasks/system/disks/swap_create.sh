# shellcheck shell=sh
# Create swap file $1 of $2 bytes. $3 = active: it replaces a file that is in use.
# The new file has another name until it is complete, so a file at $1 without the signature of swap never comes from here.
# The kernel does not rename or replace a swap file in use. Therefore the old file is switched off last.
set -e
new=$(dirname -- "$1")/.$(basename -- "$1").nornir-stack
trap 'rm -f -- "$new"' EXIT
trap 'exit 143' TERM INT HUP
rm -f -- "$new"
(umask 077; : >"$new")
# btrfs swaps only to files without copy-on-write, and only an empty file can lose it (btrfs(5), "swapfile").
if [ "$(stat -f -c %T -- "$new")" = btrfs ]; then chattr +C -- "$new"; fi
# ext2 and ext3 have no fallocate.
fallocate -l "$2" -- "$new" 2>/dev/null ||
    dd if=/dev/zero of="$new" bs=1M count="$(($2 / 1048576))" conv=fsync 2>/dev/null ||
    { echo "cannot write $2 bytes to $new" >&2; exit 1; }
mkswap -- "$new" >/dev/null
priority=
while read -r file _ _ _ number; do # a negative one is the kernel's own choice
    if [ "$file" = "$1" ] && [ "$number" -ge 0 ]; then priority=$number; fi
done </proc/swaps
if [ "$3" = active ]; then swapoff -- "$1"; fi
mv -f -- "$new" "$1"
if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then restorecon -- "$1"; fi
if [ "$3" = active ]; then swapon ${priority:+"--priority=$priority"} -- "$1"; fi
