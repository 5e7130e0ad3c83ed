# shellcheck shell=sh
# Save those of the paths $5... that exist, with the tags $2. This follows restic.sh.
# $1: the name of this host, $3: patterns of files to leave out, one in each line, $4: a file with them, which is created.
host=$1 tags=$2 patterns=$4
mkdir -p -- "${patterns%/*}" && printf '%s\n' "$3" >"$patterns" || exit
shift 4
for path; do
    shift
    if [ -e "$path" ]; then set -- "$@" "$path"; fi
    if [ -e "$path" ] && [ -L "$path" ]; then set -- "$@" "$(readlink -f -- "$path")"; fi
done
restic backup --host "$host" --tag "$tags" --exclude-file "$patterns" -- "$@"
