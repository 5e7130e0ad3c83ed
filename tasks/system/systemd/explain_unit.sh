# shellcheck shell=sh
# Print the state of unit $1 and the last $2 lines of its log.
export LC_ALL=C SYSTEMD_COLORS=0
systemctl status --no-pager --full --lines=0 -- "$1" 2>&1
journalctl --no-pager --quiet -o cat -n "$2" -u "$1" 2>&1
:
