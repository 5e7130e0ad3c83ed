# shellcheck shell=sh
# The server's errors since this start. Only rsync reports a full disk. A port in use is only a warning. The last step of an SST
# has a separate log.
journalctl -u "$1" -n 400 --no-pager -o cat 2>/dev/null |
    grep -E '\[ERROR\]|FATAL|No space left on device|Address already in use' | tail -n 6
grep -s 'Error: ' "$2/mariabackup.move.log"
