# shellcheck shell=sh disable=SC2174
# Stop the units $2 and $3 of an earlier restore, and replace folder $1 by an empty one.
systemctl stop -- "$2" "$3" 2>/dev/null
rm -rf -- "$1" && mkdir -p -m 0700 -- "$1" "$1/from"
