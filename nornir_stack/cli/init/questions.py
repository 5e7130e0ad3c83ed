"""The questions of `init --cloud`. It asks only what the machine cannot tell."""

import math
import re
import sys
from argparse import Namespace
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv4Network
from itertools import chain, islice
from pathlib import Path

from nornir_stack.cli.init.backup_place import BackupPlace, parse_backup_place
from nornir_stack.cli.init.three_machines import (
    MACHINES,
    DataLink,
    Hypervisor,
    common_machine,
    list_hypervisors,
    parse_data_link,
)
from nornir_stack.cli.init.uplink import CloudUplink, choose_uplink, describe_uplink, parse_public_addresses
from nornir_stack.cli.output import print_line
from nornir_stack.errors import ConnectError, UsageError
from nornir_stack.importers.machine import Machine, read_machine
from nornir_stack.inventory.roles import EVERYONE
from nornir_stack.inventory.writer import to_host_names
from nornir_stack.settings import Size
from nornir_stack.tasks.ceph.space_limits import FREE_PERCENT
from nornir_stack.tasks.vm.hypervisor.kvm import describe_kvm_problem
from nornir_stack.tasks.vm.settings import SIZES_BY_ROLE
from nornir_stack.text import shorten_list
from nornir_stack.value_parsers import as_address, is_device_name, is_host_name

# Groups and hosts of the templates. A machine may have the name of a group.
_TAKEN_HOST_NAMES = ("control1", "control2", "control3", "instance1", "backups", EVERYONE)
_GROUPS = ("hypervisor", "compute", "controller", "network", "storage", "ceph", "db", "loadbalancer", "cloud", "vm", "instance")
TAKEN_NAMES = frozenset((*_GROUPS, *_TAKEN_HOST_NAMES))
QUESTIONS = {
    "name": "Name of the cloud",
    "address": "[USER@]ADDRESS of the machine, or of three with commas between them, or nothing for this machine",
    "public_addresses": "Public addresses for the dashboard and for instances, such as 203.0.113.8/29 or a list, or nothing",
    "interface": "NIC of the machine at which the public addresses arrive",
    "data_interface": "NIC that connects the machines with each other, such as eno2, or a VLAN, such as eno1.99",
    "host_name": "Host name of the machine",
    "memory": "Memory of the machine in GiB",
    "disk": "GiB for Ceph, which has images, volumes and instances",
    "backups": "Place for backups: HOST:/FOLDER, https://ACCESS_KEY@SERVER/BUCKET, or nothing for a folder of the machine",
}
USUAL_NETWORKS = {
    "control": IPv4Network("192.168.10.0/24"),
    "data": IPv4Network("172.16.99.0/24"),
    "main": IPv4Network("10.1.0.0/24"),
    "public": IPv4Network("172.24.4.0/24"),  # floating IPs that only the machine itself reaches
}
# The upper halves of these are rare in LANs, and neither Docker nor libvirt takes them first.
_SPARE_RANGES = tuple(map(IPv4Network, ("172.16.0.0/16", "10.200.0.0/16", "192.168.0.0/16")))
_GUESSES = {"interface": "eth0", "host_name": "host1", "memory": "64"}
_LOGIN = re.compile(r"((?P<user>\w[\w.-]*)@)?(?P<address>.+)", re.ASCII)
_GIB = 1 << 30
_MIN_MEMORY = 12  # GiB: the control VM needs 6, and the machine itself with Ceph 3
_MAX_MEMORY = 8191  # GiB. A larger number was meant as MiB
_MIN_DISK, _USUAL_DISK = 30, 100  # GiB: instances may use 38 % of it, and the first one needs 10
_MIN_CONTROL_DISK, _USUAL_CONTROL_DISK = 20, 100  # GiB
_IMAGE_SPACE = 10  # GiB


