# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Print one entry of the folder $1, or nothing if it is empty or does not exist.
resolve "$1" && [ -d "$path" ] || exit 0
enter "$path"
find . -mindepth 1 -print -quit
