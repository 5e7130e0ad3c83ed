# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Print $3 bytes of the file $1, from the offset $2. If $4 is `sum`, print their checksum instead.
set -e
resolve "$1" && [ -f "$path" ] || { echo "$1 no longer exists" >&2; exit 1; }
exec 3<"$path"
require_opened /proc/self/fd/3 "$path"
part() { dd bs=1M iflag=skip_bytes,count_bytes skip="$1" count="$2" status=none <&3; }
if [ "${4-}" = sum ]; then part "$2" "$3" | print_checksum; else part "$2" "$3"; fi
