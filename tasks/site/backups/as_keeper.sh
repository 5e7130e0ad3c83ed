# shellcheck shell=sh
# Run the command $3... as somebody who can change the store in the folder $1. A network share may refuse root, and then belongs to the user $2.
folder=$1 user=$2
shift 2
cd /
if [ -e "$folder" ] && [ ! -w "$folder" ]; then exec runuser -u "$user" -- "$@"; fi
exec "$@"
