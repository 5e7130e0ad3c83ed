# shellcheck shell=sh
# Encrypt the data of the backup in folder $1.
umask 077
use_crypt "$1"
rclone move --retries 1 --filter '- *.bin' --filter '+ /{data.tar.zst,prepare.log,binlogs/*,tables/*}' --filter '- **' -- "$1" crypt:
