# shellcheck shell=sh disable=SC2154
# Decrypt the backups in folder $1.
# A file that cannot be decrypted is deleted. The checksums then tell whether the restore needs it.
umask 077
command -v rclone >/dev/null || exit
for stream in "$1"/*/stream; do
    [ -d "$stream" ] || continue
    backup=${stream%/*}
    (use_stream_key "${backup##*/}" "$backup" && rclone move --quiet --retries 1 --include "$stream_parts" -- crypt: "$backup")
done
use_crypt "$1"
rclone move --quiet --retries 1 -- crypt: "$1"
find "$1" -type f -name '*.bin' -delete
