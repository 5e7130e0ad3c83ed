# shellcheck shell=sh
# Print when the note of a reload, $1, was written, or 0. Then print when each of the files $2... was written.
export LC_ALL=C
stat -c %.6Y -- "$1" 2>/dev/null || echo 0
shift
print_times "$@"
