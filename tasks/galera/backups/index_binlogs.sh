# shellcheck shell=sh
# Verify and index the binary logs of one source, and print their summary. A second call adds only new logs.
# $1: the folder of the received files, $2: the program index_binlog.awk, $3: the folder of this source, $4: the folder of its parts
# or '', $5 and $6: the times around the end of the restore, $7 and $8: the log and the offset at which the replay begins, or '',
# then its logs in backups. The logs in $3 follow these.
export LC_ALL=C TZ=UTC0
umask 077
cd -- "$1" || exit
program=$2 source=$3 parts=$4 low=$5 high=$6 first=$7 start=$8; shift 8
mkdir -p -- "$source" "$source.index" || exit
if [ ! -e "$source.index/joined" ]; then
    last_stored=
    for last_stored; do :; done
    { [ -z "$parts" ] || { join_parts "$parts" "$source" "$last_stored" && rm -rf -- "$parts"; }; } >"$source.index/joined" || exit
fi
future=$(date -d '2 seconds' +%Y%m%d%H%M%S)
echo "future $future"
number_at() { od -A n -t u4 -j "$2" -N 4 -- "$1" | tr -d ' '; }
# A crash, or the end of a copy, can cut the last event. Then its header, if it is there, is consistent and points beyond the file.
is_cut_at() {
    [ $((size - $2)) -ge 19 ] || return 0
    length=$(number_at "$1" $(($2 + 9))) next=$(number_at "$1" $(($2 + 13)))
    [ $(($2 + length)) -gt "$size" ] && { [ "$next" = 0 ] || [ "$next" = $(($2 + length)) ]; }
}
# Indexing changes a flag in the log, so the result is kept for other sources that have it too.
is_as_stored() {
    [ ! -e "$path.verified" ] || return 0
    (cd -- "$label" && grep "  binlogs/$name\$" files.sha256 | sha256sum --check --status) 2>/dev/null && : >"$path.verified"
}
index() {
    table=$source.index/$name
    : >"$table"
    # With this flag of a log in use, mariadb-binlog takes any damage for the end. So the offset of the last event decides.
    printf '\001' | dd of="$1" bs=1 seek=21 conv=notrunc status=none || return
    [ "$name" = "$first" ] && offset=$start || offset=
    # It would reject options under [client] that only other clients accept.
    summary=$(mariadb-binlog --no-defaults --verify-binlog-checksum --base64-output=decode-rows --skip-annotate-row-events -- "$1" \
        2>/dev/null | awk -v table="$table" -v low="$low" -v high="$high" -v future="$future" -v start="$offset" "$program") || return
    last=${summary##*last } end=0
    [ "$last" = 0 ] || end=$((last + $(number_at "$1" $((last + 9)))))
    echo "$end" >>"$table"
    printf '%s\n' "${summary%last *}size $size"
    { [ "$end" != 0 ] && is_cut_at "$1" "$end"; } || echo "problem $name is damaged at byte $end"
}
for path in "$@" "$source"/*; do
    name=${path##*/} label=${path%%/*}
    [ "$path" != "$source/*" ] || break
    size=$(stat -c %s -- "$path" 2>/dev/null)
    summary_file=$source.index/$name.$size
    if [ ! -e "$summary_file" ]; then
        if [ "$label" != "$source" ] && ! is_as_stored; then
            echo "problem $path is missing or damaged"
            exit 0
        fi
        index "$path" >"$summary_file.new" && mv -- "$summary_file.new" "$summary_file" || exit
    fi
    echo "log $path"
    cat -- "$summary_file"
done
cat -- "$source.index/joined"
