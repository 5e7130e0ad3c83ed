# shellcheck shell=sh
# $1: the data directory, $2: the system tablespace, $3: the name of the binary logs without their number.
# Files that the backup tool does not copy are excluded. Binary logs are listed one by one, and so are the enabled events.
export LC_ALL=C
size=$(du -D -s -k -c --exclude='ib_logfile*' --exclude=galera.cache --exclude='ibtmp*' --exclude="$3.[0-9]*" \
    --exclude='#innodb_redo' --exclude='#innodb_temp' --exclude='binlog.[0-9]*' -- "$1" "$2" 2>/dev/null | tail -n 1)
size=${size%%[!0-9]*}
echo "data ${size:-0}"
base=$(mariadb --user=root -N -B -e 'SELECT IFNULL(@@log_bin_basename, "")' 2>/dev/null) && echo login
[ -z "$base" ] || mariadb --user=root -N -B -e 'SHOW BINARY LOGS' |
    while read -r name size _; do echo "log $size $name"; done
mariadb --user=root -N -B -e "SELECT CONCAT('event ', HEX(db), '.', HEX(name)) FROM mysql.event WHERE status = 'ENABLED'" 2>/dev/null
:
