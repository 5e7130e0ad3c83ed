# shellcheck shell=sh
# Decrypt the backups in folder $1.
# A member that is lost during an upload leaves an incomplete last part of its binary logs. The time of the stream does not include it.
umask 077
use_crypt "$1"
rclone move --quiet --retries 1 -- crypt: "$1"
for last in "$1"/*/stream/parts*/*; do :; done
case $last in *.bin) rm -- "$last" ;; esac
[ -z "$(find "$1" -type f -name '*.bin')" ]
