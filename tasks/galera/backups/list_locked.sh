# shellcheck shell=sh disable=SC2154
# Print the manifests' names and the notes in the folders $@ of the bucket, which have other passwords. The caller sets $place.
ask() { timeout 30 rclone --contimeout 10s --retries 1 --low-level-retries 2 "$@"; }
print_lines() { printf '%s\n' "$2" | while read -r line; do printf '%s%s\n' "$1" "$line"; done; }
for folder; do
    files=$(ask lsf --recursive --files-only --max-depth 2 "store:${place%%/*}/$folder") || [ $? = 3 ] || exit 1 # 3: it is gone
    [ -n "$files" ] || continue
    notes=$(ask cat --max-depth 1 --include '/owner.*' "store:${place%%/*}/$folder") || exit
    print_lines "file $folder/" "$files"
    print_lines "note $folder/" "$notes"
done
