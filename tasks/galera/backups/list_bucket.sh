# shellcheck shell=sh disable=SC2154
# Print the time, and the manifests of all backups in the bucket. The caller sets $store.
command -v rclone >/dev/null || exit 127
date +%s
timeout 30 rclone cat --contimeout 10s --retries 1 --low-level-retries 2 --include '/*/{manifest.json,stream/until}' "$store"
