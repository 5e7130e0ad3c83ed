# shellcheck shell=sh
# Usage: KERNEL QEMU   Boot a kernel with KVM, without a root file system. It prints `Kernel panic` if KVM works.
# The device alone proves nothing: on some hosts it exists, and guests hang.
[ -c /dev/kvm ] || exit 0
timeout 20 "$2" -accel kvm -cpu max -no-reboot -nodefaults -display none -m 512 -kernel "$1" \
    -append 'console=ttyS0 panic=-1' -serial stdio
