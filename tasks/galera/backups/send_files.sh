# shellcheck shell=sh
# Send files as a tar stream into the command after the first four arguments.
# $1: folder of this run, $2: folder of the files, $3: the files (names without spaces, may have *), $4: first binary log, if the
# member sends its own logs instead. $3 is their index then. A running server closes its current log first, so that the logs are
# complete. The new log is left out.
run=$1 folder=$2 paths=$3 first=$4; shift 4
export LC_ALL=C
if [ -n "$first" ]; then
    index=$paths paths='' copy='' is_open=''
    ! mariadb --user=root -e 'FLUSH LOCAL BINARY LOGS' 2>/dev/null || is_open=yes
    while read -r name; do
        name=${name##*/}
        [ "$name" != "$first" ] || copy=yes
        [ -z "$copy" ] || paths="$paths $name"
    done <"$index"
    [ -z "$is_open" ] || paths=${paths% *}
fi
cd -- "$folder" || exit
# The receiver verifies all files, and knows which it needs. So a file may be missing, and a stream may grow meanwhile (exit code 1).
# shellcheck disable=SC2086 # one word for each file
{ tar -cf - --ignore-failed-read -T /dev/null -- $paths 2>"$run/tar.log" || [ $? = 1 ] || : >"$run/failed"; } |
    "$@" 2>"$run/way.log" || : >"$run/failed"
[ ! -e "$run/failed" ]
