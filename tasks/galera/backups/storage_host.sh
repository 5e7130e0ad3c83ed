# shellcheck shell=sh disable=SC2154
# The functions that stream_binlogs.sh needs, for receive_binlogs.sh on the storage host. $1: its address for socat.
# The caller sets $password.
export LC_ALL=C
receiver=$1; shift
send() { { printf '%-492s %19s' "$1" "$2"; cat; } | socat -T 120 -t 120 STDIO "$receiver,shut-none"; }
put_mark() { printf '%s\n' "$2" | send "$1" $((${#2} + 1)); }
put_part() {
    suffix=${password:+.bin}
    if [ -n "$password" ]; then
        use_crypt "${2%/*}"
        rclone rcat --quiet "crypt:${2##*/}" <"$2" || return
    fi
    length=$(stat -c %s -- "$2$suffix") && send "$1$suffix" "$length" <"$2$suffix"
}
