# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Describe the folder $1. Its links are not followed. The arguments after $2 are options and tests of find(1) that limit the search.
# Each field ends with a NUL byte: the resolved path; four fields for each entry; an empty one; and the checksum of each regular file
# that the $2 bytes of stdin name as ./PATH in a line. They travel during the listing. No output: the folder does not exist.
size=$2
resolve "$1" && [ -e "$path" ] || exec head -c "$size" >/dev/null
[ -d "$path" ] || refuse "$1 is not a folder. Move it away, or choose another path."
enter "$path"
shift 2
printf '%s\0' "$path"
# find(1) looks up the names of the owner for each entry, which takes most of its time. So they are left out if the folder has the same.
owner=$(stat -c %u:%g .) || exit 1
find . -ignore_readdir_race \( "$@" -prune -o -true \) \
    \( ! -path . -uid "${owner%:*}" -gid "${owner#*:}" -printf '%y|%m||%U||%G|%D\0%s\0%P\0%l\0' \
    -o -printf '%y|%m|%u|%U|%g|%G|%D\0%s\0%P\0%l\0' \) || exit 1
printf '\0'
# A file without a checksum counts as different, and the next step names the reason.
head -c "$size" | {
    find . -ignore_readdir_race "$@" -prune -o -type f -print0 | LC_ALL=C grep -z -F -x -f /proc/self/fd/3 | xargs -0 -r sha256sum -z --
} 3<&0
exit 0
