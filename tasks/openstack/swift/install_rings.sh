# shellcheck shell=sh
# Install the files $1... in /etc/swift, from an archive in Base64 on the standard input. Nothing else of the archive is used.
set -e
new=$(mktemp -d /etc/swift/rings.XXXXXX)
trap 'rm -rf -- "$new"' EXIT
cd -- "$new"
base64 -d >archive
for file; do
    # shellcheck disable=SC2094  # the first is a name in the archive
    tar -x -O -f archive -- "$file" >"$file"
    chown swift:swift -- "$file"
    chmod 644 -- "$file"
done
mv -- "$@" /etc/swift/
