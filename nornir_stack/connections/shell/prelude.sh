# shellcheck shell=sh
# shellcheck disable=SC3013  # dash, bash and busybox all have -ef
# The environment and the functions of the persistent shell. protocol.py explains the protocol.

unset ENV BASH_ENV DEBIAN_FRONTEND
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# The locale is C with UTF-8 for characters only. With LC_ALL=C.UTF-8 each program opens a dozen files, which costs a tenth of
# a short command or more.
unset LC_ALL LANGUAGE LC_COLLATE LC_MESSAGES LC_MONETARY LC_NUMERIC LC_TIME
unset LC_ADDRESS LC_IDENTIFICATION LC_MEASUREMENT LC_NAME LC_PAPER LC_TELEPHONE
# Most systems have the locale as a folder. The program is only asked if it is elsewhere, since it costs more than the whole prelude.
if [ -d /usr/lib/locale/C.utf8 ] || [ -d /usr/lib/locale/C.UTF-8 ]; then
    LC_CTYPE=C.UTF-8
else
    case $(locale -a 2>/dev/null) in *C.utf8* | *C.UTF-8*) LC_CTYPE=C.UTF-8 ;; *) LC_CTYPE=C ;; esac
fi
LANG=C
export PATH LANG LC_CTYPE
umask 022
cd /

# A command can signal its process group, which is also the shell's. The shell ignores these signals, and each command restores
# them. PIPE is not ignored: it ends the shell when the connection is gone. The shell ignores signals instead of trapping them,
# because a trap interrupts `wait`, and some releases of bash then return -1. INT and QUIT are ignored in all that runs behind &.
_signals='HUP USR1 USR2 ALRM TERM'
# shellcheck disable=SC2086  # several words
trap '' INT QUIT $_signals

# If the shell has a terminal (sudo's use_pty), each command gets its own session. Otherwise it could ask there and wait forever.
read -r _line </proc/$$/stat
# shellcheck disable=SC2086  # several words
set -- ${_line##*) }
if [ "$5" = 0 ]; then _session=; else _session='setsid --'; fi

# _end MARK EXIT_CODE HAS_WRITERS: print the marks that end the output. A command may have made the pipe non-blocking, so try
# again until it works.
_end() {
    until printf '%se%s %s\n' "$1" "$2" "$3" 2>/dev/null; do sleep 0.02; done
    until printf '%se\n' "$1" >&2; do sleep 0.02; done
}

# _own_folder PATH: create a folder that only this user can write. Fail if the path is a link, or belongs to another user.
_own_folder() {
    mkdir -m 700 -- "$1" 2>/dev/null
    [ "$(stat -c '%u %a %F' -- "$1")" = "$(id -u) 700 directory" ] || {
        echo "$1 is not a folder that only this user can write" >&2
        return 1
    }
}

# _holds_pipe PID: succeed if a process has stdout or stderr of this shell open.
_holds_pipe() {
    for _file in /proc/"$1"/fd/*; do
        [ "$_file" -ef /proc/$$/fd/1 ] && return
        [ "$_file" -ef /proc/$$/fd/2 ] && return
    done
    return 1
}

# _has_writers PID: succeed if a process that is younger than the command PID can still write into our pipes. Younger processes
# have the PIDs from the command's to the last one that the kernel gave away: mostly none, or few.
_has_writers() {
    read -r _ _ _ _ _last </proc/loadavg
    _pid=$1
    if [ "$_last" -ge "$_pid" ] && [ "$_last" -le $((_pid + 300)) ]; then
        while [ "$_pid" -lt "$_last" ]; do
            _pid=$((_pid + 1))
            [ -e "/proc/$_pid" ] && _holds_pipe "$_pid" && return
        done
        return 1
    fi
    for _other in /proc/[0-9]*; do
        _other=${_other#/proc/}
        [ "$_last" -gt "$_pid" ] && [ "$_other" -gt "$_last" ] && continue
        [ "$_last" -gt "$_pid" ] && [ "$_other" -le "$_pid" ] && continue
        [ "$_other" != $$ ] && _holds_pipe "$_other" && return
    done
    return 1
}

# _wait MARK PID: wait for a command and end its output.
_wait() {
    wait "$2" 2>/dev/null
    _code=$?
    if _has_writers "$2"; then _end "$1" "$_code" 1; else _end "$1" "$_code" 0; fi
}

# _run_streamed MARK SIZE WORD...: run a command that reads SIZE bytes of the shell's stdin. The command starts only after all
# bytes have arrived: `read` finds the line end behind them, and then the mark passes `tail`.
_run_streamed() {
    echo "${1}b"
    { { head -c "$2" && read -r _ && echo "$1" >&8; } | tail -c "$2"; } 8>&1 | {
        read -r _found && [ "$_found" = "$1" ] || exit 1
        _run_with_stdin "$@"
    } || exit 1
}

# _run_piece MARK WORD...: run a command that reads its bytes directly from the shell's stdin, as they arrive. The mark follows them.
# If that is not the next line, nothing more may count as a script. The client then leaves this shell, as after background writers.
_run_piece() {
    echo "${1}b"
    _mark=$1
    shift
    # shellcheck disable=SC2086  # several words
    { (trap - $_signals; exec setsid -- "$@") <&3 3<&- & } 3<&0
    wait $! 2>/dev/null
    _code=$?
    if [ "$_code" != 0 ] || ! read -r _found || [ "$_found" != "$_mark" ]; then
        _end "$_mark" "$_code" 1
        exec cat >/dev/null
    fi
    _end "$_mark" 0 0
}

# _run_with_stdin MARK SIZE WORD...: what the command does not read is drained, because the shell would take the rest for a script.
_run_with_stdin() {
    _mark=$1
    shift 2
    # Behind &, a command has /dev/null as stdin, unless it is redirected.
    # shellcheck disable=SC2086  # several words
    { (trap - $_signals; exec setsid -- "$@") <&3 3<&- & } 3<&0
    _wait "$_mark" $!
    cat >/dev/null
}
