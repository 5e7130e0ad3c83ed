# shellcheck shell=sh
# Print when the unit $1 last began to start, and then when each of the files $2... was written.
export LC_ALL=C
unit=$1; shift
systemctl show --timestamp=us+utc -p InactiveExitTimestamp --value -- "$unit"
print_times "$@"
