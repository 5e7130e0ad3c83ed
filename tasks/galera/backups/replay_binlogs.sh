# shellcheck shell=sh disable=SC2034
# Start a private server on the prepared data, and replay binary logs. $1: folder of this run, $2: staging folder, $3: offset in the
# first log, $4: option with the end or '', then the logs.
run=$1 stage=$2 offset=$3 end=$4; shift 4
export LC_ALL=C TZ=UTC0
umask 077
cd -- "$stage/from" && start_server || exit
[ "$#" = 0 ] || replay "$offset" "$end" "$@"
stop_server
