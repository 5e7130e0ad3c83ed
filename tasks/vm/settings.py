"""The settings of hypervisors (`hypervisor:`) and of their VMs (`vm:`)."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Annotated, ClassVar, Literal

from nornir.core.inventory import Host, Inventory

from nornir_stack import InventoryError, role, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.settings import (
    AbsolutePath,
    Address,
    AddressClaim,
    Device,
    Domain,
    Ipv4Cidr,
    LargeSize,
    PositiveInt,
    Route,
    SettingsProblem,
    Size,
    Text,
    matching,
)
from nornir_stack.tasks.keys.door import PublicKey
from nornir_stack.tasks.networking.door import NetworkSettings, UplinkSettings
from nornir_stack.tasks.vm.guest.names_and_macs import DISK_NAME, RESERVED_DISKS, is_nova_name, mac_of, volume_of
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import as_address

HYPERVISORS, VMS = role("hypervisor"), role("vm")

Name = Annotated[str, matching(r"[A-Za-z0-9][A-Za-z0-9_.-]*", "a name: letters, digits, dots, - and _")]
Checksum = Annotated[str, matching(r"[0-9a-f]{64}", "a SHA-256 checksum: 64 digits 0-9 and a-f")]
DiskName = Annotated[str, matching(DISK_NAME, "a disk name: a lowercase letter, then up to 19 lowercase letters, digits and -")]
Url = Annotated[str, matching(r"(https?|ftp|file)://\S+|/\S+", "a URL, or an absolute path on the hypervisor")]
# Virtual CPUs for each CPU of the hypervisor. Nova has an option of this name.
CPU_ALLOCATION_RATIO = 2
# The file of a disk grows as it fills. This much is for a system with the packages of OpenStack, and for its first logs.
FIRST_SPACE = 10 << 30


@dataclass(frozen=True)
class Sizes:
    """The virtual CPUs of a VM, its memory and its root disk."""

    cpus: int
    memory: Size
    disk: Size


# For a small cloud. A controller needs CPUs, a network node forwards packets, databases and storage need memory.
SIZES_BY_ROLE: Mapping[str, Sizes] = {
    "controller": Sizes(4, Size.parse("6G"), Size.parse("60G")),
    "network": Sizes(2, Size.parse("2G"), Size.parse("20G")),
    "storage": Sizes(2, Size.parse("2G"), Size.parse("40G")),
    "db": Sizes(2, Size.parse("4G"), Size.parse("40G")),
    "loadbalancer": Sizes(1, Size.parse("1G"), Size.parse("10G")),
    "web": Sizes(1, Size.parse("1G"), Size.parse("10G")),
}
DEFAULT_SIZES = Sizes(1, Size.parse("1G"), Size.parse("10G"))


@dataclass(frozen=True, kw_only=True)
class VirtualNetwork:
    """A libvirt network. Its addresses are those of the inventory's network of the same name, or of `network`.

    `isolated` connects only VMs and the hypervisor. `nat` and `route` lead outside, through `uplink` or any interface. `bridge`
    connects VMs to an existing `bridge`. In the other modes libvirt creates the bridge, with this name if it is given.
    `address` is the hypervisor's own. With `dhcp`, VMs also get their declared addresses by DHCP.
    """

    mode: Literal["isolated", "nat", "route", "bridge"] = "isolated"
    bridge: Device | None = None
    network: Text | None = None
    address: Address | None = None
    uplink: Device | None = None
    dhcp: bool = False
    autostart: bool = True

    def __post_init__(self) -> None:
        if self.mode == "bridge":
            if self.bridge is None:
                raise ValueError("a network of mode 'bridge' needs the name of an existing 'bridge'")
            if self.address or self.uplink or self.dhcp:
                raise ValueError(
                    "'address', 'uplink' and 'dhcp' are not valid in mode 'bridge': libvirt does not manage the bridge"
                )
        if self.mode in {"nat", "route"} and self.address is None:
            raise ValueError(f"a network of mode {self.mode!r} needs the hypervisor's own 'address'")
        if self.dhcp and self.address is None:
            raise ValueError("'dhcp' needs the hypervisor's own 'address' on the network")
        if self.uplink and self.mode == "isolated":
            raise ValueError("'uplink' is not valid in mode 'isolated'")


@dataclass(frozen=True, kw_only=True)
class Pool:
    """A storage pool: the folder `path`, or the existing `volume_group`.

    `format` is for the files of new disks. `qcow2` is based on its image and can have snapshots. `raw` can do neither, but
    every program can read it.
    """

    path: AbsolutePath | None = None
    volume_group: Name | None = None
    format: Literal["qcow2", "raw"] = "qcow2"

    def __post_init__(self) -> None:
        if (self.path is None) == (self.volume_group is None):
            raise ValueError("a pool has either a 'path' or a 'volume_group'")

    @property
    def folder(self) -> str:
        """Return the folder of its volumes. Logical volumes are in /dev/GROUP."""
        return self.path.rstrip("/") if self.path else f"/dev/{self.volume_group}"


@dataclass(frozen=True, kw_only=True)
class Image:
    """The first disk of VMs: a Debian that is built from packages, or a finished cloud image (qcow2) from `source`.

    `packages` are added to the base of an image that is built. A finished image must contain cloud-init.
    """

    suite: Name = "trixie"
    packages: tuple[Name, ...] = ()
    source: Url | None = None
    sha256: Checksum | None = None

    def __post_init__(self) -> None:
        if (self.source is None) != (self.sha256 is None):
            raise ValueError("a finished image needs both 'source' and 'sha256'")
        if self.source and self.packages:
            raise ValueError("'packages' are only valid for an image that is built, without 'source'")


@dataclass(frozen=True, kw_only=True)
class HypervisorSettings:
    """A hypervisor: its libvirt networks, storage pools and images.

    `reserved` is memory that VMs cannot use. `open_to_instances` are private networks or addresses that instances may reach,
    such as a package mirror in the LAN.
    """

    key: ClassVar[str] = "hypervisor"

    networks: Mapping[Name, VirtualNetwork] = field(default_factory=dict)
    pools: Mapping[Name, Pool] = field(default_factory=dict)
    images: Mapping[Name, Image] = field(default_factory=dict)
    image_pool: Name = "default"
    accelerator: Literal["auto", "kvm", "emulated"] = "auto"
    reserved: LargeSize = field(default=Size(1 << 30))
    open_to_instances: tuple[Ipv4Cidr, ...] = ()

    @staticmethod
    def jump_routes(mine: Mapping[str, HypervisorSettings], inventory: Inventory) -> Iterator[Route]:
        """Yield the networks that only hypervisors reach."""
        for name in mine:
            for cidr in hidden_networks(inventory.hosts[name]).values():
                yield Route(cidr, name)
            for cidr in _unrouted_bridges(inventory.hosts[name]):
                yield Route(cidr, name, is_shared=True)

    def __post_init__(self) -> None:
        if self.images:
            pool = self.pools.get(self.image_pool)
            if pool is None:
                raise ValueError(f"unknown image_pool {self.image_pool!r}{did_you_mean(self.image_pool, self.pools)}")
            if pool.path is None:
                raise ValueError(f"image_pool {self.image_pool!r} has no 'path': images are files, and need a folder")


@dataclass(frozen=True, kw_only=True)
class VmSettings:
    """A VM: its hypervisor, image, sizes, disks and networks.

    `networks` are the libvirt networks of its NICs, in order, each with the address of the VM or null. `disks` are more
    disks by name and size. The VM finds them at /dev/disk/by-id/virtio-NAME. New disks are created in `pool`, unless
    `disk_pools` has another pool for their name. The roles of the host determine `cpus`, `memory`
    and `disk` if these are not declared. `name_servers` and `search_domains` are those of the networks by default, and of the
    hypervisor if these have none. They hold for new VMs.
    """

    key: ClassVar[str] = "vm"

    hypervisor: Name
    image: Name = "debian"
    pool: Name = "default"
    cpus: PositiveInt | None = None
    memory: LargeSize | None = None
    disk: LargeSize | None = None
    disks: Mapping[DiskName, LargeSize] = field(default_factory=dict)
    disk_pools: Mapping[DiskName, Name] = field(default_factory=dict)
    networks: Mapping[Name, Address | None]
    authorized_keys: tuple[PublicKey, ...]
    name_servers: tuple[Address, ...] = ()
    search_domains: tuple[Domain, ...] = ()
    console: Literal["spice", "vnc", "none"] = "spice"
    autostart: bool = True

    def __post_init__(self) -> None:
        if not self.networks:
            raise ValueError("a VM needs at least one network to be reachable")
        if reserved := RESERVED_DISKS & set(self.disks):
            raise ValueError(f"every VM has a disk {min(reserved)!r} already: choose another name")
        if unknown := sorted(set(self.disk_pools) - set(self.disks)):
            raise ValueError(f"disk_pools: {unknown[0]!r} is not in 'disks'{did_you_mean(unknown[0], self.disks)}")

    def addresses(self) -> Iterator[AddressClaim]:
        for name, address in self.networks.items():
            if address is not None:
                yield AddressClaim(f"networks.{name}", address, name)

    @staticmethod
    def jump_routes(mine: Mapping[str, VmSettings], inventory: Inventory) -> Iterator[Route]:
        """Yield the addresses that only the VM's own hypervisor reaches. Another one may have a network with the same addresses."""
        for vm in mine.values():
            hidden = hidden_networks(inventory.hosts[vm.hypervisor]) if vm.hypervisor in inventory.hosts else {}
            for network, address in vm.networks.items():
                if address is not None and network in hidden:
                    yield Route(ip_network(address), vm.hypervisor)

    @staticmethod
    def check(mine: Mapping[str, VmSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Find VMs with an unknown hypervisor, with a name of Nova's, or with a disk or a MAC address of another VM."""
        hypervisors = [name for name, host in inventory.hosts.items() if host.has_parent_group("hypervisor")]
        yield from _collision_problems(mine)
        for name, vm in mine.items():
            if vm.hypervisor not in hypervisors:
                hint = did_you_mean(vm.hypervisor, hypervisors)
                yield SettingsProblem(name, "hypervisor", f"{vm.hypervisor!r} is not a host with the role hypervisor{hint}")
            elif own := _own_addresses(inventory.hosts[vm.hypervisor]):
                for network, address in vm.networks.items():
                    if address is not None and address in own:
                        text = f"{address} is the address of {vm.hypervisor} in network {own[address]!r}"
                        yield SettingsProblem(name, f"networks.{network}", text)
            if is_nova_name(name):
                yield SettingsProblem(name, "hypervisor", f"Nova names its instances like {name!r}: choose another name")


def hidden_networks(hypervisor: Host) -> dict[str, IPv4Network | IPv6Network]:
    """Return the virtual networks that other machines reach only through their hypervisor, with their addresses.

    libvirt allows no connections from outside to an isolated network, or to one behind NAT
    (https://libvirt.org/formatnetwork.html). If the hypervisor's hostname is in a network, this machine is in it too.
    """
    declared, found = networks_of(hypervisor.defaults), {}
    uplinks = settings_of(hypervisor, UplinkSettings).networks
    translated = {name for name, uplink in uplinks.items() if uplink.mode == "nat"}
    for name, each in settings_of(hypervisor, HypervisorSettings).networks.items():
        network = declared.get(each.network or name)
        is_closed = each.mode in {"isolated", "nat"} or (each.network or name) in translated
        if network and each.address and is_closed and not contains(network.cidr, hypervisor.hostname):
            found[name] = network.cidr
    return found


def _unrouted_bridges(hypervisor: Host) -> Iterator[IPv4Network | IPv6Network]:
    """Yield the bridged networks without a gateway in which a hypervisor has an address, such as that between three machines."""
    declared = networks_of(hypervisor.defaults)
    addresses = settings_of(hypervisor, NetworkSettings).declared_addresses
    for name, virtual in settings_of(hypervisor, HypervisorSettings).networks.items():
        network = declared.get(virtual.network or name)
        if virtual.mode != "bridge" or network is None or network.gateway:
            continue
        if any(address in network.cidr for address in addresses) and not contains(network.cidr, hypervisor.hostname):
            yield network.cidr


def contains(cidr: IPv4Network | IPv6Network, hostname: str | None) -> bool:
    """Tell whether a hostname is an address of a network."""
    address = as_address(hostname)
    return address is not None and address in cidr


def _own_addresses(hypervisor: Host) -> dict[object, str]:
    """Return the addresses of a hypervisor in its virtual networks, with the network. Errors in its settings are reported elsewhere."""
    try:
        networks = settings_of(hypervisor, HypervisorSettings).networks
    except InventoryError:
        return {}
    return {network.address: name for name, network in networks.items() if network.address is not None}


def _collision_problems(mine: Mapping[str, VmSettings]) -> Iterator[SettingsProblem]:
    """Find names that give two VMs the same MAC address or disk, such as `web` with a disk `data-root`, and `web-data`."""
    macs: dict[str, str] = {}
    disks: dict[tuple[str, str], str] = {}
    for name, vm in mine.items():
        for network in vm.networks:
            if (other := macs.setdefault(mac := mac_of(name, network), name)) != name:
                text = f"{other} has the same MAC address {mac}: choose another name"
                yield SettingsProblem(name, f"networks.{network}", text)
        for disk in ("root", "seed", *vm.disks):
            volume = volume_of(name, disk)
            if (other := disks.setdefault((vm.hypervisor, volume), name)) != name:
                text = f"the disk {disk} would be {volume}, and so is a disk of {other}: choose another name"
                yield SettingsProblem(name, "hypervisor", text)


def machine_of(inventory: Inventory, name: str) -> str:
    """Return the hypervisor of a VM. Any other host is its own machine."""
    host = inventory.hosts[name]
    return settings_of(host, VmSettings).hypervisor if VMS.matches(host) else name
