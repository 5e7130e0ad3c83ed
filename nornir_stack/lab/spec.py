"""The description of a lab, and how it follows from an inventory."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Interface, IPv4Network
from pathlib import Path
from typing import Any

from nornir.core.inventory import Host, Inventory

from nornir_stack.errors import UsageError
from nornir_stack.inventory.networks import read_networks
from nornir_stack.paths import state_folder
from nornir_stack.secret import Secret
from nornir_stack.value_parsers import as_address

# The packages in the lab's mirror, apart from their dependencies: all that our tasks may install.
MIRRORED_PACKAGES = (
    "apache2",
    "chrony",
    "curl",
    "fdisk",
    "firewalld",
    "galera-arbitrator-4",
    "galera-4",
    "gdisk",
    "haproxy",
    "iptables",
    "iptables-persistent",
    "keepalived",
    "libapache2-mod-php",
    "logrotate",
    "mariadb-backup",
    "mariadb-client",
    "mariadb-server",
    "openvswitch-switch",
    "parted",
    "php-fpm",
    "php-mysql",
    "rclone",
    "rsync",
    "socat",
    "stunnel4",
    "unattended-upgrades",
    "xfsprogs",
    "zstd",
)
# openstack.deploy needs these packages in addition to the image `cloud`. Debian 12 does not have them, and its image `cloud` only
# serves to test the repair of older clouds.
CLOUD_PACKAGES = (
    "busybox-static",  # with the kernel, for the small instance of the demo
    "ceph-common",
    "ceph-mgr",
    "ceph-mon",
    "ceph-osd",
    "cinder-backup",
    "ethtool",
    "libisal2",
    "linux-image-cloud-amd64",
    "neutron-ovn-maintenance-worker",
    "neutron-ovn-metadata-agent",
    "neutron-periodic-workers",
    "octavia-driver-agent",
    "ovn-central",
    "ovn-host",
    "python3-ovn-octavia-provider",
    "qemu-block-extra",
    "qemu-system-modules-spice",
    "restic",
    "swift-object-expirer",
    "wireguard-tools",
)
# Hosts with these roles have the image `cloud` by default. OpenStack's services take minutes to install.
_CLOUD_ROLES = ("controller", "network", "compute", "storage")
OWN_SEGMENT = "lab"
_NAME = re.compile(r"[a-z][a-z0-9]{0,7}")
_INTERFACE = re.compile(r"[a-zA-Z][a-zA-Z0-9_-]{0,14}")


@dataclass(frozen=True)
class HostSpec:
    """A host of a lab.

    Attributes:
        name: The host's name.
        address: The address with its prefix, such as `10.77.20.11/24`.
        image: The image.
        disk_mib: The size of an extra disk in MiB, or 0.
        suite: The Debian release. By default, that of the lab.
        nics: More NICs: the name in the host, and the segment. A segment is a switch in which this machine has no address.
            The segment `lab` is the lab's own network.
    """

    name: str
    address: str
    image: str = "base"
    disk_mib: int = 0
    suite: str = ""
    nics: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class LabSpec:
    """A lab: a bridge with the network's first address, hosts on it, and a folder.

    Attributes:
        name: The lab's name.
        network: The network of the bridge.
        hosts: The hosts.
        state: The folder for keys and disks. By default, it is in the user's state folder.
        suite: The Debian release.
        mirror: The packages that the hosts can install.
        secrets: Files with one password each. The lab creates missing ones.
    """

    name: str
    network: IPv4Network
    hosts: tuple[HostSpec, ...]
    state: Path = Path()
    suite: str = "trixie"
    mirror: tuple[str, ...] = MIRRORED_PACKAGES
    secrets: tuple[Path, ...] = ()

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name):
            raise UsageError(f"Invalid lab name '{self.name}'. Use a lowercase letter and up to 7 lowercase letters or digits.")
        if self.state == Path():
            object.__setattr__(self, "state", state_folder() / "lab" / self.name)
        for host in self.hosts:
            if IPv4Interface(host.address).ip not in self.network:
                raise UsageError(f"{host.name}: {host.address} is not in the lab's network {self.network}.")
            for name, _ in host.nics:
                if not _INTERFACE.fullmatch(name) or name == "host0":
                    raise UsageError(
                        f"{host.name}: invalid NIC name '{name}'. Use up to 15 of a-z, A-Z, 0-9, - and _, but not host0."
                    )

    @property
    def gateway(self) -> str:
        """This machine's address on the bridge."""
        return str(next(self.network.hosts()))

    @property
    def bridge(self) -> str:
        return f"ns-{self.name}"

    @property
    def segments(self) -> dict[str, str]:
        """The bridge of each segment."""
        names = sorted({segment for host in self.hosts for _, segment in host.nics} - {OWN_SEGMENT})
        return {name: f"{self.bridge}.{number}" for number, name in enumerate(names, 1)}

    def suite_of(self, host: HostSpec) -> str:
        return host.suite or self.suite

    def mirror_of(self, suite: str) -> tuple[str, ...]:
        """Return the packages that the hosts with this Debian release can install."""
        has_cloud = any(host.image == "cloud" and self.suite_of(host) == suite for host in self.hosts)
        if has_cloud and suite != "bookworm":
            return (*self.mirror, *CLOUD_PACKAGES)
        return self.mirror

    def host(self, name: str) -> HostSpec:
        for host in self.hosts:
            if host.name == name:
                return host
        raise UsageError(
            f"The lab '{self.name}' does not have a host '{name}'. Hosts: {', '.join(host.name for host in self.hosts)}."
        )


