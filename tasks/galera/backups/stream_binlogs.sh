# shellcheck shell=sh disable=SC2154
# Copy what is new in the binary logs of this member to a store, every $pause seconds. docs/reference/galera-backups.md has the formats.
# The caller sets $pause, and defines `put_mark PATH TEXT` and `put_part PATH FILE`, which print `stored` or another answer.
# $1: label of the backup that the logs continue, $2: the first log to copy, $3: the folder of the logs, $4: their index,
# $5: a file for the state, so that a restart continues, $6: the name of this member, unless it made the backup.
label=$1 log=$2 data=$3 index=$4 state=$5 member=$6
parts=parts${member:+.$member} until=until${member:+.$member}
format=2 most=33554432
umask 077
# All commits before the time $complete, and up to the seqno $reached, are in the first $count parts.
offset=0 id=- complete=0 reached=-1 count=0 total=0
if [ "$(cut -d ' ' -f 1 -- "$state" 2>/dev/null)" = "$label" ]; then
    read -r _ log offset id complete reached count total _ <"$state"
else
    rm -f -- "$state"
fi
save() { echo "$label $log $offset $id $complete $reached $count $total $format" >"$state.new" && mv -- "$state.new" "$state"; }
is_stored() {
    [ "$1" != stored ] || return 0
    echo "The store has not taken a file: ${1:-no answer}" >&2
    return 1
}
# Continue after the part with the name $1. The store is ahead if its answer was lost, or the last state of this member.
skip_to() {
    words=$(printf '%s\n' "$1" | sed -n -E 's/^([^/ ]+)\.0*([0-9]+)--([1-9][0-9]*)_([1-9][0-9]*)_.*/\1 \2 \3 \4/p')
    [ -n "$words" ] || return
    stored_log=${words%% *}
    [ "$stored_log" = "$log" ] || log=$stored_log id=-
    # shellcheck disable=SC2086 # the offset, the number and the length
    set -- ${words#* }
    offset=$(($1 + $3)) count=$2 total=$((total + $3))
    save
}
# Tell the store that it has all commits before the time $1, and up to the seqno $2.
mark() {
    text="stream $format $label $1 $2 $log $offset $count $total"
    is_stored "$(put_mark "$until" "$text $(echo "$text" | sha256sum | cut -c 1-64)")"
}
# Print the log after $log, or nothing if $log is the current one. Fail if the index does not have $log.
following() {
    found=
    while read -r name; do
        name=${name##*/}
        if [ -n "$found" ]; then echo "$name"; return; fi
        [ "$name" != "$log" ] || found=yes
    done <"$index"
    [ -n "$found" ]
}
# After a complete state transfer or a restore, another log can have the same name. The first 17 bytes have the time of its creation.
lost() {
    echo "$log is missing, or does not continue $label. Run galera.backup to start again." >&2
    exit 3
}
# Copy the next $1 bytes. The server changes a flag in a log when it closes it, so the checksum and the upload use one copy.
copy_part() {
    sum=$(tail -c "+$((offset + 1))" -- "$data/$log" | head -c "$1" | tee -- "$state.part" | sha256sum | cut -c 1-64)
    [ "$(stat -c %s -- "$state.part")" = "$1" ] || return
    name=$log.$(printf %012d "$offset")--$((count + 1))_$1_${complete}_${reached}_${position:--1}_$sum
    answer=$(put_part "$parts/$name" "$state.part")
    case $answer in "has "*) skip_to "${answer#has }" ;; esac
    is_stored "$answer" || return
    offset=$((offset + $1)) count=$((count + 1)) total=$((total + $1))
}
copy_new() {
    # Parts without a mark would look like damage.
    [ "$count" != 0 ] || mark 0 -1 || return
    now=$(date +%s)
    # Wait until this member has all commits of the others. This fails if it is not part of the cluster.
    position=$(timeout 60 mariadb --user=root -N -B 2>/dev/null \
        -e "SET SESSION wsrep_sync_wait = 1; SELECT 1; SHOW GLOBAL STATUS LIKE 'wsrep_last_committed'" |
        sed -n 's/^wsrep_last_committed\t\([0-9]\{1,18\}\)$/\1/p')
    [ -f "$index" ] || return
    while :; do
        next=$(following) || lost
        size=$(stat -c %s -- "$data/$log") && [ "$size" -ge 17 ] || return
        created=$(head -c 17 -- "$data/$log" | sha256sum | cut -c 1-16)
        [ "$id" = - ] || [ "$id" = "$created" ] || lost
        id=$created
        while [ "$size" -gt "$offset" ]; do
            copy_part $((size - offset < most ? size - offset : most)) && save || return
        done
        [ -n "$next" ] || break
        log=$next offset=0 id=-
    done
    [ -n "$position" ] && mark "$now" "$position" || return
    complete=$now reached=$position
    save
}
while :; do
    copy_new
    rm -f -- "$state.part" "$state.part.bin"
    sleep "$pause"
done
