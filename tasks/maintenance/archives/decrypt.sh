# shellcheck shell=sh disable=SC2154  # encryption.py sets $cipher
# Decrypt the archive $1 with the key on stdin. If its tar stream has the SHA-256 $2, unpack its path $3 into the folder $4.
# $5: a folder for temporary files.
set -e
umask 077
[ -d "$5" ] || install -d -m 755 -- "$5"
work=$(mktemp -d -- "$5/unpack.XXXXXX")
trap 'rm -rf -- "$work"' EXIT
trap 'exit 143' TERM INT HUP
tar -xzOf "$1" encrypted >"$work/encrypted"
# shellcheck disable=SC2086  # several options
openssl enc -d $cipher -pass stdin -in "$work/encrypted" -out "$work/plain"
if [ "$(gzip -dc <"$work/plain" 2>/dev/null | sha256sum)" != "$2  -" ]; then
    echo "$1 is damaged or forged, or has the name of another host. Use another archive." >&2
    exit 1
fi
mkdir -p -- "$4"
umask 022 # for the folders above the path
tar -xzpf "$work/plain" -C "$4" -- "$3"
