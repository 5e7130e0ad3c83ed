# shellcheck shell=sh disable=SC2034,SC2154  # the caller sets $password
# Let rclone's remote `crypt:` encrypt the files in $1, which is a folder or another remote. Each file gets the suffix .bin.
# rclone reads the password from its environment, which only root can see.
use_crypt() {
    RCLONE_CONFIG_CRYPT_PASSWORD=$(printf '%s\n' "$password" | RCLONE_CONFIG=/dev/null rclone obscure -) || exit
    export RCLONE_CONFIG=/dev/null RCLONE_CONFIG_CRYPT_TYPE=crypt RCLONE_CONFIG_CRYPT_REMOTE="$1" RCLONE_CONFIG_CRYPT_PASSWORD
    export RCLONE_CONFIG_CRYPT_FILENAME_ENCRYPTION=off RCLONE_CONFIG_CRYPT_DIRECTORY_NAME_ENCRYPTION=false
}
# The same for the stream after the backup $1, which has another key: see `stream_key`. $2: the folder of this backup.
# Call it in a subshell. The caller sets $stream_secret.
use_stream_key() {
    password=$(printf '%s %s' "$1" "$stream_secret" | sha256sum | cut -c 1-64)
    use_crypt "$2"
}
# A filter for the parts that have this key. Those of format 1 have the password, as has the bucket's layer around a file *.bin.
stream_parts='**/*[0-9]--*[0-9a-f]'
