# shellcheck shell=sh
# shellcheck disable=SC2154  # simulation and newer are set in pending_updates.sh
# This follows stale_services.sh and pending_updates.sh. Print the services whose files the pending updates replace, and who else
# would notice a reboot.
section users-of-updates
if has apt-get; then
    names=$(printf '%s\n' "$simulation" | awk '$1 == "Inst" && $3 ~ /^\[/ { print $2 }')
    list_files() { dpkg-query -L "$@"; }
else
    names=$(printf '%s\n' "$newer" | awk '/^[^ ]/ && NF == 3 { print $1 }')
    list_files() { rpm -ql "$@"; }
fi
if [ "$names" ]; then
    {
        # Older packages list a file of /usr/lib in /lib.
        # shellcheck disable=SC2086  # a package in each line
        { list_files $names 2>/dev/null; grep -Hs ' /' /proc/[0-9]*/maps; } |
            awk 'NF == 1 { files[$1]; files["/usr" $1] } $2 ~ /x/ && $6 in files { sub(/:.*/, ""); if (!seen[$0]++) print }'
        if printf '%s\n' "$names" | grep -qE '^(lib)?python3'; then list_python_maps; fi
    } | name_services
fi
section occupants
cat /proc/[0-9]*/stat 2>/dev/null | awk '
    $2 ~ /^\(qemu-(system|kvm)/ { print "vm", $1 }
    { pid = $1; sub(/.*\) /, ""); if ($5 != 0) print "terminal", pid }' |
    while IFS=' ' read -r kind pid; do
        if [ "$kind" = vm ]; then echo VMs
        elif grep -qsE '/session-[^/]*\.scope|/user@[0-9]*\.service|/sshd?\.service' "/proc/$pid/cgroup"; then echo sessions; fi
    done | sort -u
