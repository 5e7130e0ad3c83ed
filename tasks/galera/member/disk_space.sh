# shellcheck shell=sh
# Print the size of a data directory in KiB, whether a disk is mounted there, and the version of the server program.
# Arguments: DATADIR TABLESPACE
if [ -d "$1" ]; then
    size=$(du -D -s -k -c -- "$1" "$2" 2>/dev/null | tail -n 1)
    echo "size ${size%%[!0-9]*}"
fi
if mountpoint -q -- "$(readlink -m -- "$1")"; then echo "mounted yes"; fi
program=$(command -v mariadbd || command -v mysqld) && "$program" --no-defaults --version | sed 's/^.*Ver /version /'
:
