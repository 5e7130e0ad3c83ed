# shellcheck shell=sh
# Print whether this host has a database of OVN, and then the status of the cluster of each database, if it answers.
if [ -e /var/lib/ovn/ovnnb_db.db ] || [ -e /var/lib/ovn/ovnsb_db.db ]; then echo data; else echo empty; fi
echo '=='
ovn-appctl --timeout=20 -t /run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound 2>/dev/null
echo '=='
ovn-appctl --timeout=20 -t /run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound 2>/dev/null
exit 0
