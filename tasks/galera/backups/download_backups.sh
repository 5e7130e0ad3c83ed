# shellcheck shell=sh disable=SC2154
# Copy the paths $2... of the bucket into folder $1. The caller sets $store.
folder=$1; shift
for path; do set -- "$@" --include "/$path" --include "/$path/**"; shift; done
umask 077
# A file that cannot be decrypted is left out. The checksums then tell whether the restore needs it.
errors=$(rclone copy "$@" -- "$store" "$folder" 2>&1) && exit
printf '%s\n' "$errors" >&2
printf '%s\n' "$errors" | tail -n 1 | grep -q -E 'failed to authenticate decrypted block|not an encrypted file|too short|truncated|bad header|corrupted on transfer|unexpected EOF'
