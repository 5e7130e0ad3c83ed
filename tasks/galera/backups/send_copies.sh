# shellcheck shell=sh
# Send backups with the checksums of their stored files as a tar stream into the command after the first three arguments.
# $1: folder of this run, $2: folder of the cluster, $3: the labels.
run=$1 folder=$2 labels=$3; shift 3
export LC_ALL=C
cd -- "$folder" || exit
# The streams and the note about a successor describe only this store.
# shellcheck disable=SC2086 # one word for each label
find $labels -type f ! -path '*Z-*/stream/*' ! -name 'followed-by.*' -print0 >"$run/names" 2>"$run/find.log" || exit
xargs -0 sha256sum -- <"$run/names" >"$run/copies.sha256" 2>"$run/sums.log" || exit
{ tar -cf - --null -T "$run/names" -C "$run" copies.sha256 2>"$run/tar.log" || : >"$run/failed"; } |
    "$@" 2>"$run/way.log" || : >"$run/failed"
[ ! -e "$run/failed" ]
