# shellcheck shell=sh
# End the SSH connection of the shell $1 if that has a lock, and its client was silent during $3 pauses of $2 seconds.
# A living client sends a keepalive message every few seconds. So it is gone if the sshd process of its connection reads nothing.
# The run then ends as if it were killed: a command that still works keeps the lock, and one that waits for the client ends.
shell=$1

# The connection `local` has no such process, even if the operator has logged in to this machine by SSH.
server=$shell name=sudo
while [ "$name" = sudo ]; do
    read -r line <"/proc/$server/stat" || exit
    line=${line##*) ? }
    server=${line%% *}
    read -r name <"/proc/$server/comm" || exit
done
case $name in sshd | sshd-session) ;; *) exit ;; esac

# Only root sees how many bytes sshd has read. Others see how often it woke up.
read_activity() {
    read -r _ activity <"/proc/$server/io" && [ "$activity" != 0 ] && return
    while read -r key activity; do
        [ "$key" = voluntary_ctxt_switches: ] && [ "$activity" != 0 ] && return
    done <"/proc/$server/status"
    return 1
}

before='' pauses=0
while [ "$pauses" -lt "$3" ]; do
    sleep "$2"
    [ -d "/proc/$shell" ] && read_activity || exit
    if [ "$activity" = "$before" ] && [ -e "/proc/$shell/fd/9" ]; then pauses=$((pauses + 1)); else pauses=0; fi
    before=$activity
done

# acquire_lock.sh finds the owner in this note if the client comes back.
note=$(mktemp "$(readlink "/proc/$shell/fd/9").expired.XXXXXX") && cat "/proc/$shell/fd/9" >"$note"
kill "$server"
