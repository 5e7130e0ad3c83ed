# shellcheck shell=sh
# This follows prelude.sh, failed_units.sh and kernel.sh. Print the updates, whether the boot has ended, the failed units and the
# services that must keep running.
section updates
if has apt-get; then
    simulation=$(apt-get -q -s -o Debug::NoLocking=1 --with-new-pkgs upgrade </dev/null 2>&1)
    printf '%s\n' "$simulation" | awk '/^[^ ]/ { kept = /kept back:$/ } kept && /^ / { print "Kept" $0 } /^(Inst|E:) /'
    sed 's/^/Unreachable /' /var/cache/apt/nornir-stack-unreachable 2>/dev/null
    # The scripts of the installed version tell what those of the next one will do. A start or a reload interrupts nothing.
    section restarts
    # shellcheck disable=SC2016  # fields of dpkg-query
    printf '%s\n' "$simulation" | awk '$1 == "Inst" && $3 ~ /^\[/ { print $2 }' |
        xargs -r dpkg-query -W -f '${source:Package} ${Package} ${binary:Package}\n' | while IFS=' ' read -r source package file; do
            scripts=${DPKG_ADMINDIR:-/var/lib/dpkg}/info/$file
            calls=$(grep -hsE '^[^#]*(deb-systemd-invoke|invoke-rc\.d) ' "$scripts.preinst" "$scripts.postinst" "$scripts.prerm" |
                grep -vE ' (start|reload)( |$)' | tr '\n' ' ')
            printf '%s\n' "$source $package $calls"
        done
else
    # dnf ends with 100 if there are updates.
    newer=$(dnf -q --cacheonly check-update </dev/null) || [ $? = 100 ] || echo "E: dnf check-update has failed"
    printf '%s\n' "$newer" | sed 's/^/newer /'
fi
# A VM of our image has this stamp. GRUB tells the kernel its file.
section fixed-kernel
if [ -e /var/lib/nornir-stack-seed ] && ! grep -q BOOT_IMAGE= /proc/cmdline; then echo yes; fi
section failed; failed_units || exit
section state; systemctl is-system-running
# A socket or a timer may start a service that ends by itself, such as libvirtd. So may D-Bus, a login or systemd-run, unless it is enabled.
section active
systemctl show '*.service' -p Id,SubState,TriggeredBy,BusName,UnitFileState | awk -v RS= -F '\n' '{
    for (i = 1; i <= NF; i++) { split($i, pair, "="); unit[pair[1]] = pair[2] }
    is_on_demand = unit["BusName"] || unit["Id"] ~ /@/ || unit["UnitFileState"] == "transient"
    if (unit["UnitFileState"] ~ /^enabled/) is_on_demand = 0
    if (unit["SubState"] == "running" && !unit["TriggeredBy"] && !is_on_demand) print unit["Id"]
}'
:
