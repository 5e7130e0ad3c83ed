# shellcheck shell=sh
# Print the addresses of all devices, the address of the SSH client, and from which address this host reaches each target.
# Print the open connections too, if the file with the rules is missing, or admits everybody to a private port, as release 0.1.0 could.
# Arguments: that file, and the targets.
if [ ! -e "$1" ] || grep -Eq 'saddr [{] 0[.]0[.]0[.]0/.* comment "(keystone|backups|Ceph)"' "$1"; then
    connections=$(ss -Htn state established) || exit
    echo "$connections" | awk 'NF { print "connection", $(NF - 1), $NF }'
fi
shift
ip -o address show scope global | awk '{ sub("/.*", "", $4); print "device", $2, $4 }'
[ -z "$SSH_CONNECTION" ] || echo "client - ${SSH_CONNECTION%% *}"
for target; do
    ip -o route get "$target" 2>/dev/null | sed -n "s/.* src \([^ ]*\).*/source $target \1/p"
done
