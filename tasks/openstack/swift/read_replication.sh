# shellcheck shell=sh
# Print a line for each server: its name, the time of the last change of its ring, and the statistics of its replicator.
for server in account container object; do
    changed=$(stat -c %Y "/etc/swift/$server.ring.gz" 2>/dev/null) || continue
    printf '%s %s %s\n' "$server" "$changed" "$(cat "/var/cache/swift/$server.recon" 2>/dev/null)"
done
