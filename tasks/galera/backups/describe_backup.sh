# shellcheck shell=sh
# Print what a backup tool wrote about a backup, then its checksum, its size, the size of its data when unpacked and packed, the
# time and its binary logs. $1: folder of the backup.
cd -- "$1" || exit
export LC_ALL=C
for file in checkpoints galera_info binlog_info info; do
    for path in "data/xtrabackup_$file" "data/mariadb_backup_$file"; do
        [ ! -f "$path" ] || { echo "== $file"; cat -- "$path"; echo; }
    done
done
echo "== here"
sha256sum <files.sha256
du -s -k . | cut -f 1
cut -f 1 unpacked.kib
if [ -f data.tar.zst ]; then du -k data.tar.zst | cut -f 1; else echo 0; fi
date +%s
ls binlogs 2>/dev/null
:
