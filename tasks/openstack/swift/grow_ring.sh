# shellcheck shell=sh
# Give the ring of server $1 the devices $3... and $2 replicas. That is one on each device, so no object leaves its place.
set -e
server=$1 replicas=$2
shift 2
new=$(mktemp -d /etc/swift/rings.XXXXXX)
trap 'rm -rf -- "$new"' EXIT
cd -- "$new"
cp -- "/etc/swift/$server.builder" .
swift-ring-builder "$server.builder" add "$@" >/dev/null
swift-ring-builder "$server.builder" set_replicas "$replicas" >/dev/null
swift-ring-builder "$server.builder" rebalance >/dev/null || [ $? -eq 1 ]
test -s "$server.ring.gz"
chown swift:swift "$server.builder" "$server.ring.gz"
mv -- "$server.builder" "$server.ring.gz" /etc/swift/