@dataclass(frozen=True, kw_only=True)
class CloudMachine:
    """A machine that becomes a cloud.

    Attributes:
        name: The cloud's name.
        host: The machine's host name.
        address: Its address for SSH. Empty: the commands run on this machine.
        user: The login on all machines.
        interface: The NIC with its public addresses. Empty: it has none for instances.
        uplink: How these addresses reach the cloud.
        networks: Those of USUAL_NETWORKS, or others where these collide.
        cpus: Those of the control VM, if the machine has too few for the usual number.
        memory: GiB.
        disk: GiB for Ceph.
        control_disk: GiB for the disk of the control VM.
        backups: Where `site.backup` stores the cloud.
        hypervisors: All machines, if there are three. The fields above then describe the first.
        data_link: What connects these.
        guessed: The options without an answer, and `networks`, if the machine could not be read.
    """

    name: str
    host: str
    address: str
    user: str = "root"
    interface: str
    networks: Mapping[str, IPv4Network]
    memory: int
    disk: int
    control_disk: int = _USUAL_CONTROL_DISK
    cpus: int | None = None
    uplink: CloudUplink = field(default_factory=CloudUplink)
    backups: BackupPlace = field(default_factory=BackupPlace)
    hypervisors: tuple[Hypervisor, ...] = ()
    data_link: DataLink | None = None
    guessed: tuple[str, ...] = ()


def ask(args: Namespace, folder: Path) -> CloudMachine:
    """Take the answers from the options and from the machine. Ask for the others in a terminal, and otherwise use defaults.

    Raises:
        UsageError: An answer is not valid.
    """
    name = _parse_name(_ask(args, "name", _to_cloud_name(folder.name) or "my-cloud"))
    user, addresses = _parse_logins(_ask(args, "address"))
    if len(addresses) == MACHINES:
        return _ask_for_three(args, name, user, addresses)
    if args.data_interface:
        raise UsageError("--data-interface is only valid with three machines")

    address = addresses[0] if addresses else ""
    machine = _look_at(address, user)
    public = parse_public_addresses(_ask(args, "public_addresses"))
    cloud = _describe_cloud(args, name, address, machine, public=public, mode=args.uplink or "")
    _check(cloud, machine)
    if public:
        print_line(describe_uplink(cloud.uplink))
    for warning in list_warnings(cloud, machine) if machine else ():
        print_line(f"Warning: {warning}")
    return replace(cloud, user=user)


def _ask_for_three(args: Namespace, name: str, user: str, addresses: Sequence[str]) -> CloudMachine:
    if args.host_name:
        raise UsageError("--host-name is only valid with one machine. Each of the three keeps its own name.")
    if args.uplink not in {None, "bridged"}:
        raise UsageError(f"--uplink: with {args.uplink}, all public addresses would depend on one machine. Choose bridged.")
    machines = {address: _read_one_of_three(address, user) for address in addresses}
    public = parse_public_addresses(_ask(args, "public_addresses"))
    hypervisors = list_hypervisors(machines, public, args.interface or "")
    data_link = parse_data_link(_ask(args, "data_interface"), machines, hypervisors)

    smallest = common_machine(list(machines.values()))
    cloud = _describe_cloud(args, name, addresses[0], smallest, public=public, mode="bridged", others=addresses[1:])
    print_line(describe_uplink(cloud.uplink))
    for hypervisor in hypervisors:
        machine = machines[hypervisor.address]
        on_machine = replace(cloud, host=hypervisor.host, interface=hypervisor.interface)
        _check(on_machine, machine)
        for warning in list_warnings(on_machine, machine):
            print_line(f"Warning about {machine.name}: {warning}")
    return replace(cloud, user=user, hypervisors=hypervisors, data_link=data_link)


