# shellcheck shell=sh
# Print a block about the host, and then one with the properties $1 for each of the units $2... It needs frozen_units.sh.
properties=$1
shift
echo "Now=$(date +%s)"
echo "Frozen=$(frozen_units | tr '\n' ' ')"
echo "Sockets=$(systemctl list-units --plain --no-legend --no-pager --type=socket --state=active | cut -d ' ' -f 1 | tr '\n' ' ')"
systemctl show --no-pager --timestamp=unix -p SystemState,UserspaceTimestamp
echo
systemctl show --no-pager --timestamp=unix -p "$properties" -- "$@"
