# shellcheck shell=sh
# Print whether this host has address $1, whether it has lost the LAN (file $2), and which of the two units run.
addresses=$(ip -o -4 address show to "$1") || exit
[ -z "$addresses" ] || echo present
[ ! -e "$2" ] || echo lan-lost
systemctl is-active keepalived haproxy | for unit in keepalived haproxy; do
    read -r state || exit # systemd has not answered
    case $state in active | reloading | refreshing) echo "$unit" ;; esac
done
