# shellcheck shell=sh disable=SC2154  # encryption.py sets $format and $cipher
# Encrypt the file $2 in the folder $1 with the key on stdin, and wrap it in the archive $3. $4: the line of `extra/key`.
# The wrapper is a tar file too, so the storage host can verify it without a key. Its SHA-256 is in another file, as after pack.sh.
set -e
umask 077
cd -- "$1"
mkdir extra
printf %s "$format" >extra/format
printf '%s\n' "$4" >extra/key
# shellcheck disable=SC2086  # several options
openssl enc $cipher -pass stdin -in "$2" -out encrypted
rm -- "$2" "$2.sha256"
tar -czf "./$3" extra/format extra/key encrypted
rm -r extra encrypted
sha256sum -- "$3" >"$3.sha256"
