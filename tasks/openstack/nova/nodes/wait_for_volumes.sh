# shellcheck shell=sh
# Wait until each storage host accepts connections from which this node has attached a volume. Nova's os-brick keeps a record of
# open-iscsi for each such volume, which iscsiadm prints as `ADDRESS:PORT,GROUP TARGET`. An IPv6 address has brackets.
portals=$(iscsiadm --mode node 2>/dev/null | grep -F ' iqn.2010-10.org.openstack:' | cut -d , -f 1 | tr -d '[]' | sort -u)
for portal in $portals; do
    echo "Waiting for the volumes at $portal."
    # shellcheck disable=SC2016  # bash expands them
    until timeout 5 bash -c ': <>"/dev/tcp/$0/$1"' "${portal%:*}" "${portal##*:}" 2>/dev/null; do
        sleep 2
    done
done
