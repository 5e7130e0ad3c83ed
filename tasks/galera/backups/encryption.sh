# shellcheck shell=sh disable=SC2154  # the caller sets $password
# Let rclone's remote `crypt:` encrypt the files in $1, which is a folder or another remote. Each file gets the suffix .bin.
# rclone reads the password from its environment, which only root can see.
use_crypt() {
    RCLONE_CONFIG_CRYPT_PASSWORD=$(printf '%s\n' "$password" | RCLONE_CONFIG=/dev/null rclone obscure -) || exit
    export RCLONE_CONFIG=/dev/null RCLONE_CONFIG_CRYPT_TYPE=crypt RCLONE_CONFIG_CRYPT_REMOTE="$1" RCLONE_CONFIG_CRYPT_PASSWORD
    export RCLONE_CONFIG_CRYPT_FILENAME_ENCRYPTION=off RCLONE_CONFIG_CRYPT_DIRECTORY_NAME_ENCRYPTION=false
}
