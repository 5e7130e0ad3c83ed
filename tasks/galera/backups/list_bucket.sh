# shellcheck shell=sh disable=SC2154
# Print the time, and the manifests of all backups in the bucket. The caller sets $store and $place.
# Without any, print the other folders of the bucket, because each password has its own.
command -v rclone >/dev/null || exit 127
date +%s
ask() { timeout 30 rclone --contimeout 10s --retries 1 --low-level-retries 2 "$@"; }
files=$(ask cat --include '/*/{manifest.json,stream/until*}' "$store")
status=$?
printf '%s\n' "$files"
[ -n "$files" ] || ask lsf --dirs-only "store:${place%%/*}" 2>/dev/null | grep -v -x -F -- "${place#*/}/" | sed 's/^/folder /'
exit "$status"
