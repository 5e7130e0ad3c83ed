# shellcheck shell=sh
# Print the TCP connections of the server with the PID $1, without those of its clients.
# Leave out those whose data the peer has not acknowledged for five seconds. The kernel calls them established for much longer.
ss -H -t -n -p -i state established '( not sport = :3306 )' | awk -v own="pid=$1," '
    /^[0-9]/ { connection = index($0, own) ? $0 : ""; waiting = $2; next }
    connection != "" {
        silent = match($0, /lastack:[0-9]+/) ? substr($0, RSTART + 8, RLENGTH - 8) + 0 : 0
        if (waiting == 0 || silent < 5000) print connection
    }'
