# shellcheck shell=sh disable=SC2154  # store.sh sets $store, and paths.sh $path
# Print the state and the content of the file $1: KIND|MODE|OWNER:UID|GROUP:GID|SIZE|LINK|STORE|SUM|NOW|PATH,
# a newline, and the bytes.
# SUM is the checksum that write.sh recorded, after its format and a semicolon. $2: the folder of the records.
# Without the bytes if there are more than $3 of them. If $4 is `yes`, NOW is then their checksum.
# A link is followed. If it leads to nothing, the state is that of the link. No output: nothing is at the path.
# If $5 is `yes`, a link that another user controls is not refused, but counts as one that leads to nothing.
link='' sum='' skip='' now=''
[ ! -L "$1" ] || link="link"
is_followed() { [ "$link$2" != linkyes ] || ! resolve "${1%/*}/" || (resolve "$1" 2>/dev/null); }
is_followed "$1" "${5-}" && resolve "$1" && [ -e "$path" ] || {
    [ -z "$link" ] || stat -c '%F|%a|%U:%u|%G:%g|%s|link||||%n' -- "$1"
    exit
}
find_store "$2"
[ ! -r "$store/written$path.sha256" ] || {
    read -r sum rest
    [ "$sum" != '#' ] || { read -r sum _; sum="$rest;$sum"; }
} <"$store/written$path.sha256"
file=$path opened=''
if [ -f "$path" ] && [ -r "$path" ]; then
    exec 3<"$path"
    file=/proc/self/fd/3
    require_opened "$file" "$path"
fi
state=$(stat ${opened:+-L} -c '%F|%a|%U:%u|%G:%g|%s' -- "$file") || exit 1
size=${state##*|}
case $state in regular*) ;; *) skip=always ;; esac
if [ -z "$skip" ] && [ "$3" ] && [ "$size" -gt "$3" ]; then skip=yes; fi
if [ "$skip$4" = yesyes ] && [ "$opened" ]; then now=$(print_checksum <&3); fi
printf '%s\n' "$state|$link|$store|$sum|$now|$path"
[ -z "$skip" ] || exit 0
[ "$opened" ] || { echo "cannot read $path: Permission denied" >&2; exit 1; }
exec cat <&3
