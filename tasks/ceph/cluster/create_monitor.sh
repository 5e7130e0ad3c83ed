# shellcheck shell=sh
# Create the data of the monitor $1 of cluster $2 at address $3. It joins the monitor at address $4, or is the first if that is
# empty. The keyring comes by stdin. The folder gets its name at the end, so an interrupted attempt leaves no half monitor.
set -e
umask 077
new=/var/lib/ceph/mon/new-$1
rm -rf -- "$new"
mkdir -p -- "$new/data"
trap 'rm -rf -- "$new"' EXIT
cat >"$new/keyring"
if [ -n "$4" ]; then
    ceph --connect-timeout=60 -m "$4" mon getmap -o "$new/map"
else
    monmaptool --create --addv "$1" "[v2:$3:3300,v1:$3:6789]" --fsid "$2" --set-min-mon-release reef "$new/map"
fi
chown -R ceph: "$new"
ceph-mon --mkfs -i "$1" --mon-data "$new/data" --monmap "$new/map" --keyring "$new/keyring" --setuser ceph --setgroup ceph
mv -T -- "$new/data" "/var/lib/ceph/mon/ceph-$1"
