# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Set the mode $2 and the owner $3 of the file or directory $1.
set -e
resolve "$1" || { echo "the folder of $1 does not exist" >&2; exit 1; }
if [ -d "$path" ]; then
    enter "$path"
    file=.
else
    exec 3<"$path"
    file=/proc/self/fd/3
    require_opened "$file" "$path"
fi
if [ -n "$3" ]; then chown -- "$3" "$file"; fi
if [ -n "$2" ]; then chmod -- "00$2" "$file"; fi # with fewer than five digits, a folder keeps its set-ID bits
