# shellcheck shell=sh
# Print the files with a password or a private key that a user without rights can read. The secrets stay on the host.
# $@: the folders.
key='[A-Za-z0-9_]*(password|passwd|passphrase|secret|secret_key|hash_path_(prefix|suffix))'
# Packages have placeholders, such as %SERVICE_PASSWORD% or changeme. A real secret is long, and has a digit.
value="[\"']?(?=[^[:space:]]*[0-9])[A-Za-z0-9+/=_-]{12,}[\"']?[[:space:]]*\$"
url='://[^:/@[:space:]]+:(?=[^@[:space:]]*[0-9])[^@/[:space:]]{12,}@'
cd / || exit
# grep ends with 2, because this user cannot read all files.
setpriv --reuid=65534 --regid=65534 --clear-groups grep -rlIsP -D skip \
    -- "^[[:space:]]*(?i:$key)[[:space:]]*[=:][[:space:]]*(?!/)$value|^[^#]*$url|^[[:space:]]*key = AQ|^-----BEGIN [A-Z ]*PRIVATE KEY" \
    "$@"
[ $? -le 2 ]
