# shellcheck shell=sh
# Load the page $1 times. Each answer ends with the text $2 and its HTTP status.
tries=$1 mark=$2
set --
while [ $# -lt "$tries" ]; do set -- "$@" http://127.0.0.1/; done
curl -s --max-time 20 -H 'Connection: close' -w "\n$mark%{http_code}\n" "$@" || :
