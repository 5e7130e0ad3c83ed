# shellcheck shell=sh disable=SC2154  # store.sh sets $store, paths.sh $path, and file_commands.py $format
# Replace the file $1 by stdin. $2: mode, $3: owner, $4: where a copy of the old file goes, or nothing, $5: number of bytes,
# $6: the checksum of the new content, $7: the folder of the records. A later run sees by the record whether others changed the file.
# The temporary file is in the same folder, so the rename is atomic. If anything fails, such as on a full disk, the old file
# survives and the temporary file is deleted. Only root can read the temporary file until it has its final owner and mode.
# After check_transfer.sh, the content is the file $transferred instead of stdin.
set -e
umask 077
resolve "$1" || { echo "the folder of $1 does not exist" >&2; exit 1; }
enter "${path%/*}"
name=./${path##*/}
temporary=$(mktemp -- ./.nornir-stack.XXXXXX)
trap 'rm -f -- "$temporary"' EXIT
trap 'exit 143' TERM INT HUP
[ -z "$transferred" ] || { mv -fT -- "$transferred" "$temporary"; close_stage; }
exec 3<"$temporary"
new=/proc/self/fd/3
require_opened "$new" "${path%/*}${temporary#.}"
if [ -z "$transferred" ]; then
    head -c "$5" >"$new"
    size=$(stat -L -c %s -- "$new")
    [ "$size" = "$5" ] || { echo "received $size of $5 bytes" >&2; exit 1; }
fi
old='' fresh=''
if [ -f "$name" ]; then
    exec 4<"$name"
    old=/proc/self/fd/4
    require_opened "$old" "$path"
    chown --reference="$old" -- "$new"
    if [ -e /sys/fs/selinux/enforce ]; then chcon --reference="$old" -- "$new"; fi
elif [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then
    fresh=yes
fi
if [ -n "$3" ]; then chown -- "$3" "$new"; fi
if [ -n "$old" ] && { [ -z "$2" ] || [ "${2#0}" = "$(stat -L -c %a -- "$old")" ]; }; then
    # cp also copies the ACL. chmod would drop it, and give the rights of its mask to the group (acl(5)).
    cp --attributes-only --preserve=mode -- "$old" "$new"
else
    chmod -- "${2:-0644}" "$new"
fi
sync -- "$new"
exec 3<&- 4<&-
keep_copy "$name" "$4"
# Record the checksum before the file changes. Otherwise a crash between the two steps makes the new file look like one of others.
find_store "$7"
record=$store/written$path.sha256
# If there is no space for it, the next change only keeps a copy too many.
{ { [ -d "${record%/*}" ] || mkdir -p -- "${record%/*}"; } && printf '%s%s  %s\n' "$format" "$6" "$path" >"$record"; } 2>/dev/null || :
mv -fT -- "$temporary" "$name" || {
    if mountpoint -q -- "$path" 2>/dev/null; then echo "$path is a mount point. Change the file that is mounted there, or unmount it." >&2; fi
    case $(lsattr -d -- "$path" 2>/dev/null | cut -d' ' -f1) in
    *i*) echo "$path is immutable. To allow a change, run: chattr -i $path" >&2 ;;
    esac
    exit 1
}
trap - EXIT
sync -- .
if [ "$fresh" = yes ]; then restorecon -- "$path"; fi