def _describe_cloud(
    args: Namespace,
    name: str,
    address: str,
    machine: Machine | None,
    *,
    public: Sequence[IPv4Network],
    mode: str,
    others: Sequence[str] = (),
) -> CloudMachine:
    """Ask the remaining questions, and choose sizes and networks. `others` are the addresses of further machines."""
    if args.interface and not public:
        raise UsageError("--interface is only valid with --public-addresses")

    known = {"interface": machine.interface, "host_name": machine.name, "memory": str(machine.memory)} if machine else {}
    if known.get("host_name", "").lower() in _TAKEN_HOST_NAMES:  # a warning says how to rename it
        known["host_name"] = _GUESSES["host_name"]
    answers, guessed = {"interface": ""}, [] if machine else ["networks"]
    for option in _GUESSES if public else ("host_name", "memory"):
        answers[option] = getattr(args, option) or known.get(option) or _ask(args, option)
        if not answers[option]:
            answers[option] = _GUESSES[option]
            guessed.append(option)
    disk = min(max(machine.free_space - _other_space(machine), _MIN_DISK), _USUAL_DISK) if machine else _USUAL_DISK

    uplink = choose_uplink(public, mode=mode, machine=machine, interface=answers["interface"], address=address)
    used = [*public, *(machine.networks if machine else ()), *map(IPv4Network, filter(None, (address, *others)))]
    memory = _parse_gib("memory", answers["memory"])
    disk = _parse_gib("disk", _ask(args, "disk", str(disk)))
    return CloudMachine(
        name=name,
        host=answers["host_name"],
        address=address,
        interface=answers["interface"],
        uplink=uplink,
        networks=choose_networks(used, uplink.network),
        cpus=machine.cpus if machine and machine.cpus < SIZES_BY_ROLE["controller"].cpus else None,
        memory=memory,
        disk=disk,
        control_disk=_choose_control_disk(machine, disk),
        backups=parse_backup_place(_ask(args, "backups"), address),
        guessed=tuple(guessed),
    )


def _ask(args: Namespace, option: str, default: str = "") -> str:
    answer = getattr(args, option)
    if answer is None and sys.stdin.isatty():
        answer = input(f"{QUESTIONS[option]}{f' [{default}]' if default else ''}: ").strip()
    return answer or default


def _look_at(address: str, user: str) -> Machine | None:
    """Read the machine, and say what it has. None: it does not answer."""
    try:
        machine = read_machine(address, user)
    except ConnectError as error:
        print_line(f"Cannot read {address or 'this machine'}: {error}\nThe inventory marks what is only guessed.\n")
        return None
    _show(machine)
    return machine


def _read_one_of_three(address: str, user: str) -> Machine:
    """Read a machine, and say what it has. A bridge cannot be guessed, so it must answer."""
    try:
        machine = read_machine(address, user)
    except ConnectError as error:
        raise UsageError(
            f"--address: cannot read {address}: {error}\nEach of three machines must accept `ssh {user}@ADDRESS`."
        ) from None
    _show(machine)
    return machine


def _show(machine: Machine) -> None:
    lease = " by DHCP" if machine.interface in machine.dhcp_links else ""
    print_line(
        f"{machine.name} has {machine.cpus} processors, {machine.memory} GiB of memory, and {machine.free_space} GiB of free space.\n"
        f"  uplink:   {f'{machine.interface}{lease}' if machine.interface else 'no default route'}\n"
        f"  networks: {shorten_list(list(map(str, machine.networks))) or 'none'}\n"
        f"  firewall: {machine.firewall or 'none'}\n"
    )


def choose_networks(used: Sequence[IPv4Network], public: IPv4Network | None) -> dict[str, IPv4Network]:
    """Return the networks of the cloud. None overlaps one that is `used`, except the operator's own `public` addresses.

    Raises:
        UsageError: No private network is free.
    """
    chosen = {"public": public} if public else {}
    for name, usual in USUAL_NETWORKS.items():
        spare = (network for cidr in _SPARE_RANGES for network in islice(cidr.subnets(new_prefix=24), 128, None))
        taken = [*used, *chosen.values()]
        free = next((network for network in chain([usual], spare) if not any(map(network.overlaps, taken))), None)
        if free is None:
            raise UsageError("The machine has routes to all private networks, so none is free for the cloud. See `ip route`.")
        chosen.setdefault(name, free)
    return chosen


def list_warnings(cloud: CloudMachine, machine: Machine) -> list[str]:
    """List what would stop the deployment, unless the operator changes the machine or the inventory before."""
    warnings = []
    if problem := describe_kvm_problem(machine.kvm):
        warnings.append(f"{problem} For a trial, set 'openstack: compute_driver: qemu'.")
    if cloud.memory > machine.memory:
        warnings.append(f"The sizes are for {cloud.memory} GiB of memory, but {machine.name} has {machine.memory} GiB.")
    needed = cloud.disk + _other_space(machine)
    if machine.free_space < needed:
        warnings.append(
            f"Ceph's file and the control VM need {needed} GiB, but {machine.free_space} GiB are free."
            " Name a spare disk under 'ceph: disks', or make room in /var/lib."
        )
    if cloud.host != machine.name:
        warnings.append(
            f"Nova needs the same host name as in the inventory. Rename {machine.name}: hostnamectl set-hostname {cloud.host}"
        )
    return warnings


