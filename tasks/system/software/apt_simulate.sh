# shellcheck shell=sh
# Print what apt would do: apt_simulate.sh MAX_AGE COUNT PACKAGE...   Install the first COUNT packages, remove the others.
# `stale yes` means that the lists of packages are missing, older than MAX_AGE seconds, or older than the sources. No lock needed.
export LC_ALL=C
lists=/var/lib/apt/lists max_age=$1 count=$2 names=; shift 2
set -- "$@" --end
while [ "$count" -gt 0 ]; do
    case $1 in /*) ;; *) names="$names ${1%%=*}" ;; esac # a file is in no list
    set -- "$@" "$1"; shift; count=$((count - 1))
done
while [ "$1" != --end ]; do set -- "$@" "$1-"; shift; done
shift
stale=no
# shellcheck disable=SC2010  # apt's names have no white space
ls "$lists" 2>/dev/null | grep -q _ || stale=yes
for source in /etc/apt/sources.list /etc/apt/sources.list.d /etc/apt/sources.list.d/*; do
    # shellcheck disable=SC3013  # dash and busybox have -nt
    if [ "$source" -nt "$lists" ]; then stale=yes; fi
done
if [ $(($(date +%s) - $(stat -c %Y "$lists"))) -gt "$max_age" ]; then stale=yes; fi
echo "stale $stale"
for name in $names; do echo "asked $name"; done
# shellcheck disable=SC2086  # a list of names
policy=$(if [ -n "$names" ]; then apt-cache policy $names 2>/dev/null; fi)
printf '%s\n' "$policy"
for name in $(printf '%s\n' "$policy" | grep -B2 -x '  Candidate: (none)' | sed -n 's/^\([^ ]*\):$/\1/p'); do
    apt-cache showpkg "$name" 2>/dev/null | sed -n '/^Reverse Provides:/,$s/^\([a-z0-9][^ ]*\) .*/provider \1/p'
done
echo simulation
apt-get -s -q --no-install-recommends install "$@" 2>&1
:
