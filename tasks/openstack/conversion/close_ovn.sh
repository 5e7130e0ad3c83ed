# shellcheck shell=sh
# Remove listeners from both databases of OVN, and keep the others. Arguments: TARGET...
set -eu
for database in nb:NB_Global sb:SB_Global; do
    client=ovn-${database%:*}ctl
    for _ in $(seq 120); do
        if "$client" --timeout=60 get-connection >/dev/null 2>&1; then break; fi
        sleep 0.5
    done
    for target; do
        row=$("$client" --timeout=60 --bare --columns=_uuid find connection "target=\"$target\"")
        if [ -n "$row" ]; then "$client" --timeout=60 remove "${database#*:}" . connections "$row"; fi
    done
done
