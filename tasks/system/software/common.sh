# shellcheck shell=sh
# shellcheck disable=SC2329  # apt.sh and dnf.sh follow in the same script and call these functions
# Functions for the scripts that change packages. The first argument is a time limit in seconds. `is_locked STATUS OUTPUT` is
# defined by the script that follows.
exec </dev/null
seconds=$1; shift
end=$(($(date +%s) + seconds))

# Run a command again while another process holds the lock. Print only the last output.
retry() {
    while :; do
        output=$("$@" 2>&1) && { printf '%s\n' "$output"; return 0; }
        status=$?
        if ! is_locked "$status" "$output" || [ "$(date +%s)" -ge "$end" ]; then
            printf '%s\n' "$output" >&2
            return "$status"
        fi
        sleep 1
    done
}

# Read paths of files, and disable those that are systemd units. The init script of a disabled unit may still be enabled.
disable_units() {
    sed -n 's#^\(/usr\)\{0,1\}/lib/systemd/system/\([^/@]*\.\(service\|socket\|timer\|path\)\)$#\2#p' | sort -u | {
        failed=0
        while read -r unit; do
            case $(systemctl is-enabled "$unit" 2>/dev/null) in
            enabled | disabled) systemctl disable "$unit" || failed=1 ;;
            esac
        done
        return "$failed"
    }
}
