# shellcheck shell=sh
# Print the backups that run on this host.
for process in /proc/[0-9]*; do
    IFS= read -r name 2>/dev/null <"$process/comm" || continue
    case $name in mariadb-backup|mariabackup|xtrabackup|mariadb-dump|mysqldump|mydumper) echo "backup $name";; esac
done
! systemctl is-active --quiet nornir-stack-backup.service || echo "backup galera.backup"
