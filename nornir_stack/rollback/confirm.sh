# shellcheck shell=sh disable=SC2086,SC2154  # the lists have paths without spaces; common.sh sets them
# Confirm a network change: stop its timer and delete its state. A second call completes an interrupted one.
# Exit code 77: too late, the rollback has begun.
# A verdict on the disk is final, even after a power failure. So the changed files are written to the disk before it.
exec 7>>"$START_LOCK"
flock 7
[ "$(readlink "$STATE/verdict")" != rolled-back ] || exit 77
set --
for name in "$STATE"/files/*.path; do
    if [ -e "$name" ]; then IFS= read -r path <"$name" || :; set -- "$@" "$path"; fi
done
[ $# = 0 ] || find "$@" -exec sync -- {} + 2>/dev/null
for path; do shift; set -- "$@" "${path%/*}/"; done
sync -- $unit_folders "$@" 2>/dev/null
ln -s confirmed "$STATE/verdict" 2>/dev/null || [ "$(readlink "$STATE/verdict")" = confirmed ] || exit 77
sync -- "$STATE"
systemctl stop "$UNIT.timer"
finish_change "$STATE.old"
rm -rf -- "$STATE.old"
systemctl stop "$UNIT-lock.service" "$UNIT-apply.service" 2>/dev/null
rmdir "$BASE" 2>/dev/null
:
