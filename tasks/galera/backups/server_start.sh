# shellcheck shell=sh disable=SC2086
# Boot ID and start time of the server's process.
pid=$(systemctl show -p MainPID --value "$1")
if [ "${pid:-0}" -gt 0 ] && read -r stat <"/proc/$pid/stat"; then
    set -- ${stat##*) }
    read -r boot </proc/sys/kernel/random/boot_id
    echo "$boot:${20}"
fi
