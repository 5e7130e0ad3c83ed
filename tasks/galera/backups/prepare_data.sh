# shellcheck shell=sh
# Verify the backups and apply the increments to the full backup. $1: folder of this run, $2: staging folder, $3: checksums of the
# lists in the manifests, then the labels. The tool's own files are removed at the end.
run=$1 stage=$2 checksums=$3; shift 3
export LC_ALL=C
umask 077
cd -- "$stage/from" || exit
for label; do
    if [ "$(sha256sum 2>/dev/null <"$label/files.sha256")" != "${checksums%% *}  -" ]; then
        echo "$label: the list of checksums is missing or damaged. Choose another backup from galera.list_backups." >"$run/list.log"
        exit 1
    fi
    checksums=${checksums#* }
    (cd -- "$label" && grep -v '  binlogs/' files.sha256 | sha256sum --check --quiet - >"$run/sums.log" 2>&1) ||
        { echo "$label is damaged. Choose another backup from galera.list_backups." >>"$run/sums.log"; exit 1; }
    same_release "$label/data" 2>"$run/release.log" || exit
    unpack_and_free "$label/data.tar.zst" "$label/data" 2>"$run/unpack.log" || exit
    # A table with DATA DIRECTORY has a link to its file, which belongs to the running server. The backup has the copy next to the link.
    find "$label/data" -name '*.isl' -delete || exit
done
mv -T -- "$1/data" "$stage/data" || exit
shift
for label; do
    mariadb-backup --prepare --target-dir="$stage/data" --incremental-dir="$label/data" >"$run/prepare.log" 2>&1 || exit
done
cd -- "$stage/data" || exit
rm -f -- xtrabackup_* mariadb_backup_* donor_galera_info backup-my.cnf ./*-bin.[0-9]* ib_buffer_pool grastate.dat gvwstate.dat
