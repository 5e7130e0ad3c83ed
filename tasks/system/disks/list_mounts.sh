# shellcheck shell=sh
# Print the mounts and the swap of this host. In a container, /proc/swaps also has the files of other hosts.
cat /proc/self/mountinfo
[ -r /proc/swaps ] || exit 0
while read -r path rest; do
    if [ "$path" = Filename ] || [ -e "$(printf %s "$path" | sed 's/\\040/ /g')" ]; then printf '%s %s\n' "$path" "$rest"; fi
done </proc/swaps
