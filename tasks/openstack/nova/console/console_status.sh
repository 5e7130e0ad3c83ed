# shellcheck shell=sh
# Print three parts, separated by the byte 035: the addresses of the host, the arguments of each running QEMU after the byte 036,
# and the IDs and names of Nova's instances from libvirt's definitions.
ip -o address show up scope global
printf '\035'
# shellcheck disable=SC2013  # the paths in /proc have no spaces
for file in $(grep -slaz '^-uuid$' /proc/[0-9]*/cmdline); do
    printf '\036'
    tr '\0' '\n' <"$file"
done 2>/dev/null
printf '\035'
grep -hs -e '<uuid>' -e '<nova:name>' /etc/libvirt/qemu/*.xml
:
