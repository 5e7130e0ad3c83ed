# shellcheck shell=sh
# Print the SSH host keys at address $1.
# ssh-keyscan ends with 0 in any case, and writes its problems to stderr.
command -v ssh-keyscan >/dev/null || { echo 'ssh-keyscan is missing. Install openssh-client.' >&2; exit 1; }
ssh-keyscan -T 10 -- "$1" 2>/dev/null || :
