# shellcheck shell=sh
# Stop UNIT..., then rename the data directory and create an empty one in its place. Arguments: DATADIR UNIT...
# The state file is renamed before the stop, for the reason that stop_and_discard.sh gives. It gets its name back in the archive.
data=$(readlink -m -- "$1") # the archive stays on the disk of the data, even if DATADIR is a link
archive=$data.given-up-$(date -u +%Y%m%dT%H%M%SZ)
shift
if [ $# -gt 0 ]; then
    [ ! -e "$data/grastate.dat" ] || mv -f -- "$data/grastate.dat" "$data/grastate.dat.given-up" || exit
    systemctl stop "$@" || exit
fi
[ -d "$data" ] || exit 0
rm -rf -- "$data.new" && mkdir -- "$data.new" || exit
chown --reference="$data" -- "$data.new" && chmod --reference="$data" -- "$data.new" || exit
mv -T -- "$data" "$archive" && mv -T -- "$data.new" "$data" || exit
if [ $# -gt 0 ] && [ -e "$archive/grastate.dat.given-up" ]; then
    mv -- "$archive/grastate.dat.given-up" "$archive/grastate.dat"
fi
if command -v restorecon >/dev/null; then restorecon -R -- "$data"; fi
sync -f "$data"
