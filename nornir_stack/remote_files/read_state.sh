# shellcheck shell=sh disable=SC2154  # store.sh sets $store and $path
# Print the state and the content of the file $1: KIND|MODE|OWNER:UID|GROUP:GID|SIZE|LINK|STORE|SUM|NOW|PATH,
# a newline, and the bytes.
# SUM is the checksum that write.sh recorded, after its format and a semicolon. $2: the folder of the records.
# Without the bytes if there are more than $3 of them. If $4 is `yes`, NOW is then their checksum.
# A link is followed. If it leads to nothing, the state is that of the link. No output: nothing is at the path.
link='' sum='' skip='' now=''
[ ! -L "$1" ] || link="link"
resolve "$1" && [ -e "$path" ] || {
    [ -z "$link" ] || stat -c '%F|%a|%U:%u|%G:%g|%s|link||||%n' -- "$1"
    exit
}
find_store "$2"
[ ! -r "$store/written$path.sha256" ] || {
    read -r sum rest
    [ "$sum" != '#' ] || { read -r sum _; sum="$rest;$sum"; }
} <"$store/written$path.sha256"
state=$(stat -c '%F|%a|%U:%u|%G:%g|%s' -- "$path") || exit 1
size=${state##*|}
if [ -f "$path" ] && [ "$3" ] && [ "$size" -gt "$3" ]; then skip=yes; fi
if [ "$skip$4" = yesyes ]; then now=$(sha256sum <"$path"); fi
printf '%s\n' "$state|$link|$store|$sum|${now%% *}|$path"
[ -f "$path" ] && [ -z "$skip" ] && exec cat -- "$path"
:
