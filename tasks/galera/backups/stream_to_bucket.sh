# shellcheck shell=sh disable=SC2154
# The functions that stream_binlogs.sh needs, for the bucket. The caller sets $store.
put_mark() { printf '%s\n' "$2" | rclone rcat --quiet "$store/$label/stream/$1" && echo stored; }
put_part() { rclone rcat --quiet "$store/$label/stream/$1" <"$2" && echo stored; }
