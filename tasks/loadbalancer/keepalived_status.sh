# shellcheck shell=sh
# Print whether this host has address $1, and which of the two units run.
addresses=$(ip -o -4 address show to "$1") || exit
[ -z "$addresses" ] || echo present
systemctl is-active keepalived haproxy | for unit in keepalived haproxy; do
    read -r state || exit # systemd has not answered
    case $state in active | reloading | refreshing) echo "$unit" ;; esac
done
