# shellcheck shell=sh
# Run a script in a transient systemd unit.
#   transient_unit.sh RUN_DIRECTORY UNIT WAIT SCRIPT CLEANUP ARGUMENT... < TLS_IDENTITY
# The unit is stopped by SIGKILL: mariadb-backup ignores SIGTERM while it waits for a lock, and its output is useless anyway.
# ExecStopPost also runs after SIGKILL. It deletes the TLS identity and runs CLEANUP.
run=$1 unit=$2 wait=$3 script=$4 cleanup=$5; shift 5
export LC_ALL=C
umask 077
systemctl stop -- "$unit" 2>/dev/null
systemctl reset-failed -- "$unit" 2>/dev/null
mkdir -p -- "$run" && rm -rf -- "${run:?}/$unit" && mkdir -- "$run/$unit" || exit
cat >"$run/tls.pem" || exit
printf '%s\n' "$script" >"$run/$unit/script" || exit
printf '%s\n' "rm -f -- '$run/tls.pem'" "$cleanup" >"$run/$unit/cleanup" || exit
trap 'systemctl stop --no-block -- "$unit"; exit 143' HUP INT TERM
systemd-run --quiet --collect ${wait:+--wait} --unit="$unit" --nice=10 --property=LimitNOFILE=65536 \
    --property=TimeoutStopSec=300 --property=KillSignal=SIGKILL \
    --property="ExecStopPost=/bin/sh $run/$unit/cleanup $run/$unit" \
    /bin/sh "$run/$unit/script" "$run/$unit" "$@"
status=$?
[ "$status" = 0 ] || tail -q -n 8 -- "$run/$unit"/*.log >&2 2>/dev/null
exit "$status"
