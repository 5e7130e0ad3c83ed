# shellcheck shell=sh
# shellcheck disable=SC3013,SC3067  # dash, bash and busybox all have -ef and -O
# Lock the file $1 on file descriptor 9 of this shell, and write the owner $2 into it.
# $3: the folder of the file, if it has to be private to this user. In /tmp, another user could put a link at the path.
# If another owner has the lock, print its name and end with exit code 75 (EX_TEMPFAIL of sysexits.h).
# End with exit code 76 if the lock of this owner has expired, and another run has had it since.
# $4: the text of watch_client.sh. $5 and $6 are its last arguments.
_code=0
[ -z "$3" ] || _own_folder "$3" || _code=1
# Every user can create files in /run/lock, and could hold such a lock forever.
if [ "$_code" = 0 ] && { [ -L "$1" ] || { [ -e "$1" ] && ! [ -O "$1" ]; }; }; then
    _aside=$(mktemp -d "$1.XXXXXX") && mv -- "$1" "$_aside/" || _code=1
fi
[ "$_code" = 1 ] || (umask 077; : >>"$1") || _code=1
_tries=0
while [ "$_code" = 0 ]; do
    exec 9>>"$1"
    if flock -n 9; then
        # If another run broke the lock by name, the path is another file now. Try again.
        [ /proc/$$/fd/9 -ef "$1" ] || continue
        for _note in "$1".expired.*; do
            if [ -f "$_note" ] && [ -O "$_note" ] && ! [ -L "$_note" ] && [ "$(cat "$_note")" = "$2" ]; then
                if [ "$(cat "$1")" = "$2" ]; then rm -f -- "$_note"; else _code=76; fi
            fi
        done
        [ "$_code" = 0 ] || break
        printf '%s\n' "$2" >"$1"
        break
    fi
    _tries=$((_tries + 1))
    _owner=$(cat "$1")
    # The winner writes its name a moment after it has the lock. Until then the file is empty, or has the name of a run that was
    # killed. So read a foreign name twice, and wait longer for an empty file.
    if [ "$_owner" = "$2" ] || [ $_tries -gt 20 ] || { [ "$_owner" ] && [ $_tries -gt 1 ]; }; then
        printf '%s\n' "$_owner"
        _code=75
    else
        sleep 0.05
    fi
done
[ "$_code" = 0 ] || exec 9>&-
if [ "$_code" = 0 ] && [ "$_watched" != $$ ]; then
    _watched=$$
    # Neither a child of this shell nor in its session: end_command.sh would take it for the command.
    # shellcheck disable=SC2086,SC2154  # several words, from prelude.sh
    (
        exec >/dev/null 2>&1 9>&-
        trap - $_signals
        printf '%s\n' "$4" | setsid sh -s $$ "$5" "$6" &
    )
fi
(exit "$_code")
