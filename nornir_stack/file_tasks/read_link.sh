# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Print the kind of the entry $1 and, for a link, its target in a second line. No output: nothing is there.
resolve "${1%/*}/" || exit 0
enter "$path"
name=./${1##*/}
[ -e "$name" ] || [ -L "$name" ] || exit 0
stat -c %F -- "$name" || exit 1
[ ! -L "$name" ] || readlink -n -- "$name"
