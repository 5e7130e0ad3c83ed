# shellcheck shell=sh
# Kill the server of these units. The first command keeps systemd from a restart.
systemctl stop --no-block "$@"
systemctl kill --signal=KILL "$@" 2>/dev/null
timeout 45 systemctl stop "$@"
status=$?
if [ $status = 124 ]; then
    echo "The server is killed, and no longer holds up the others. But it cannot end, because it waits for a disk." >&2
    echo "Repair the disk or reboot this host, and then run galera.recover." >&2
fi
exit $status
