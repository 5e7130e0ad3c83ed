# shellcheck shell=sh disable=SC3040  # dash of Debian 13 has pipefail
# Unpack restic's snapshot $1 into the folder $2. $3...: more options for tar. This follows restic.sh.
# tar finds owners by their names, because a new host numbers its users differently. Swift needs the extended attributes.
set -e -o pipefail
snapshot=$1 folder=$2
shift 2
[ -d "$folder" ] || install -d -m 700 -- "$folder"
restic --no-lock dump "$snapshot" / | tar -x -C "$folder" --no-overwrite-dir --xattrs --xattrs-include='user.*' "$@"
