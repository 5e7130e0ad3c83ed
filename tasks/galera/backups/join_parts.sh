# shellcheck shell=sh
# Join the parts in the folder $1 to binary logs in the folder $2, up to the first part that is missing or damaged. Print that problem.
# The name of a part has the offset of its first byte, and since format 2 its checksum. After a failed upload, two parts can overlap.
# $3: the last log that a backup has, or ''. The stream of the backup before may have left a part of it, or of an earlier one.
join_parts() (
    logs=$PWD/$2 stored=${3##*.}
    cd -- "$1" 2>/dev/null || exit 0
    find . -type f -name '*[0-9]--*' -exec sha256sum -- {} + | while read -r sum name; do
        [ "${name##*_}" = "$sum" ] || rm -- "$name"
    done
    find . -type f -printf '%f %s\n' | sort | while read -r name length; do
        place=${name%--*_*}
        offset=${place##*.}
        offset=${offset#"${offset%%[!0]*}"}
        offset=${offset:-0}
        [ "${place%.*}" = "${log-}" ] || log=${place%.*} size=0
        [ "${log##*.}" -gt "${stored:-0}" ] || continue
        if [ "$offset" -gt "$size" ]; then echo "problem the part of $log from byte $size on is missing or damaged"; break; fi
        [ $((offset + length)) -gt "$size" ] || continue
        tail -c "+$((size - offset + 1))" -- "$name" >>"$logs/$log" || exit
        size=$((offset + length))
    done
)
