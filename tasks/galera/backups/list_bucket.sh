# shellcheck shell=sh disable=SC2154
# Print the time, the other folders of the bucket, and its backups. The caller sets $store and $place.
# The small files are copied into a temporary folder. One that cannot be read stays empty there, and so counts as damaged.
command -v rclone >/dev/null || exit 127
date '+now %s'
ask() { timeout 30 rclone --contimeout 10s --retries 1 --low-level-retries 2 "$@"; }
copy=$(mktemp -d) || exit
trap 'rm -rf -- "$copy"' EXIT
names=$(ask lsf --recursive --max-depth 3 "$store")
status=$?
[ "$status" = 0 ] || [ "$status" = 3 ] || exit "$status" # 3: there is no such folder before the first upload
ask lsf --dirs-only "store:${place%%/*}" 2>/dev/null | grep -v -x -F -- "${place#*/}/" | sed 's/^/folder /'
# The marks of all streams have one key, which opens nothing else. Older ones have the password.
if [ -n "$password" ] && [ -n "$names" ]; then
    (use_stream_key marks "store:$place" && ask copy --max-depth 3 --include '/*/stream/until*' crypt: "$copy")
fi
[ -z "$names" ] || ask copy --ignore-existing --max-depth 3 --include '/*/{manifest.json,stream/until*}' "$store" "$copy"
printf '%s\n' "$names" | grep -E '^[0-9TZ]+-[a-z]+/(|manifest.json|followed-by[^/]*|stream/(until[^/]*|parts[^/]*/))$' |
    while read -r name; do
        mkdir -p -- "$copy/${name%/*}"
        [ -e "$copy/$name" ] || : >"$copy/$name"
    done
# Some stores, such as SeaweedFS, still list the folders of a deleted backup. Without a file, that is not a damaged backup.
for folder in "$copy"/*/; do
    label=$(basename -- "$folder")
    if [ -d "$folder" ] && [ ! -e "$folder/manifest.json" ]; then
        files=$(ask lsf --recursive --files-only "$store/$label") && [ -z "$files" ] && rm -rf -- "$folder"
    fi
done
print_backups "$copy"
