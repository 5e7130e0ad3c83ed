# shellcheck shell=sh
# Wait until the manager has a new report of each OSD that is up. Its picture of the placement groups can be five seconds old.
# Ceph's own tests do the same (flush_pg_stats in qa/standalone/ceph-helpers.sh).
ask() { timeout 30 ceph --connect-timeout=10 "$@" </dev/null; }
osds=$(ask osd dump) || exit
reports=
for osd in $(echo "$osds" | awk '/^osd\.[0-9]+ up / { print $1 }'); do
    if ! sequence=$(ask tell "$osd" flush_pg_stats 2>/dev/null); then
        echo "$osd does not answer, but Ceph still counts on it. If others have its data, Ceph gives it up within a minute." >&2
        exit 1
    fi
    reports="$reports $osd=$sequence"
done
for report in $reports; do
    until [ "$(ask osd last-stat-seq "${report%=*}")" -ge "${report#*=}" ]; do sleep 1; done
done
