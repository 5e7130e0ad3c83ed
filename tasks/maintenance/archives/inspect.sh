# shellcheck shell=sh
# Read the archives $1... completely. Print a line for each: `damaged`, or the SHA-256 of its tar stream and the line with its format.
for archive; do
    if sum=$(gzip --test -- "$archive" && gzip -dc -- "$archive" | sha256sum); then
        echo "${sum%% *} $(tar -xzOf "$archive" extra/format 2>/dev/null | head -n 1)"
    else
        echo damaged
    fi
done
