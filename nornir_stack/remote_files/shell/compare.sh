# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Read many files, of which most are as desired. Two programs examine all of these, while read_state.sh needs three for each file.
# $1: a mark, $2: the folder of the records, $3: the limit of read_state.sh. Then follow the path and the desired checksum of each file.
# Print for each file `=` if it has that checksum, or else the output of read_state.sh, and then the mark.
# At the end, print the first line of read_state.sh for each `=`, but without the fields of the record.
# A link that appears after `resolve` can only cause a wrong `=`. Each read of a content and each change checks what it has opened.
mark=$1 records=$2 limit=$3
shift 3
newline='
'

is_plain() { [ ! -L "$1" ] && resolve "$1" && [ -f "$path" ] && [ -r "$path" ]; }

list_plain() {
    while [ $# != 0 ]; do
        ! is_plain "$1" || printf '%s\0' "$path"
        shift 2
    done
}

# has_checksum CHECKSUM. sha256sum escapes a name with a line end, so such a name neither matches nor imitates another line.
has_checksum() {
    case $path in *"$newline"*) return 1 ;; esac
    case $newline$checksums$newline in *"$newline$1  $path$newline"*) ;; *) return 1 ;; esac
}

checksums=$(list_plain "$@" 2>/dev/null | xargs -0 -r sha256sum -- 2>/dev/null)
left=$#
while [ "$left" != 0 ]; do
    if is_plain "$1" && has_checksum "$2"; then
        printf '='
        set -- "$@" "$path"
    elif [ -L "$1" ] || { resolve "$1" && [ -e "$path" ]; }; then
        (read_state "$1" "$records" "$limit" yes) || exit
    fi
    printf %s "$mark"
    shift 2
    left=$((left - 2))
done
[ $# = 0 ] || exec stat -c '%F|%a|%U:%u|%G:%g|%s|||||%n' -- "$@"
