# shellcheck shell=sh
# Let HAProxy use the other controllers until the API $1 answers at the port $2, for some minutes at most.
# uWSGI accepts connections long before its application has loaded, so the check of HAProxy would pass too early.
set_state() { echo "set server $1-tls/local state $2" | socat - UNIX-CONNECT:/run/haproxy-openstack/admin.sock; }
set_state "$1" maint || exit 0
{
    printf 'GET / HTTP/1.0\r\n\r\n' | socat -t 300 - "TCP:127.0.0.1:$2,retry=60,shut-none" | head -n 1
    set_state "$1" ready
} &
