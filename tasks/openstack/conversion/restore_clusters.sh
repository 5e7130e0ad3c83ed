# shellcheck shell=sh
# Stop the clusters of the controller, and prepare their data for single servers. Argument: DATADIR, or nothing if Galera stays
set -eu
if [ -n "$1" ]; then
    systemctl stop mariadb.service
    rm -f "$1/grastate.dat" "$1/gvwstate.dat" "$1/galera.cache"
fi

data=/var/lib/rabbitmq/mnesia
if [ -d $data.before-conversion ]; then
    systemctl stop rabbitmq-server.service
    rm -rf $data /etc/rabbitmq/conf.d/50-nornir-stack.conf
    mv -T $data.before-conversion $data
fi

for file in /var/lib/ovn/ovnnb_db.db /var/lib/ovn/ovnsb_db.db; do
    if [ -e $file ] && ovsdb-tool db-is-clustered $file; then
        systemctl stop ovn-central.service ovn-northd.service ovn-ovsdb-server-nb.service ovn-ovsdb-server-sb.service
        rm -f $file.single
        ovsdb-tool cluster-to-standalone $file.single $file
        mv $file.single $file
    fi
done
