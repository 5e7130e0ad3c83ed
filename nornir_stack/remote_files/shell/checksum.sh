# shellcheck shell=sh
# print_checksum: print the SHA-256 checksum of a long stdin. OpenSSL uses the processor's instructions for it, and is then seven times
# as fast as sha256sum of Debian 12.
print_checksum() {
    if openssl dgst -sha256 </dev/null >/dev/null 2>&1; then printed=$(openssl dgst -sha256 -r); else printed=$(sha256sum); fi || return
    echo "${printed%% *}"
}
