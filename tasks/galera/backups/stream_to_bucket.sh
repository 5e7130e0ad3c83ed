# shellcheck shell=sh disable=SC2034,SC2154
# The functions that stream_binlogs.sh needs, for the bucket. The caller sets $store and $place.
# The next line of the standard input is the key of the marks.
read -r mark_key
put_mark() (
    password=$mark_key
    [ -z "$password" ] || use_crypt "store:$place"
    printf '%s\n' "$2" | rclone rcat --quiet "$store/$label/stream/$1" && echo stored
)
put_part() { rclone rcat --quiet "$store/$label/stream/$1" <"$2" && echo stored; }
