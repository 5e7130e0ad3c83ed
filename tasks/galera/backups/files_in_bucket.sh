# shellcheck shell=sh disable=SC2034,SC2154
# The functions that check_backups.sh needs, for the backups in the bucket. Only the streams are downloaded. The caller sets $store and $place.
hashed=^stream/
list_files() { rclone lsf --recursive --files-only --format sp --separator ' ' "$store/$1"; }
print_sums() { rclone cat "$store/$1/files.sha256"; }
hash_files() (
    rclone hashsum sha256 --quiet --download ${password:+--filter "- $stream_parts"} --filter '+ /stream/parts*/*' --filter '- **' "$store/$1"
    [ -n "$password" ] || exit 0
    use_stream_key "$1" "store:$place/$1"
    rclone hashsum sha256 --quiet --download --include "$stream_parts" crypt:
)
