# shellcheck shell=sh
# Run COMMAND..., and exit with 124 if the data directory does not change for STUCK seconds.
# Arguments: STUCK INTERVAL DATADIR FINGERPRINT DRAIN_FLAG NOTICE HEALTH_SCRIPT COMMAND...
# FINGERPRINT is a script that prints a checksum of the directory. With DRAIN_FLAG, create this file first and wait NOTICE seconds,
# so that load balancers send clients elsewhere. Skip that if the member is drained already, or has no HEALTH_SCRIPT that a load
# balancer could ask. Remove the file at the end, even after an interruption.
stuck=$1 interval=$2 data=$3 fingerprint=$4 flag=$5 notice=$6 health=$7
shift 7
job="" drained=""
trap '[ -z "$job" ] || kill "$job" 2>/dev/null; [ -z "$drained" ] || rm -f -- "$flag"' EXIT
trap 'exit 143' HUP INT TERM
if [ -n "$flag" ] && [ -e "$health" ] && [ ! -e "$flag" ]; then
    drained=yes
    : >"$flag" && sleep "$notice"
fi
"$@" &
job=$!
read -r now _ </proc/uptime
since=${now%.*} next=${now%.*} last=
while kill -0 "$job" 2>/dev/null; do
    sleep 0.1
    read -r now _ </proc/uptime
    now=${now%.*}
    [ "$now" -ge "$next" ] || continue
    next=$((now + interval)) seen=$(sh -c "$fingerprint" sh "$data")
    [ "$seen" = "$last" ] || { last=$seen since=$now; }
    if [ $((now - since)) -ge "$stuck" ]; then
        echo "nothing in $data has changed for $((now - since)) seconds" >&2
        exit 124
    fi
done
wait "$job"
status=$?
job=
exit "$status"
