# shellcheck shell=sh disable=SC2154  # stage.sh sets $stage, and paths.sh $path
# Unpack the archive $1 as the folder $2, which is missing or empty. $3: `yes` leaves out the top folder of the archive, $4: owner,
# $5: the name of the mark. The folder appears complete or not at all, and no other user can reach it while tar works.
set -e
resolve "$1" && [ -f "$path" ] || { echo "$1 does not exist" >&2; exit 1; }
exec 3<"$path"
archive=/proc/self/fd/3
require_opened "$archive" "$path"
case $(od -An -N2 -tx1 "$archive") in *'50 4b') program=unzip ;; *) program=tar ;; esac
command -v "$program" >/dev/null || refuse "$program is not installed. Run system.packages present=$program."
resolve "$2" || { echo "the folder of $2 does not exist" >&2; exit 1; }
name=./${path##*/}
open_stage "$path"
trap close_stage EXIT
trap 'exit 143' TERM INT HUP
new=$stage/folder.part
mkdir -- "$new"
if [ "$program" = tar ]; then
    tar -x -f "$archive" -C "$new" --no-same-owner --no-same-permissions --no-overwrite-dir
else
    unzip -q "$archive" -d "$new" </dev/null
    find "$new" ! -type l -perm /022 -exec chmod go-w -- {} + # unzip ignores the umask
fi
# tar takes a short file of any kind for an empty archive.
[ -n "$(ls -A -- "$new")" ] || refuse "$1 is empty, or is not a tar or zip archive. Check the file."
[ -z "$(find "$new" -type b -o -type c)" ] || refuse "$1 has device files, which would open a device to their owner. Remove them."
if [ "$3" = yes ]; then
    [ "$(find "$new" -mindepth 1 -maxdepth 1 -printf %y)" = d ] ||
        refuse "$1 does not have exactly one folder at its top. Unpack it without strip."
    mv -T -- "$(find "$new" -mindepth 1 -maxdepth 1)" "$stage/top.part"
    new=$stage/top.part
fi
rm -f -- "$new/$5" # the archive could have a link there
: >"$new/$5"
if [ -d "$name" ]; then
    chown --reference="$name" -- "$new"
    chmod --reference="$name" -- "$new"
fi
[ -z "$4" ] || chown -R -P -h -- "$4" "$new"
sync -f -- "$new"
mv -T -- "$new" "$name"
sync -- .
if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then restorecon -R -- "$path"; fi
