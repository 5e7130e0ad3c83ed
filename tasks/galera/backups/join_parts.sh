# shellcheck shell=sh
# Append the parts in the folder $2 to their binary logs in the folder $1.
# A part has the offset of its first byte in its name. A missing part must not look like the end of a log.
cd -- "$1" || exit
for part in "$2"/*; do
    log=${part##*/}
    offset=${log##*.} log=${log%.*}
    size=$(stat -c %s -- "$log" 2>/dev/null || echo 0)
    if [ "$size" -ne "$offset" ]; then echo "the part of $log from byte $size on is missing" >&2; exit 1; fi
    cat -- "$part" >>"$log" || exit
done
# The copy may end inside an event. mariadb-binlog accepts this in a log that is in use, which is a flag in its first event.
printf '\001' | dd of="$log" bs=1 seek=21 conv=notrunc status=none
