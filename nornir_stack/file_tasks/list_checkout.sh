# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# List the untracked files of the checkout $1, then an empty name, then the entries of the commit $3. Each ends with a zero byte.
# The entries are missing if neither the checkout nor a repository $2 on this host has the commit.
set -e
resolve "$1"
enter_checkout "$path"
as_user git ls-files -z --others
printf '\0'
as_user git ls-tree -rz "$3" 2>/dev/null || case $2 in /*) as_user git -C "$2" ls-tree -rz "$3" 2>/dev/null || : ;; esac
