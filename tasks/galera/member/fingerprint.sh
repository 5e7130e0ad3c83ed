# shellcheck shell=sh
# Print a checksum that changes whenever a file of data directory $1 changes. Logs do not count as progress.
find -H "$1" -xdev -type f ! -name galera.cache ! -name '*.err' ! -name '*.log' -printf '%s %T@ %p\n' 2>/dev/null | cksum
