# shellcheck shell=sh disable=SC2154  # stage.sh sets $transferred
# Add stdin to what has arrived of the file $1, whose content will have the checksum $2. Print the number of bytes that are there.
set -e
open_transfer "$1" "$2"
cat >>"$transferred" || { close_stage; exit 1; } # do not leave a full disk
stat -L -c %s -- "$transferred"
