# shellcheck shell=sh disable=SC2154  # store.sh sets $store, stage.sh $stage, paths.sh $path, and file_commands.py $format
# Create entries in several old folders, and the content of those that are folders. $1: the folder of the records.
# The first $2 bytes of stdin are the steps, which call programs and the functions below. They are no arguments, which all users
# could see. Each NAME begins with `./`.
# Then follow three arguments for each old folder: the top of a tree; the folder in it, which is '' or begins with a slash, and in
# which no link is followed; and a number for its stage.
# All entries are complete in the stages before one is moved to its place. Unlike write.sh, this needs at most one program for a file,
# because there is no old file whose attributes or content must survive.
set -e
find_store "$1"
steps=$(head -c "$2")
shift 2
umask 077
count=0 places='' stages='' contents=''

# hold TOP FOLDER NUMBER...: open each folder and its stage, and then run the steps. A shell has few descriptors, so a subshell waits
# in each folder. Its entries in /proc are handles that no other user can redirect, and one program can work on all of them.
# The steps have the path of the first folder as $folder1, its handle as $place1, that of its new content as $content1, and so on.
hold() {
    resolve "$1" && [ -d "$path" ] || { echo "the folder $1 does not exist" >&2; exit 1; }
    folder=${path%/}$2
    enter "$folder"
    stage_path=$folder/.nornir-stack.$3.part
    take_stage
    read -r holder _ </proc/self/stat
    place=/proc/$holder/cwd content=/proc/$holder/fd/5/new.part count=$((count + 1))
    eval "folder$count=\$folder place$count=\$place content$count=\$content"
    places="$places $place" stages="$stages $place/${stage_path##*/}" contents="$contents $content"
    shift 3
    trap close_stage EXIT
    trap 'exit 143' TERM INT HUP
    if [ $# = 0 ]; then (run_steps); else (hold "$@"); fi
    trap - EXIT
}

# shellcheck disable=SC2086  # lists of handles
run_steps() {
    mkdir -- $contents
    eval "$steps"
    sync -- $places
    rmdir -- $contents $stages
}

# use FOLDER PLACE CONTENT: choose the folder of the next names.
use() {
    folder=$1 place=$2
    cd -P -- "$3"
}

# make_record_folders PATH... If there is no space for the records, the next change only keeps a copy too many.
make_record_folders() {
    for name; do
        shift
        [ -d "$store/written$name" ] || set -- "$@" "$store/written$name"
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

# sync_files PATH... For many files, one pass over the file system does most of the work, and otherwise parallel calls share the
# commits of its journal. Each file is synchronized in any case, since only that reports its errors.
sync_files() {
    if [ $# -le 32 ] || { has_little_to_write && sync -f -- "$1" 2>/dev/null; }; then
        sync -- "$@"
    else
        printf '%s\0' "$@" | xargs -0 -n 32 -P 4 sync --
    fi
}

# has_little_to_write: tell whether less than 32 MiB of all programs wait for the disks.
has_little_to_write() {
    waiting=0
    while read -r key kibibytes _; do
        case $key in Dirty: | Writeback:) waiting=$((waiting + kibibytes)) ;; esac
    done </proc/meminfo
    [ "$waiting" -lt 32768 ]
}

# move NAME...
move() {
    mv -f -t "$place" -- "$@"
    cd -P "$place"
    if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then
        for name; do [ -L "$name" ] || restorecon -R -- "$name"; done
    fi
}

hold "$@"
