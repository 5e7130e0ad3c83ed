# shellcheck shell=sh
# Print free space, clock, manifests, how far binary logs continue the backups, and unfinished backups of the folder $1, which may not exist yet.
export LC_ALL=C
folder=$1 parent=$1
while [ -n "$parent" ] && [ ! -d "$parent" ]; do parent=${parent%/*}; done
stat -f -c 'free %a %S' -- "${parent:-/}"
date '+now %s'
for file in "$folder"/*/manifest.json; do
    # A backup is a folder with its label as name. A link to it or a copy has another name.
    name=${file%/*}
    [ ! -f "$file" ] || grep '"label":' -- "$file" | grep -qvF "\"${name##*/}\"" || { printf 'manifest '; tr -d '\n' <"$file"; echo; }
done
for file in "$folder"/*/stream/until*; do [ ! -f "$file" ] || cat -- "$file"; done
for old in "$folder"/.unfinished-* "$folder"/.deleting-*; do [ ! -d "$old" ] || echo "unfinished ${old##*/}"; done
