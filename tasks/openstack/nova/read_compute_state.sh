# shellcheck shell=sh
# Print whether these units are enabled and running, and whether instances run.
# libvirt has a file for each running instance, also while libvirtd is stopped.
for unit; do
    systemctl -q is-enabled "$unit" 2>/dev/null && echo enabled
    systemctl -q is-active "$unit" && echo running
done
for file in /run/libvirt/qemu/*.xml; do [ ! -e "$file" ] || echo instances; done
:
