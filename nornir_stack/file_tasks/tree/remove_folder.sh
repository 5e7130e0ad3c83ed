# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Delete the empty folder $1.
set -e
resolve "${1%/*}/" || exit 0
enter "$path"
rmdir -- "./${1##*/}"
