# shellcheck shell=sh disable=SC2154  # stage.sh sets $transferred
# Add $3 bytes of stdin to what has arrived of the file $1, whose content will have the checksum $2. Print the number of bytes that are there.
set -e
open_transfer "$1" "$2"
# With nocache the disk begins to write now, and not when the whole file is synchronized.
dd bs=1M iflag=fullblock,count_bytes count="$3" oflag=nocache status=none >>"$transferred" || { close_stage; exit 1; } # do not leave a full disk
stat -L -c %s -- "$transferred"
