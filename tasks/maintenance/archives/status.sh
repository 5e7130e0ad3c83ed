# shellcheck shell=sh
# Print the time, the digest of the paths $2..., and the archives in the folders $1, one a line. Without paths no digest is computed.
# With paths, also print those that do not exist, and the mounted folders.
# This follows content.sh. The definitions are in /run for a short time.
folders=$1
shift
date -u '+now %s %Y%m%dT%H%M%SZ'
if [ $# -gt 0 ]; then
    work=$(mktemp -d /run/nornir-stack-look.XXXXXX) || exit
    trap 'rm -rf -- "$work"' EXIT
    mkdir -- "$work/extra" && write_definitions "$work/extra" || exit
    for path; do
        [ -e "/$path" ] || echo "absent /$path"
    done
    findmnt --list --noheadings --output TARGET | while read -r mount; do
        [ ! -d "$mount" ] || echo "mount $mount"
    done
    printf 'digest '
    { pack "$work/extra" "$@" || : >"$work/failed"; } | sha256sum
    if [ -e "$work/failed" ]; then exit 1; fi
fi
for folder in $folders; do
    [ ! -e "$folder" ] || find -H "$folder" -mindepth 2 -maxdepth 2 -type f -name '*.tar.gz' -printf 'kept %T@ %s %m %p\n' || exit
done
