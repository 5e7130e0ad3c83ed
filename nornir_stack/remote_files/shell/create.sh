# shellcheck shell=sh disable=SC2154  # store.sh sets $store, stage.sh $stage, paths.sh $path, and file_commands.py $format
# Create entries of the tree in the folder $1, with the owner $2. $3: the folder of the records, $4: names the stage.
# The first $5 bytes of stdin set the variables text0, text1, ... They are no arguments, which all users could see. Then follow groups:
#   group FOLDER MODE ENTRY...   FOLDER is '' or begins with a slash. An ENTRY has four words:
#   text NAME NUMBER SUM         one of these variables
#   file NAME SIZE SUM           the next bytes of stdin
#   folder NAME - -
#   link NAME TARGET -
# All entries are complete in the stage before one is moved to its place. No link in the tree is followed. Unlike write.sh, this
# needs at most one program for a file, because there is no old file whose attributes or content must survive.
set -e
resolve "$1" && [ -d "$path" ] || { echo "the folder $1 does not exist" >&2; exit 1; }
top=${path%/} owner=$2
find_store "$3"
texts=$(head -c "$5")
eval "$texts"
umask 077
open_stage "$top/$4"
shift 5
trap 'enter "$top"; close_stage' EXIT
trap 'exit 143' TERM INT HUP

prepare() {
    number=0
    while [ $# != 0 ]; do
        number=$((number + 1)) folder=$top$2 mode=$3
        shift 3
        mkdir -- "$stage/$number.part"
        cd -P -- "$stage/$number.part"
        # If there is no space for the records, the next change only keeps a copy too many.
        [ -d "$store/written$folder" ] || mkdir -p -- "$store/written$folder" 2>/dev/null || :
        while [ "${1:-group}" != group ]; do
            case $1 in
            text | file)
                if [ "$1" = text ]; then eval "printf %s \"\$text$3\""; else head -c "$3"; fi >"./$2"
                { printf '%s%s  %s\n' "$format" "$4" "$folder/$2" >"$store/written$folder/$2.sha256"; } 2>/dev/null || :
                ;;
            folder) mkdir -- "./$2" ;;
            link) ln -sT -- "$3" "./$2" ;;
            esac
            shift 4
        done
        [ -z "$owner" ] || with_entries . chown -h -- "$owner" # first, since it removes the set-user-ID bit
        [ -z "$mode" ] || with_entries . chmod -- "$mode"
    done
}

move() {
    number=0
    while [ $# != 0 ]; do
        number=$((number + 1))
        enter "$top$2"
        with_entries "$stage/$number.part" mv -f -t . --
        if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then is_labelled=yes; else is_labelled=; fi
        shift 3
        while [ "${1:-group}" != group ]; do
            [ -z "$is_labelled" ] || [ "$1" = link ] || restorecon -- "./$2"
            shift 4
        done
    done
}

# with_entries FOLDER WORD...: run a command with the entries of a folder as further arguments.
with_entries() {
    listed=$1
    shift
    for entry in "$listed"/* "$listed"/.[!.]* "$listed"/..?*; do
        if [ -e "$entry" ] || [ -L "$entry" ]; then set -- "$@" "$entry"; fi
    done
    "$@"
}

prepare "$@"
# Parallel calls share the commits of the file system's journal.
find "$stage/" -type f -print0 | xargs -0 -r -n 32 -P 4 sync --
move "$@"
sync -- .
