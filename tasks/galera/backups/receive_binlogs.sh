# shellcheck shell=sh
# Let the members add to the stream in the folder $1, which is LABEL/stream. They can read, replace and delete nothing.
# $2: the address at which socat listens, then the members that copy their logs besides that of the backup.
# socat starts this file again for each connection. A request is a header of 512 bytes with a path and a length, and then that file.
# A server for files that only appends would not do: a new part could take the place of an old one in a restore, and marks must move.
folder=$1 listen=$2; shift 2
export LC_ALL=C
umask 077
if [ -z "${IS_CONNECTED-}" ]; then
    export IS_CONNECTED=yes
    mkdir -p -- "$folder" && rm -f -- "$folder"/.incoming.* && exec socat -T 120 -t 120 "$listen" "EXEC:/bin/sh $0"
    exit
fi
# socat would drop the answer of a script that fails.
refuse() { echo "refused: $1"; exit 0; }
matches() { printf '%s\n' "$1" | grep -q -x -E -- "$2"; }
number='(0|[1-9][0-9]{0,17})' position="(-1|$number)" sum='[0-9a-f]{64}' log='[[:alnum:]_][^/[:space:]]*\.[0-9]+'
most=34000000 # a part of 32 MiB, encrypted
most_reserve=$((2 << 30))

# Parts leave a twentieth of the file system to the host, or $most_reserve if that is less. The same share of its inodes stays free.
# Each other transfer counts with its largest size, because it may not have written anything yet.
has_room() {
    sizes=$(stat -f -c '%a %b %S %d %c' .) || return
    # shellcheck disable=SC2086 # five numbers
    set -- $sizes
    free=$(($1 * $3)) reserve=$(($2 * $3 / 20)) free_inodes=$4 inodes=$5
    [ "$reserve" -le "$most_reserve" ] || reserve=$most_reserve
    set -- .incoming.*
    [ $((free - length - ($# - 1) * most)) -ge "$reserve" ] && [ "$free_inodes" -ge $((inodes / 20)) ]
}

# The member reads the answer only after it has sent all.
discard() {
    head -c "$length" >/dev/null
    refuse "$1"
}

# A restore joins the parts in the order of their names, and takes each byte from the first part that has it.
add_part() {
    name=${path#*/} parts=${path%%/*}
    matches "$name" "$log\\.[0-9]{12}--${number}_${number}_${number}_${position}_${position}_$sum(\\.bin)?" || refuse "wrong name of a part"
    mkdir -p -- "$parts" || exit
    last=$(find "$parts" -type f -printf '%f\n' | sed 's/\.bin$//' | sort | tail -n 1)
    if ! printf '%s\n' "$last" "${name%.bin}" | sort -C -u; then
        echo "has $last"
        exit
    fi
    mv -T -- "$incoming" "$path" && sync -- "$parts"
}

# A mark never goes back, because a restore would end there.
move_mark() {
    read -r mark <"$incoming"
    label=${folder%/*}
    matches "$mark" "stream 2 ${label##*/} $number $position $log $number $number $number $sum" || refuse "wrong format of a mark"
    [ "$(printf '%s\n' "${mark% *}" | sha256sum | cut -c 1-64)" = "${mark##* }" ] || refuse "the mark is damaged"
    # shellcheck disable=SC2046 # the time and the position of both marks
    set -- $(printf '%s\n' "$mark" | cut -d ' ' -f 4,5) $(cut -d ' ' -f 4,5 -- "$path" 2>/dev/null)
    if [ "$1" -lt "${3:-0}" ] || [ "$2" -lt "${4:--1}" ]; then return 0; fi
    printf '%s\n' "$mark" >"$incoming" && sync -- "$incoming" && mv -T -- "$incoming" "$path"
}

cd -- "$folder" || exit
header=$(dd bs=512 count=1 iflag=fullblock status=none | tr -cd '[:print:]')
path=${header%% *} length=${header##* } action=
for member in "" "$@"; do
    case $path in
        "parts${member:+.$member}"/*) action=add_part ;;
        "until${member:+.$member}") action=move_mark ;;
    esac
done
{ matches "$length" "$number" && [ "$length" -le "$most" ]; } || refuse "wrong length"
[ -n "$action" ] || discard "unknown path"
incoming=$(mktemp .incoming.XXXXXXXX) || discard "the storage host cannot write"
trap 'rm -f -- "$incoming"' EXIT
trap exit HUP PIPE TERM
if [ "$action" = add_part ]; then
    has_room || discard "the disk of the storage host is almost full. Delete files or extend it."
else # a mark takes no further room, and lets a restore use the last parts
    [ "$length" -le 512 ] || discard "wrong format of a mark"
fi
{ head -c "$length" >"$incoming" && sync -- "$incoming"; } || refuse "the storage host cannot write"
[ "$(stat -c %s -- "$incoming")" = "$length" ] || refuse "the file is incomplete"
exec 9<.
flock 9 && "$action" && echo stored
