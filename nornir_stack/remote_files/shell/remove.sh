# shellcheck shell=sh disable=SC2154  # store.sh sets $store, and paths.sh $path
# Delete the file or link $1. $2: where a copy goes, or nothing. $3: the folder of the records.
set -e
if resolve "${1%/*}/"; then
    enter "$path"
    keep_copy "./${1##*/}" "$2"
    rm -f -- "./${1##*/}"
fi
find_store "$3"
rm -f -- "$store/written$1.sha256"
