# shellcheck shell=sh
# Print the state of the present boot. Early in a boot, systemd may not answer yet.
export LC_ALL=C
echo "boot-id $(cat /proc/sys/kernel/random/boot_id)"
echo "kernel $(uname -r)"
echo "state $(systemctl is-system-running)"
systemctl list-units --plain --no-legend --state=failed | sed 's/^\([^ ]*\).*/failed \1/'
systemctl list-units --plain --no-legend --state=active --type=service | sed 's/^\([^ ]*\).*/active \1/'
