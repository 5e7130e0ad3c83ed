# shellcheck shell=sh
# Give the ring of server $1 the devices $3... and $2 replicas.
set -e
server=$1 replicas=$2
shift 2
new=$(mktemp -d /etc/swift/rings.XXXXXX)
trap 'rm -rf -- "$new"' EXIT
cd -- "$new"
cp -- "/etc/swift/$server.builder" .
swift-ring-builder "$server.builder" add "$@" >/dev/null
swift-ring-builder "$server.builder" set_replicas "$replicas" >/dev/null
# A copy on each host is worth more than devices that fill evenly.
swift-ring-builder "$server.builder" set_overload 100% >/dev/null
# Otherwise a young ring leaves new devices unused. The wait is needless, because the proxy asks all devices for an object.
swift-ring-builder "$server.builder" pretend_min_part_hours_passed >/dev/null
swift-ring-builder "$server.builder" rebalance >/dev/null || [ $? -eq 1 ]
test -s "$server.ring.gz"
chown swift:swift "$server.builder" "$server.ring.gz"
mv -- "$server.builder" "$server.ring.gz" /etc/swift/
