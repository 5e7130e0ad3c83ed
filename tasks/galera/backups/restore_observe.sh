# shellcheck shell=sh
# Print the binary logs of a member and what an earlier restore left. $1: data directory, $2: marker of a completed step.
# The index has the names of the binary logs, also while the server is stopped.
export LC_ALL=C
if mountpoint -q -- "$1"; then echo mounted; fi
my_print_defaults --mysqld 2>/dev/null |
    grep -E '^--(loose.)?(innodb.(data.home.dir|log.group.home.dir|undo.directory)|aria.log.dir.path)=' |
    while IFS= read -r option; do
        [ "$(cd -- "$1" 2>/dev/null; readlink -m -- "${option#*=}")" = "$(readlink -m -- "$1")" ] || echo "elsewhere ${option#--}"
    done
for file in "$1"/*-bin.index; do
    [ -f "$file" ] || continue
    while read -r name; do [ ! -f "$1/${name##*/}" ] || echo "log ${name##*/}"; done <"$file"
done
[ ! -f "$1.restoring/staged.json" ] || { printf 'staged '; tr -d '\n' <"$1.restoring/staged.json"; echo; }
[ ! -f "$2" ] || { printf 'placed '; tr -d '\n' <"$2"; echo; }
:
