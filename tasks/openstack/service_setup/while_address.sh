# shellcheck shell=sh
# Run the command $2... while this host has the address $1. systemd ends the command after this script, and starts the script again.
address=$1
shift
has_address() { [ -n "$(ip -o -4 address show to "$address")" ]; }
until has_address; do sleep 1; done
(
    while has_address; do sleep 1; done
    kill $$
) &
exec "$@"
