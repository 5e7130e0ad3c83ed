# shellcheck shell=sh disable=SC2034,SC2154
# Use a folder of the storage host with rclone. $1: its URL, $2: the key and certificate of both hosts. The caller sets $password.
export LC_ALL=C RCLONE_CONFIG=/dev/null RCLONE_CONFIG_STORE_TYPE=webdav RCLONE_CONFIG_STORE_VENDOR=other RCLONE_CONFIG_STORE_URL="$1"
export RCLONE_CA_CERT="$2" RCLONE_CLIENT_CERT="$2" RCLONE_CLIENT_KEY="$2"
store=store:; shift 2
if [ -n "$password" ]; then use_crypt "$store"; encrypted=crypt:; fi
