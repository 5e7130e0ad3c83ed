# shellcheck shell=sh
# Print those of the files $3... whose only private key is from this library. Unless $1 is empty, replace the key by that word.
# $2: the public keys of SSH, one in each line. A TLS key is in one file with its certificate. The key of a CA stays.
mask=$1 ssh_keys=$2
shift 2

has_ssh_key() {
    public=$(ssh-keygen -y -P '' -f "$1") && printf '%s\n' "$ssh_keys" | grep -qxF -e "${public% }"
}

has_tls_key() {
    names=$(openssl x509 -noout -issuer -subject -nameopt RFC2253 -in "$1") || return
    case $names in
    *'subject=CN=nornir-stack CA'*) return 1 ;;
    'issuer=CN=nornir-stack CA'*) [ "$(openssl x509 -noout -pubkey -in "$1")" = "$(openssl pkey -pubout -passin pass: -in "$1")" ] ;;
    *) return 1 ;;
    esac
}

for file; do
    [ "$(grep -c -e '^-----BEGIN .*PRIVATE KEY-----' -- "$file")" = 1 ] || continue
    { has_tls_key "$file" || has_ssh_key "$file"; } 2>/dev/null || continue
    printf '%s\n' "$file"
    [ -z "$mask" ] || sed -i "/^-----BEGIN .*PRIVATE KEY-----/,/^-----END .*PRIVATE KEY-----/c $mask" -- "$file" || exit
done