def _other_space(machine: Machine) -> int:
    """Return the GiB that the file of Ceph must leave free."""
    return _reserve(machine) + _MIN_CONTROL_DISK


def _reserve(machine: Machine) -> int:
    """Return the GiB that stay free for the images and for Ceph's monitor, which needs a share of the file system."""
    return max(_IMAGE_SPACE, math.ceil(machine.size * FREE_PERCENT / 100))


def _choose_control_disk(machine: Machine | None, ceph_size: int) -> int:
    """Return GiB that fit next to the file of Ceph. A larger disk would later fill the machine, and stop Ceph's monitor."""
    if machine is None:
        return _USUAL_CONTROL_DISK
    room = machine.free_space - ceph_size - _reserve(machine)
    return min(max(room, _MIN_CONTROL_DISK), _USUAL_CONTROL_DISK)


def _check(cloud: CloudMachine, machine: Machine | None) -> None:
    if cloud.memory < _MIN_MEMORY:
        raise UsageError(f"--memory: a cloud on one machine needs {_MIN_MEMORY} GiB, found {cloud.memory}")
    if cloud.memory > _MAX_MEMORY:
        raise UsageError(f"--memory: expected GiB, but {cloud.memory} looks like MiB")
    if cloud.disk < _MIN_DISK:
        raise UsageError(f"--disk: a cloud with one instance needs {_MIN_DISK} GiB for Ceph, found {cloud.disk}")
    if not is_host_name(cloud.host):
        raise UsageError(f"--host-name: '{cloud.host}' is not a host name, such as host1")
    if cloud.host.lower() in _TAKEN_HOST_NAMES:
        raise UsageError(f"--host-name: '{cloud.host}' is the name of a part of the cloud. Choose another one, such as host1.")
    if cloud.name.lower() == cloud.host.lower():
        raise UsageError(f"--name: the machine is called {cloud.host} too. Choose another name, such as my-cloud.")
    if cloud.interface and not is_device_name(cloud.interface):
        raise UsageError(f"--interface: '{cloud.interface}' is not the name of a NIC, such as eno1")
    if machine and cloud.interface and cloud.interface not in machine.links:
        raise UsageError(f"--interface: {machine.name} has no {cloud.interface}, only {shorten_list(machine.links) or 'lo'}")


def _parse_name(text: str) -> str:
    name = _to_cloud_name(text)
    if not name:
        raise UsageError(
            f"--name: '{text}' is a number, or the name of a part of the cloud, or no name for DNS."
            " Choose another one, such as my-cloud."
        )
    return name


def _to_cloud_name(text: str) -> str:
    """Return the name of a cloud that is nearest to a text, or ''."""
    name = to_host_names([text])[text]
    return name if is_host_name(name) and re.search("[A-Za-z]", name) and name.lower() not in TAKEN_NAMES else ""


def _parse_gib(option: str, text: str) -> int:
    """Parse a size. The question names the unit, so a bare number is GiB."""
    try:
        return Size.parse(f"{text}G" if text[-1].isdigit() else text) // _GIB
    except ValueError as error:
        raise UsageError(f"--{option}: expected a number of GiB, found '{text}' ({error})") from None


def _parse_logins(text: str) -> tuple[str, list[str]]:
    """Return the user and the addresses. A user before one address holds for all."""
    users, addresses = set(), []
    for word in text.replace(",", " ").split():
        login = _LOGIN.fullmatch(word)
        if login is None or not isinstance(as_address(login["address"]), IPv4Address):
            raise UsageError(f"--address: expected the IPv4 address of the machine, or USER@ADDRESS, found '{text}'")
        if login["user"]:
            users.add(login["user"])
        addresses.append(login["address"])
    if len(users) > 1:
        raise UsageError("--address: name the same user for all machines.")
    if len(addresses) > 1 and not len(addresses) == len(set(addresses)) == MACHINES:
        raise UsageError("--address: name one machine, or three different ones. Two would stop whenever one of them does.")
    return next(iter(users), "root"), addresses
