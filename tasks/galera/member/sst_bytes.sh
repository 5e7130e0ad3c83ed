# shellcheck shell=sh
# Print the bytes of an SST. Arguments: DATADIR joiner|donor
# The joiner receives the data in `.sst` (wsrep_sst_mariabackup, wsrep_sst_xtrabackup-v2). With an IST, this folder stays almost empty.
if [ "$2" = joiner ]; then
    du -s -B1 --threshold=1M -- "$1/.sst"
else
    du -s -B1 --exclude='*.[0-9][0-9][0-9][0-9][0-9][0-9]' --exclude=galera.cache --exclude='ib_logfile*' --exclude=ibtmp1 \
        --exclude=.sst -- "$1/"
fi | cut -f 1
