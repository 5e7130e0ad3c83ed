# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Create the directory $1 and its parents. $2: mode, $3: owner.
set -e
above='' below=${1#/}/
while [ -n "$below" ]; do
    above=$above/${below%%/*} below=${below#*/}
    [ ! -d "$above" ] || continue
    resolve "${above%/*}/"
    enter "$path"
    mkdir -- "./${above##*/}" || [ -d "./${above##*/}" ]
done
resolve "$1"
enter "$path"
if [ -n "$2" ]; then chmod -- "00$2" .; else chmod 0755 .; fi # with five digits, an inherited set-group-ID bit goes too
if [ -n "$3" ]; then chown -- "$3" .; fi
if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then restorecon -- "$path"; fi
