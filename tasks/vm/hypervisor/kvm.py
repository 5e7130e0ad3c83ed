"""Find out whether KVM works on a machine, before it has a VM."""

from typing import Literal

from nornir_stack import Node, observe, read_script, sh

# `untried`: the machine has /dev/kvm, but QEMU or a kernel for the trial is missing.
type KvmState = Literal["works", "untried", "broken", "missing"]
_FIND = read_script("find_kvm.sh")
KVM_PROBE = read_script("kvm_probe.sh")
_TIMEOUT = 90.0  # seconds. The probe ends itself after 20 s.
_PROBLEMS = {
    "missing": "/dev/kvm is missing, so no guest can start. Enable virtualization in the firmware.",
    "broken": "/dev/kvm exists, but a kernel does not boot with it. If this machine is a VM, enable nested virtualization.",
}


def read_kvm(node: Node) -> KvmState:
    """Boot the machine's own kernel with KVM, without a disk."""
    has_device, *programs = observe(node, sh(_FIND, label="look for KVM")).lines
    if has_device != "yes":
        return "missing"
    if not programs:
        return "untried"
    kernel, qemu = programs
    return "works" if boots_with_kvm(node, kernel, qemu) else "broken"


def boots_with_kvm(node: Node, kernel: str, qemu: str) -> bool:
    """Tell whether this QEMU boots the kernel with KVM."""
    probe = sh(KVM_PROBE, kernel, qemu, label="boot a kernel with KVM")
    return "Kernel panic" in observe(node, probe, exit_codes=None, timeout=_TIMEOUT).stdout


def describe_kvm_problem(state: KvmState) -> str:
    """Say why KVM cannot run guests, and how to repair it. Return '' if no problem is known."""
    return _PROBLEMS.get(state, "")
