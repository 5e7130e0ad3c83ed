# shellcheck shell=sh disable=SC2154
# Copy what is new in the binary logs of this member to a store, every ten seconds, as parts named LOG.OFFSET.
# The caller sets $store, and $encrypted if only the parts are encrypted.
# $1: folder in the store, $2: label of the backup that the logs continue, $3: the first log to copy, $4: the folder of the logs,
# $5: their index, $6: a file for the position, so that a restart continues. Its last word is the time before which all commits are in
# the store. $7: the name of this member if it is a standby. A standby copies only while the member of the backup does not.
label=$2 log=$3 data=$4 index=$5 state=$6 standby=$7
parts=${encrypted:-$store}$1/parts${standby:+.$standby} until=$store$1/until
offset=0 id='' complete='' most=67108864 misses=0
if { read -r found name start mark time <"$state"; } 2>/dev/null && [ "$found" = "$label" ]; then
    log=$name offset=$start id=$mark complete=$time
else
    rm -f -- "$state"
fi
save() { echo "$label $log $offset $id $complete" >"$state.new" && mv -- "$state.new" "$state"; }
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
copy_new() {
    now=$(date +%s) is_current=
    # Wait until this member has all commits of the others. This fails if it is not part of the cluster.
    mariadb --user=root -e 'SET SESSION wsrep_sync_wait = 1; SELECT 1' >/dev/null 2>&1 && is_current=yes
    [ -f "$index" ] || return
    while :; do
        next=$(following) || lost
        size=$(stat -c %s -- "$data/$log") && [ "$size" -ge 17 ] || return
        created=$(head -c 17 -- "$data/$log" | sha256sum | cut -c 1-16)
        [ "${id:-$created}" = "$created" ] || lost
        while [ "$size" -gt "$offset" ]; do
            count=$((size - offset))
            [ "$count" -le "$most" ] || count=$most
            part=$parts/$log.$(printf %012d "$offset")
            tail -c "+$((offset + 1))" -- "$data/$log" | head -c "$count" | rclone rcat --quiet "$part" || return
            offset=$((offset + count)) id=$created
            save || return
        done
        [ -n "$next" ] || break
        log=$next offset=0 id=
    done
    report="streamed $label $now"
    [ -z "$standby" ] || report="standby $label $standby $now"
    [ -n "$is_current" ] && echo "$report" | rclone rcat --quiet "$until${standby:+.$standby}" || return
    complete=$now
    save
}
# One miss proves nothing, because the file is empty while it is written.
is_my_turn() {
    [ -n "$standby" ] || return 0
    reported=$(timeout 30 rclone cat --quiet "$until" | sed -n 's/^streamed .* \([0-9][0-9]*\)$/\1/p')
    if [ $(($(date +%s) - ${reported:-0})) -gt 20 ]; then misses=$((misses + 1)); else misses=0; fi
    [ "$misses" -ge 2 ]
}
while :; do
    ! is_my_turn || copy_new
    sleep 10
done
