# shellcheck shell=sh disable=SC3040  # dash of Debian 13 has pipefail
# Create the disk $1 from restic's snapshot $3, as it was at its own snapshot $2. This follows restic.sh.
# It gets its name last, so a disk with that name is complete.
set -e -o pipefail
new=${1%%/*}/restoring-${1#*/}
if rbd info -- "$new" >/dev/null 2>&1; then
    rbd snap list -- "$new" | while read -r _ name _; do rbd snap unprotect -- "$new@$name" 2>/dev/null || :; done
    rbd snap purge --no-progress -- "$new"
    rbd remove --no-progress -- "$new"
fi
restic --no-lock dump "$3" /disk | rbd import --no-progress --export-format 2 -- - "$new"
rbd snap rollback --no-progress -- "$new@$2"
rbd snap remove --no-progress -- "$new@$2"
rbd rename -- "$new" "$1"