def lab_of_inventory(inventory: Inventory) -> LabSpec:
    """Return the lab that the inventory's defaults describe: `data: {lab: {name: demo, network: data}}`.

    It has all hosts whose hostname is an address in that network. A host can have more options:
    `lab: {image: db, disk_mib: 512, suite: bookworm, nics: {ex1: outside}}`. `packages` in the defaults adds to the mirror. The lab creates
    secrets of the inventory that are files in its folder. Raise UsageError if the inventory does not describe a lab.
    """
    described: object = inventory.defaults.data.get("lab")
    if not isinstance(described, Mapping) or not {"name", "network"} <= set(described):
        raise UsageError(
            "The inventory does not describe a lab. Add to defaults.yaml: data: {lab: {name: demo, network: data}}"
        )
    networks, complaints = read_networks(inventory.defaults.data)
    network = networks.get(str(described["network"]))
    if network is None or complaints or not isinstance(network.cidr, IPv4Network):
        raise UsageError(f"lab.network: '{described['network']}' is not an IPv4 network of this inventory.")
    hosts = [
        _host_spec(name, host, network.cidr)
        for name, host in inventory.hosts.items()
        if _is_in_network(host.hostname or "", network.cidr)
    ]
    mirror = (*MIRRORED_PACKAGES, *described.get("packages", ()))
    lab = LabSpec(str(described["name"]), network.cidr, tuple(hosts), mirror=mirror)
    files = {path for path in _secret_files(inventory.dict()) if path.is_relative_to(lab.state)}
    return replace(lab, secrets=tuple(sorted(files)))


def _secret_files(data: object) -> Iterator[Path]:
    """Find the paths of all secrets in `data` that are files."""
    if isinstance(data, Secret):
        kind, _, path = (data.reference or "").partition(":")
        if kind == "file":
            yield Path(path).expanduser()
    elif isinstance(data, (Mapping, list, tuple)):
        for each in data.values() if isinstance(data, Mapping) else data:
            yield from _secret_files(each)


def _is_in_network(address: str, network: IPv4Network) -> bool:
    parsed = as_address(address)
    return parsed is not None and parsed in network


def _host_spec(name: str, host: Host, network: IPv4Network) -> HostSpec:
    own: Mapping[str, Any] = host.data.get("lab") or {}
    nics = tuple((str(nic), str(segment)) for nic, segment in (own.get("nics") or {}).items())
    usual = "cloud" if any(host.has_parent_group(role) for role in _CLOUD_ROLES) else "base"
    image, disk, suite = str(own.get("image") or usual), int(own.get("disk_mib") or 0), str(own.get("suite") or "")
    return HostSpec(name, f"{host.hostname}/{network.prefixlen}", image, disk, suite, nics)
