# shellcheck shell=sh
# Print the attributes of `OldHost` that are true. Arguments: SAVE RECORD PROXY_CONFIG MARIADB_CONF
root=
if [ -d "$1" ]; then
    root=$1
    echo has_save
fi
if [ -e "$root$2" ]; then echo has_cloud; fi
if [ -e "$root$3" ]; then echo has_proxy; fi
if [ -e "$root$4" ]; then echo has_local_database; fi
if [ -e "$root/etc/systemd/system/galera-health.socket" ]; then echo is_member; fi
if [ -e "$root/etc/openstack-dashboard/local_settings.d/_0100_nornir_stack.py" ]; then echo has_horizon; fi
if grep -qs '^pipeline.*s3token' "$root/etc/swift/proxy-server.conf"; then echo has_s3; fi
if grep -qs '^mechanism_drivers.*ovn' "$root/etc/neutron/plugins/ml2/ml2_conf.ini"; then echo has_ovn; fi
