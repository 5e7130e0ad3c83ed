# shellcheck shell=sh
# print_times FILE...: print the times at which the paths may have got another content, one in a line.
print_times() {
    for file; do
        [ -e "$file" ] || continue
        # A package or an archive gives a new file an old time of modification, but not of birth.
        stat -L --printf '%.6Y\n%.6W\n' -- "$file"
        [ ! -d "$file" ] || find -H "$file" -xdev -printf '%T@\n' | sort -n | tail -n 1
        # A link that is switched back leads to old files.
        while [ -n "$file" ]; do
            [ ! -L "$file" ] || stat -c %.6Y -- "$file"
            file=${file%/*}
        done
    done
}
