# shellcheck shell=sh disable=SC2154  # stage.sh sets $transferred
# Runs before write.sh, and has its arguments. Delete what has arrived for the file $1 and fail, unless it has the checksum $6.
set -e
open_transfer "$1" "$6"
arrived=$(print_checksum <"$transferred")
if [ "$arrived" != "$6" ]; then
    close_stage
    echo "What arrived has the SHA-256 checksum $arrived instead of $6, and was deleted. Check the source, and try again." >&2
    exit 1
fi
