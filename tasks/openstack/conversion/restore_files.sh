# shellcheck shell=sh
# Restore what the deployment writes in /etc. The replaced files move to SAVE/converted. Argument: SAVE
# The rest of /etc stays, because it has the users of new packages, and whatever others have changed.
set -eu
save=$1

restore() {
    if [ ! -e "$1" ] && [ ! -e "$save$1" ]; then return; fi
    if diff -rq --no-dereference "$1" "$save$1" >/dev/null 2>&1; then return; fi
    if [ -e "$1" ]; then
        mkdir -p "$save/converted${1%/*}"
        mv --backup=numbered -T "$1" "$save/converted$1"
    fi
    if [ -e "$save$1" ]; then cp -a "$save$1" "$1"; fi
}

# These routes would go on refusing the tunnels in clear text.
if [ -e /etc/nornir-stack/tunnel-peers ]; then
    for family in -4 -6; do ip "$family" route flush table 6181 2>/dev/null || :; done
fi

cd /etc/systemd/system
for file in nornir-stack-*-address.service nornir-stack-tunnels.service haproxy-openstack.service galera-health* \
    mariadb.service.d/nornir-stack-*; do
    if [ -e "$file" ] && [ ! -e "$save$PWD/$file" ]; then
        case $file in
        */* | *@*) ;;
        *) systemctl disable --quiet --now "$file" ;;
        esac
        restore "$PWD/$file"
    fi
done

for name in keystone glance placement nova neutron cinder swift gnocchi ceilometer octavia openstack-dashboard apache2 mysql \
    rabbitmq memcached.conf default/openstack default/ovn-central haproxy/openstack.cfg \
    nornir-stack/https nornir-stack/galera nornir-stack/ports.nft nornir-stack/tunnel-peers; do
    restore "/etc/$name"
done
cat "$save/etc/hosts" >/etc/hosts # in a container it is a mount point
systemctl daemon-reload
systemctl try-restart nornir-stack-ports.service

if grep -qxF haproxy.service "$save/units"; then
    restore /etc/haproxy/haproxy.cfg
    systemctl reload-or-restart haproxy.service
elif [ -e /etc/haproxy/haproxy.cfg ]; then
    systemctl disable --quiet --now haproxy.service
fi
