# shellcheck shell=sh
# Keep the host locked while a change is pending: from the moment at which the run loses its lock, and in the name of that run.
# The end of the change stops this script. The script checks only every 5 s, since each check is a process.
# The name stays in the file: a run that was cut off for long sees by it that no other run had the lock.
exec 8>>"$LOCK"
flock 8
cat "$STATE/owner" >"$LOCK" 2>/dev/null
while [ -d "$STATE" ]; do sleep 5; done
