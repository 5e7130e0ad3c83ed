# shellcheck shell=sh disable=SC2154
# Copy the paths $2... of the bucket into folder $1. The caller sets $store.
folder=$1; shift
for path; do set -- "$@" --include "/$path" --include "/$path/**"; shift; done
umask 077
rclone copy "$@" -- "$store" "$folder"
