# shellcheck shell=sh
# Print the binary logs of a member and what an earlier restore left. $1: data directory, $2: marker of a completed step, $3: folder of
# the binary logs, $4: their index. It has their names, also while the server is stopped.
export LC_ALL=C
if mountpoint -q -- "$1"; then echo mounted; fi
folder=$1
until [ -d "${folder:-/}" ]; do folder=${folder%/*}; done
stat -f -c 'filesystem %T' -- "${folder:-/}"
[ ! -f "$4" ] || while read -r name; do
    path=$3/${name##*/}
    # The first event begins with the time of the log's creation.
    echo "log ${name##*/} $(stat -c '%s %Y' -- "$path" 2>/dev/null) $(od -A n -t u4 -j 4 -N 4 -- "$path" 2>/dev/null)"
done <"$4"
[ ! -f "$1.restoring/staged.json" ] || { printf 'staged '; tr -cd '[:print:]' <"$1.restoring/staged.json"; echo; }
[ ! -f "$2" ] || { printf 'placed '; tr -cd '[:print:]' <"$2"; echo; }
:
