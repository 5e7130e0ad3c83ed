"""Create an Open vSwitch bridge with physical interfaces as its ports."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, has_file, parses_arguments, read_script, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.networking.devices.interface_names import name_file
from nornir_stack.tasks.system.door import UNIT_FOLDER, get_family
from nornir_stack.text import parse_pairs
from nornir_stack.value_parsers import is_device_name

_OBSERVE = read_script("ovs_bridge.sh")
_CREATE = read_script("ovs_bridge_create.sh")


@dataclass(frozen=True)
class BridgeNic:
    """A network device that is a port, or will be one."""

    up: bool
    addresses: int = 0  # how many it has
    upper_devices: tuple[str, ...] = ()  # VLANs and bonds that use it
    bridge: str = ""  # the Open vSwitch bridge that it is a port of
    mac: str = ""  # '' for a virtual device


@dataclass(frozen=True)
class OvsBridge:
    """A bridge of Open vSwitch."""

    name: str
    datapath: str = ""  # `system` (the kernel's) or `netdev` (userspace); '' if the bridge does not exist
    ports: tuple[str, ...] = ()
    kernel: bool = False  # the kernel has Open vSwitch's datapath
    nics: Mapping[str, BridgeNic] = field(default_factory=dict)  # the bridge's own device, and existing ports
    errors: tuple[str, ...] = ()


def open_vswitch(task: Task) -> Result[system.UnitState | None]:
    """Install and start Open vSwitch."""
    node = Node(task)
    family = get_family(node)
    system.packages(task, present=family.packages_of("openvswitch"))
    return node.result(node.run_task(system.service, unit=family.unit("openvswitch"), state="started", enabled=True))


@parses_arguments
def ovs_bridge(task: Task, *, bridge: str, ports: Sequence[str]) -> Result[OvsBridge]:
    """Create an Open vSwitch bridge with ports, and bring all of them up now and at each boot.

    Other ports of the bridge stay.

    Args:
        bridge: Name of the bridge. A new one gets the userspace datapath (`netdev`) if the kernel has none.
        ports: Names of existing network devices.

    Raises:
        RefusedError: Open vSwitch is not installed. Or a port does not exist, is on another bridge, or has addresses or
            other devices above it, which would lose their connection.
    """
    for name in (bridge, *ports):
        if not is_device_name(name):
            raise UsageError(f"{name!r} is not a valid device name. Use up to 15 letters, digits, dots, - and _.")
    node = Node(task)
    now = _read_bridge(node, bridge, ports)
    check_ports(now, ports)
    if diff := bridge_diff(now, ports):
        label = f"ovs-vsctl add-br {bridge}, add-port {' '.join(ports)}"
        node.change(
            sh(_CREATE, bridge, choose_datapath(now), *ports, label=label),
            description=f"bridge {bridge} with {', '.join(ports)}",
            diff=diff,
            idempotent=True,
            keeps_connection=True,  # check_ports refuses ports with traffic
        )
    for path, text in boot_files(now, ports).items():
        write_own_file(node, path, text)
    unit = _unit_name(bridge)
    if not has_file(node, f"{UNIT_FOLDER}/multi-user.target.wants/{unit}"):
        node.change("systemctl", "enable", unit, idempotent=True)
    return node.result(lambda: _verify(node, now, ports))


def _read_bridge(node: Node, bridge: str, ports: Sequence[str]) -> OvsBridge:
    return parse_bridge(bridge, ports, node.read(sh(_OBSERVE, bridge, *ports, label=f"read the bridge {bridge}")).stdout)


def parse_bridge(name: str, ports: Sequence[str], text: str) -> OvsBridge:
    """Parse the output of ovs_bridge.sh.

    Raises:
        RefusedError: Open vSwitch is not installed.
    """
    values = parse_pairs(text)
    if "installed" not in values:
        raise RefusedError("Open vSwitch is not installed. Run networking.open_vswitch first.")
    errors = {device: values.get(f"error/{device}", "").strip('"') for device in (name, *ports)}
    return OvsBridge(
        name=name,
        datapath=values["datapath"].strip('"') or "system" if "datapath" in values else "",
        ports=tuple(values.get("ports", "").split()),
        kernel="kernel" in values,
        nics={
            device: BridgeNic(
                up=values[f"up/{device}"] != "0",
                addresses=int(values.get(f"addresses/{device}", 0)),
                upper_devices=tuple(values.get(f"upper/{device}", "").split()),
                bridge=values.get(f"bridge/{device}", ""),
                mac=values.get(f"mac/{device}", ""),
            )
            for device in (name, *ports)
            if f"up/{device}" in values
        },
        errors=tuple(f"{device}: {error}" for device, error in errors.items() if error not in {"", "[]"}),
    )


def choose_datapath(now: OvsBridge) -> str:
    """Return the datapath of an existing bridge, or the one for a new bridge."""
    return now.datapath or ("system" if now.kernel else "netdev")


def bridge_diff(now: OvsBridge, ports: Sequence[str]) -> str:
    """Return the missing bridge, ports and states as a diff; '' if nothing is missing."""
    lines = [] if now.datapath else [f"+bridge {now.name} datapath_type={choose_datapath(now)}"]
    lines += [f"+port {port}" for port in ports if port not in now.ports]
    lines += [f"+{name} up" for name in (now.name, *ports) if name not in now.nics or not now.nics[name].up]
    return "\n".join([f"--- ovs {now.name}", f"+++ ovs {now.name}", *lines, ""]) if lines else ""


def check_ports(now: OvsBridge, ports: Sequence[str]) -> None:
    """Check that the ports can join the bridge without cutting off traffic.

    Raises:
        RefusedError: A port does not exist or is in use, or the bridge's name belongs to another device.
    """
    for port in ports:
        nic = now.nics.get(port)
        if nic is None:
            raise RefusedError(f"The network device {port} does not exist. Check its name with 'ip link'.")
        if nic.bridge == now.name:
            continue
        if nic.bridge:
            raise RefusedError(
                f"{port} is a port of the bridge {nic.bridge}. Remove it with 'ovs-vsctl del-port {nic.bridge} {port}'."
            )
        if nic.addresses:
            raise RefusedError(
                f"{port} has {nic.addresses} addresses, which would be unreachable in a bridge. Move them to {now.name} first,"
                " or use another NIC."
            )
        if nic.upper_devices:
            raise RefusedError(
                f"{port} carries {', '.join(nic.upper_devices)}, which would lose the connection. Use another NIC."
            )
    if now.name in now.nics and not now.datapath:
        raise RefusedError(f"{now.name} is a device, but not of Open vSwitch. Choose another name, or delete the device.")


def boot_files(now: OvsBridge, ports: Sequence[str]) -> dict[str, str]:
    """Return the files that bring up the bridge and its ports at boot: a unit, and the names of NICs.

    Open vSwitch restores its bridges and ports by name, but does not bring them up.
    """
    up = f"for d in {now.name} $$(ovs-vsctl --timeout=30 list-ports {now.name})"
    up += "; do if [ -e /sys/class/net/$$d ]; then ip link set dev $$d up || exit; fi; done"
    unit = [
        "[Unit]",
        f"Description=Bring up the Open vSwitch bridge {now.name} and its ports",
        "After=network.target openvswitch-switch.service openvswitch.service",
        "[Service]",
        "Type=oneshot",
        "RemainAfterExit=yes",
        f"ExecStart=/bin/sh -c '{up}'",
        "[Install]",
        "WantedBy=multi-user.target",
    ]
    names = [name_file(port, now.nics[port].mac) for port in ports if port in now.nics and now.nics[port].mac]
    return {f"{UNIT_FOLDER}/{_unit_name(now.name)}": "".join(f"{line}\n" for line in unit), **dict(names)}


def _unit_name(bridge: str) -> str:
    return f"nornir-stack-bridge-{bridge}.service"


def _verify(node: Node, before: OvsBridge, ports: Sequence[str]) -> OvsBridge:
    """Return the bridge after the change.

    Raises:
        RefusedError: Open vSwitch accepted the command, but could not open a device.
    """
    now = _read_bridge(node, before.name, ports) if node.gate.changes else before
    if now.errors:
        raise RefusedError(f"Open vSwitch cannot open a device of the bridge {now.name}: {'; '.join(now.errors)}")
    if missing := bridge_diff(now, ports):
        raise RefusedError(f"The bridge {now.name} still differs after the change:\n{missing}")
    return now
