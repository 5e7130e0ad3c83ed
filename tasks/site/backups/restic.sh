# shellcheck shell=sh
# Let the following script use restic. $1: the repository, $2: the file with the options of ssh, $3: access key of S3, $4: its region.
# The standard input has the password and the secret key of S3. restic reads both from its environment, which only root can see.
IFS= read -r RESTIC_PASSWORD
IFS= read -r AWS_SECRET_ACCESS_KEY
export LC_ALL=C RESTIC_PASSWORD AWS_SECRET_ACCESS_KEY
export RESTIC_REPOSITORY="$1" AWS_ACCESS_KEY_ID="$3" AWS_DEFAULT_REGION="$4" RESTIC_CACHE_DIR=/var/cache/nornir-stack/restic
ssh_config=$2
shift 4
restic() { nice restic --quiet --option "rclone.program=ssh -F $ssh_config store" "$@"; }
