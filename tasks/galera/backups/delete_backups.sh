# shellcheck shell=sh
# Delete the backups $2... in folder $1. Each is renamed first, so that half of it never counts as a backup.
cd -- "$1" || exit
shift
for name; do rm -f -- ./*/"followed-by.$name"; mv -T -- "$name" ".deleting-$name" && sync -f . && rm -rf -- ".deleting-$name" || exit; done
