"""Configure, inside a VM, the NICs that were attached after its first boot."""

from collections.abc import Iterable, Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, Rollback, WriteFile, apply_with_rollback, command, read_script, settings_of, sh
from nornir_stack.tasks.vm.guest.addresses import nics_of
from nornir_stack.tasks.vm.guest.seed_disk import FIRST_BOOT_STAMP, networkd_file
from nornir_stack.tasks.vm.settings import VmSettings

FOLDER = "/etc/systemd/network"
_PROBE = read_script("new_nics.sh")
_TIMEOUT = 120.0  # seconds. An emulated VM is slow to accept a login.


def configure_new_nics(task: Task) -> Result[tuple[str, ...]]:
    """Write a systemd-networkd file for each new NIC of a VM whose image was built from packages.

    The NIC gets its declared address, but no default gateway: that belongs to a NIC from the first boot. NICs that a file
    already matches stay as they are. If the VM becomes unreachable, it removes the files again.

    Returns:
        The networks of the new NICs.
    """
    node = Node(task)
    vm = settings_of(task.host, VmSettings)
    hypervisor = task.nornir.inventory.hosts[vm.hypervisor]
    nics = dict(zip(vm.networks, nics_of(task.host, vm, hypervisor), strict=True))
    lines = node.read(sh(_PROBE, "", FIRST_BOOT_STAMP, FOLDER, label="read the NICs and their configuration")).lines
    new = unconfigured_nics({name: nic.mac for name, nic in nics.items()}.items(), lines)
    reload = command("networkctl", "reload")
    steps = [WriteFile(f"{FOLDER}/20-{name}.network", networkd_file(nics[name], use_gateway=False), "0644") for name in new]
    if steps:
        apply_with_rollback(node, [*steps, reload], rollback=Rollback(restore=[reload]), timeout=_TIMEOUT)
    return node.result(tuple(new))


def unconfigured_nics(macs: Iterable[tuple[str, str]], lines: Sequence[str]) -> list[str]:
    """Return the networks whose NIC exists, but is in no file.

    Args:
        macs: Each network with the MAC address of its NIC.
        lines: The output of new_nics.sh.
    """
    devices = {mac: device for _, mac, device in (line.split() for line in lines if line.startswith("nic "))}
    matched = {word for line in lines if "=" in line for word in line.partition("=")[2].lower().split()}
    return [name for name, mac in macs if mac in devices and not matched & {mac, devices[mac].lower()}]
