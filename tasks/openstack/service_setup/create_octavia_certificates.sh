# shellcheck shell=sh
# Create a certificate authority in folder $1, and the certificate by which Octavia identifies itself to amphorae. The passphrase
# of the authority's key comes by stdin.
set -e
umask 077
IFS= read -r passphrase
new=$(mktemp -d "$1.XXXXXX")
trap 'rm -rf -- "$new"' EXIT
cd -- "$new"
printf '%s\n' "$passphrase" | openssl req -x509 -newkey rsa:3072 -days 3650 -subj /CN=octavia-ca -passout stdin \
    -keyout ca.key -out ca.crt
openssl req -newkey rsa:3072 -nodes -subj /CN=octavia -keyout client.key -out client.csr
printf '%s\n' "$passphrase" | openssl x509 -req -days 3650 -in client.csr -CA ca.crt -CAkey ca.key -passin stdin -CAcreateserial \
    -out client.crt
cat client.crt client.key >client.pem
rm client.crt client.key client.csr
chown -R octavia:octavia .
chmod 0750 .
trap - EXIT
mv -T -- "$new" "$1"
