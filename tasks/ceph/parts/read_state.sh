# shellcheck shell=sh
# Print a line for each answer of Ceph: a name, and the JSON or nothing. The line of the status is empty without a quorum.
ask() { timeout 15 ceph --connect-timeout=10 --format=json "$@" 2>/dev/null </dev/null | tr -d '\n'; }
for folder in /var/lib/ceph/osd/ceph-*; do
    if [ -d "$folder" ]; then printf 'osd.%s %s\n' "${folder##*-}" "$(ask daemon "/run/ceph/ceph-osd.${folder##*-}.asok" status)"; fi
done
status=$(ask status)
printf 'status %s\n' "$status"
if [ -n "$status" ]; then
    printf 'map %s\n' "$(ask osd dump)"
    printf 'usage %s\n' "$(ask osd df)"
    printf 'groups %s\n' "$(ask pg dump pgs_brief)"
fi
