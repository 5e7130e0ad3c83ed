# shellcheck shell=sh
# Boot a host again if its container has ended for a reboot: after_exit.sh PYTHON NOTE STATUS
# systemd-nspawn(1) ends with the status 133 for a reboot.
[ "$3" = 133 ] || exit 0
set -- "$1" -P -m nornir_stack.lab.reboot "$2"
# The boot removes the old unit of the container, so it must not run in that unit.
if [ -d /run/systemd/system ]; then exec systemd-run --collect --quiet -- "$@"; fi
exec "$@"
