# shellcheck shell=sh disable=SC2154
# Copy the paths $2... of the bucket into folder $1. The caller sets $store and $place.
folder=$1; shift
umask 077
# A file that cannot be decrypted is left out. The checksums then tell whether the restore needs it.
download() {
    errors=$(rclone copy "$@" 2>&1) && return
    printf '%s\n' "$errors" >&2
    printf '%s\n' "$errors" | tail -n 1 |
        grep -q -E 'failed to authenticate decrypted block|not an encrypted file|too short|truncated|bad header|corrupted on transfer|unexpected EOF'
}
download_parts() (
    use_stream_key "${1%%/*}" "store:$place"
    download --filter "+ /$1/${stream_parts#*/}" --filter '- **' -- crypt: "$folder"
)
for path; do
    case $path in */stream/*) [ -z "$password" ] || download_parts "$path" || exit ;; esac
    set -- "$@" --filter "+ /$path" --filter "+ /$path/**"
    shift
done
download ${password:+--filter "- $stream_parts"} "$@" --filter '- **' -- "$store" "$folder"
