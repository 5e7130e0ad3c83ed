# shellcheck shell=sh
# Print the free space, the clock, the backups and the unfinished backups of the folder $1, which may not exist yet.
export LC_ALL=C
folder=$1 parent=$1
while [ -n "$parent" ] && [ ! -d "$parent" ]; do parent=${parent%/*}; done
stat -f -c 'free %a %S' -- "${parent:-/}"
date '+now %s'
[ ! -d "$folder" ] || ls -- "$folder" >/dev/null || exit
print_backups "$folder"
for old in "$folder"/.unfinished-* "$folder"/.deleting-*; do [ ! -d "$old" ] || echo "unfinished ${old##*/}"; done
