# shellcheck shell=sh disable=SC2154  # store.sh sets $store, stage.sh $stage, paths.sh $path, and file_commands.py $format
# Create entries in one folder, and the content of those that are folders. $1: the top of a tree. $2: the folder in it, which is '' or
# begins with a slash. No link in that part is followed. $3: a number for the stage, $4: the folder of the records.
# The first $5 bytes of stdin are the steps, which call programs and the functions below. They are no arguments, which all users
# could see. Each NAME begins with `./`.
# All entries are complete in the stage before one is moved to its place. Unlike write.sh, this needs at most one program for a file,
# because there is no old file whose attributes or content must survive.
set -e
resolve "$1" && [ -d "$path" ] || { echo "the folder $1 does not exist" >&2; exit 1; }
folder=${path%/}$2
find_store "$4"
steps=$(head -c "$5")
umask 077
enter "$folder"
exec 6<.
place=/proc/self/fd/6
stage_path=$folder/.nornir-stack.$3.part
take_stage
trap 'cd -P "$place"; close_stage' EXIT
trap 'exit 143' TERM INT HUP
mkdir -- "$stage/new.part"
cd -P -- "$stage/new.part"

# make_record_folders NAME... If there is no space for the records, the next change only keeps a copy too many.
make_record_folders() {
    for name; do
        shift
        [ -d "$store/written$folder${name#.}" ] || set -- "$@" "$store/written$folder${name#.}"
    done
    [ $# = 0 ] || mkdir -p -- "$@" 2>/dev/null || :
}

# record NAME CHECKSUM
record() { { printf '%s%s  %s\n' "$format" "$2" "$folder${1#.}" >"$store/written$folder${1#.}.sha256"; } 2>/dev/null || :; }

# write_text NAME CHECKSUM TEXT
write_text() {
    printf %s "$3" >"$1"
    record "$1" "$2"
}

# write_stdin NAME CHECKSUM SIZE
write_stdin() {
    head -c "$3" >"$1"
    record "$1" "$2"
}

# sync_files NAME... Parallel calls share the commits of the file system's journal.
sync_files() {
    if [ $# -le 32 ]; then sync -- "$@"; else printf '%s\0' "$@" | xargs -0 -n 32 -P 4 sync --; fi
}

# move NAME...
move() {
    mv -f -t "$place" -- "$@"
    cd -P "$place"
    if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then
        for name; do [ -L "$name" ] || restorecon -R -- "$name"; done
    fi
}

eval "$steps"
sync -- .
rmdir -- "$stage/new.part" "./${stage_path##*/}"
trap - EXIT
