# shellcheck shell=sh
# Print whether the machine has /dev/kvm. If this user can try it, also print the arguments of kvm_probe.sh, one in a line.
if [ -c /dev/kvm ]; then echo yes; else echo no; fi
kernel=/boot/vmlinuz-$(uname -r)
if [ -w /dev/kvm ] && [ -r "$kernel" ] && qemu=$(command -v qemu-system-x86_64); then
    printf '%s\n' "$kernel" "$qemu"
fi
