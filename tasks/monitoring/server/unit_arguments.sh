# shellcheck shell=sh
# Prints the arguments of the unit's process.
pid=$(systemctl show -p MainPID --value "$1")
[ "${pid:-0}" = 0 ] || tr '\0' '\n' <"/proc/$pid/cmdline"
