# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Give the folder $1 with all that it contains to the owner $2. chown follows no link here.
set -e
resolve "$1" || { echo "the folder of $1 does not exist" >&2; exit 1; }
enter "$path"
chown -R -P -h -- "$2" .
