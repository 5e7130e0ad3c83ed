# shellcheck shell=sh
# shellcheck disable=SC3013  # dash, bash and busybox all have -ef
# Print the services that run a program or library which an update has replaced, and "qemu" for such VMs.

# name_services: read paths of /proc/PID/maps. Containers, sessions and jobs that end by themselves are no services of this host.
name_services() {
    while read -r maps; do
        [ "${maps%/maps}/ns/pid" -ef /proc/self/ns/pid ] || continue
        # Without pam_systemd, logins stay in the service of sshd, also ours. Only the listener is a child of init.
        if grep -qsE '/sshd?\.service' "${maps%/maps}/cgroup" && ! grep -qs '^PPid:.1$' "${maps%/maps}/status"; then continue; fi
        sed -n -e 's|.*/machine-qemu.*|qemu|p' -e '/user@[0-9]*\.service/d' -e 's|.*/\([^/]*\.service\).*|\1|p' \
            "${maps%/maps}/cgroup" 2>/dev/null
    done | sort -u | while read -r unit; do
        [ "$(limit 10 systemctl show --value -p ActiveState -- "$unit")" = activating ] || printf '%s\n' "$unit"
    done
}
list_python_maps() { grep -lsE '/(lib)?python3[.0-9]*(\.so[.0-9]*)?$' /proc/[0-9]*/maps; }
# Python closes the files of its modules. So a process counts if it is older than the last update of any package of Python.
list_old_python_maps() {
    updated=$(cat /var/log/dpkg.log.1 /var/log/dpkg.log /var/log/dnf.rpm.log 2>/dev/null |
        sed -n -e 's/ upgrade \(lib\)\{0,1\}python3.*//p' -e 's/ [A-Z]* Upgraded: python3.*//p' | tail -n 1)
    [ "$updated" ] || return 0
    updated=$(date -d "$updated" +%s) || return 0
    # dpkg writes local times. After a change of the time zone or the clock, no restart could be later than that.
    [ "$updated" -le "$(date +%s)" ] || return 0
    since_boot=$((updated - $(sed -n 's/^btime //p' /proc/stat)))
    for maps in $(list_python_maps); do
        # Field 22 is the start, in hundredths of a second. Both clocks are rounded down to seconds.
        started=$(sed 's/.*) //' "${maps%/maps}/stat" 2>/dev/null | cut -d ' ' -f 20)
        if [ "$started" ] && [ $((started / 100 + 1)) -lt "$since_boot" ]; then echo "$maps"; fi
    done
}
{
    # Only code counts. Services also map data that is often rebuilt, such as locales and the index of the kernel's modules.
    grep -lsE '^[^ ]* ..x. .* /(usr/)?(lib|bin|sbin)[^ ]* \(deleted\)$' /proc/[0-9]*/maps
    list_old_python_maps
} | name_services
