# shellcheck shell=sh
# Wait up to $3 tenths of a second until unit $2 has ended. Succeed if it has received file $1.
attempt=0
while systemctl is-active --quiet "$2" && [ "$attempt" -lt "$3" ]; do attempt=$((attempt + 1)); sleep 0.1; done
[ -e "$1.received" ] && rm -f -- "$1.received"
