# shellcheck shell=sh
# Read the archives $1... completely. Print a line for each: `damaged`, or the SHA-256 of its tar stream and the line with its format.
# For an encrypted archive, the line of `extra/key` takes the place of the SHA-256.
for archive; do
    if sum=$(gzip --test -- "$archive" && gzip -dc -- "$archive" | sha256sum); then
        format=$(tar -xzOf "$archive" extra/format 2>/dev/null | head -n 1)
        [ "$format" != 'format 2' ] || sum=$(tar -xzOf "$archive" extra/key 2>/dev/null | head -n 1)
        echo "${sum%% *} $format"
    else
        echo damaged
    fi
done
