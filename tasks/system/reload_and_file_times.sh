# shellcheck shell=sh
# Print when the note of a reload, $1, was written, or 0. Then print when each of the files $2... was written.
export LC_ALL=C
[ -e "$1" ] || echo 0
for file; do if [ -e "$file" ]; then stat -L -c %.6Y -- "$file"; fi; done
