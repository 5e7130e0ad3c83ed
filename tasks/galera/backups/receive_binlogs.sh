# shellcheck shell=sh
# Serve folder $1 at address $2 to the members that have certificate $3.
umask 077
mkdir -p -- "$1" && exec rclone serve webdav --quiet --addr "$2" --cert "$3" --key "$3" --client-ca "$3" -- "$1"
