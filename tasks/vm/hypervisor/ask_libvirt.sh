# shellcheck shell=sh
# ask_libvirt WORD...: run a command of virsh that only reads.
# An idle libvirtd ends after two minutes, and resets a connection that arrives at that moment. The next one starts it again.
ask_libvirt() {
    ask_libvirt_once "$@" || { [ $? = 1 ] && ask_libvirt_once "$@"; }
}
ask_libvirt_once() { LC_ALL=C timeout 30 virsh -q -c qemu:///system "$@" </dev/null; }
