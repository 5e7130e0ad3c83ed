# shellcheck shell=sh
# Start UNIT so that its server requests this one SST by rsync, and all later ones by mariabackup. Arguments: UNIT CLIENT...
# MariaDB's unit passes MYSQLD_OPTS to the server. systemd keeps the variable in memory, so a power cut leaves nothing behind.
unit=$1
shift
environment=$(systemctl show-environment) || exit
case $environment in
*MYSQLD_OPTS=*) exec systemctl start "$unit" ;; # the operator's options stay
esac

systemctl set-environment MYSQLD_OPTS=--loose-wsrep-sst-method=rsync || exit # server_options.sh knows this spelling
systemctl start "$unit"
status=$?
systemctl unset-environment MYSQLD_OPTS || exit
[ "$status" = 0 ] || exit "$status"
"$@" -e "SET GLOBAL wsrep_sst_method = 'mariabackup'"
