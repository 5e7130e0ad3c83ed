# shellcheck shell=sh
# Write those of the paths $3... that exist to the archive $1. $2: patterns of files to leave out, one in each line.
archive=$1 patterns=$2 folder=${1%/*}
shift 2
for path; do
    shift
    if [ -e "$path" ]; then set -- "$@" "$path"; fi
    if [ -e "$path" ] && [ -L "$path" ]; then set -- "$@" "$(readlink -f -- "$path")"; fi
done
install -d -m 700 -- "$folder" || exit
needed=$(printf '%s\n' "$patterns" | du -scB1 --exclude-from=- -- /dev/null "$@" | tail -n 1 | cut -f 1)
free=$(df -B1 --output=avail -- "$folder" | tail -n 1)
if [ "$((needed * 2))" -gt "$free" ]; then
    echo "The files have $needed bytes, more than half of the free space in $folder. Make room there." >&2
    exit 1
fi
# tar ends with 1 if a file has changed meanwhile, as the log of a console does.
printf '%s\n' "$patterns" | tar -c -f "$archive" --sparse --xattrs --exclude-from=- --files-from=/dev/null -- "$@"
[ $? -le 1 ]
