# shellcheck shell=sh disable=SC2034,SC2154
# Use S3-compatible storage with rclone. $1: URL of the server, $2: region, $3: access key, $4: bucket and folder. The next line of the
# standard input is the secret key. rclone reads it from its environment, which only root can see. The caller sets $password.
IFS= read -r RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY
export LC_ALL=C RCLONE_CONFIG=/dev/null RCLONE_S3_NO_CHECK_BUCKET=true
export RCLONE_CONFIG_STORE_TYPE=s3 RCLONE_CONFIG_STORE_PROVIDER=Other RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY
export RCLONE_CONFIG_STORE_ENDPOINT="$1" RCLONE_CONFIG_STORE_REGION="$2" RCLONE_CONFIG_STORE_ACCESS_KEY_ID="$3"
place=$4 store=store:$4; shift 4
if [ -n "$password" ]; then use_crypt "$store"; store=crypt:; fi
