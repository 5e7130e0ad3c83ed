# shellcheck shell=sh
# frozen_units: print the services whose main process is stopped, as by SIGSTOP. systemd still calls them active.
frozen_units() {
    grep -ls '^State:.T' /proc/[0-9]*/status | cut -d / -f 3 | while read -r pid; do
        unit=$(sed -n 's|^0::.*/\([^/]*\.service\)$|\1|p' "/proc/$pid/cgroup" 2>/dev/null)
        if [ -n "$unit" ] && [ "$(systemctl show -P MainPID -- "$unit")" = "$pid" ]; then echo "$unit"; fi
    done
}
