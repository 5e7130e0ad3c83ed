# shellcheck shell=sh disable=SC2154  # store.sh sets $store, paths.sh $path, and file_commands.py $format
# Runs before write.sh or make_directory.sh, and lets that script run only if the change needs no decision and no copy: nothing is
# at the path, or a file that this library wrote. $1: the folder of the records, $2: the limit of read_state.sh. Then follow the
# arguments of that script. Print `yes` or `no` in a line, and the output of read_state.sh for the old file.
records=$1 limit=$2
shift 2

# is_outdated CHECKSUM: tell whether the file is as this library has left it, and has another checksum.
is_outdated() {
    find_store "$records"
    [ "$1" ] && [ -f "$path" ] && [ -r "$path" ] && [ -r "$store/written$path.sha256" ] || return
    { IFS= read -r version && read -r recorded _; } <"$store/written$path.sha256" || return
    [ "$version" = "${format%?}" ] && [ "$recorded" != "$1" ] && [ "$(sha256sum <"$path")" = "$recorded  -" ]
}

if [ ! -L "$1" ] && { ! resolve "$1" || [ ! -e "$path" ]; }; then
    echo yes
elif [ ! -L "$1" ] && is_outdated "${6-}"; then
    echo yes
    (read_state "$1" "$records" "$limit" yes) </dev/null || exit
else
    echo no
    read_state "$1" "$records" "$limit" yes
    exit
fi
