"""MAC addresses from names."""

from nornir_stack.tasks.vm.guest.names_and_macs import mac_of


def test_mac_depends_on_vm_and_network() -> None:
    """The address is the same each time, and in QEMU's range."""
    assert mac_of("vm1", "a") == mac_of("vm1", "a") != mac_of("vm1", "b")
    assert mac_of("vm1", "a").startswith("52:54:00:")
