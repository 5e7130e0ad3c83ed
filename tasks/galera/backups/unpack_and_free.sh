# shellcheck shell=sh
# Unpack the archive $1 into the folder $2, and delete it. Each piece is freed when it has been read, so the disk needs no room
# for both. A file system that cannot free a part of a file keeps the archive until the end. A backup without data has no archive.
unpack_and_free() {
    [ -f "$1" ] || return 0
    print_and_free "$1" | tar -x -I 'zstd -q' -f - -C "$2" && rm -- "$1"
}

print_and_free() {
    piece=$((8 << 20)) offset=0 size=$(stat -c %s -- "$1")
    while [ "$offset" -lt "$size" ]; do
        dd if="$1" bs="$piece" skip=$((offset / piece)) count=1 iflag=fullblock status=none || return
        fallocate --punch-hole --offset "$offset" --length "$piece" -- "$1" 2>/dev/null
        offset=$((offset + piece))
    done
}
