# shellcheck shell=sh
# Print the state of the swap file $1 and of the space around it, in bytes.
PATH=$PATH:/usr/sbin:/sbin
directory=$(dirname -- "$1")
[ -d "$directory" ] || exit 0
findmnt -n -r -b -o FSTYPE,AVAIL,TARGET -T "$directory" | {
    read -r type free target
    printf 'filesystem=%s\nfree=%s\nmount=%s\n' "$type" "$free" "$target"
}
if [ -e "$1" ] || [ -L "$1" ]; then
    stat --printf='kind=%F\nsize=%s\nmode=%a %U\n' -- "$1"
    printf 'allocated=%s\nsignature=%s\n' "$(($(stat -c %b -- "$1") * 512))" "$(blkid -p -o value -s TYPE -- "$1")"
fi
used=0 unused=0
while read -r file _ size pages _; do
    if [ "$file" = "$1" ]; then used=$((pages * 1024)) unused=$((size - pages)); echo active=yes; fi
done </proc/swaps
# The memory and the other swap space that can take the pages of this file.
room=0
while read -r key value _; do
    case $key in MemAvailable: | SwapFree:) room=$((room + value)) ;; esac
done </proc/meminfo
printf 'used=%s\nroom=%s\n' "$used" "$(((room - unused) * 1024))"
