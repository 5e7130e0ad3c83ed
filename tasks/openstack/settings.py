"""Settings of the hosts of a cloud: the keys `openstack`, `cinder` and `swift`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from nornir.core.inventory import Host, Inventory

from nornir_stack import Secret
from nornir_stack.settings import (
    AbsolutePath,
    Address,
    AddressClaim,
    Device,
    Domain,
    PositiveInt,
    SettingsProblem,
    Text,
    address_from_hostname,
    matching,
    raw_settings,
)
lazy from nornir_stack.tasks.loadbalancer.door import LoadBalancer

PhysicalNetwork = Annotated[
    str, matching(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}", "the name of a physical network, such as physnet1")
]
# `swift-ring-builder add` reads the text after a `_` as a comment: d_1 would become the device d.
SwiftDevice = Annotated[str, matching(r"[A-Za-z0-9][A-Za-z0-9.-]*", "a folder of /srv/node: letters, digits, dots and -")]
# The value of an option: one value, several (MultiOpt), or null, which removes the option so that its default applies.
Plain = bool | int | float | str | tuple[str, ...] | None
Value = Secret | bool | int | float | str | tuple[str, ...] | None
Keymap = Annotated[str, matching(r"[a-z]{2}(-[a-z]{2})?", "a keymap of QEMU, such as de or en-us")]
SWIFT_REPLICAS = 3  # of each object, unless `swift.replicas` is set
FIREWALL_ROLLBACK_SECONDS = 120.0  # in which a new login must confirm the rules. Otherwise the host undoes them
# Percent of Ceph's usable space that Cinder may promise, and as many for the disks of instances. Neither knows what the other has
# promised. The rest is for images.
CEPH_SHARE = 45
VOLUME_WAIT_SECONDS = 300  # a booting compute node waits for the storage hosts of its volumes, and all its instances with it
CONVERT = "For a cloud that runs without virtual IPs, run site.convert_cloud."


@dataclass(frozen=True, kw_only=True)
class SwiftSettings:
    """Object storage: the key `swift` of hosts of the role `storage`."""

    key: ClassVar[str] = "swift"

    password: Secret | None = None  # of Swift's user in a cloud that others installed; None: the one in the proxy's file
    devices: tuple[SwiftDevice, ...] = ("d1",)  # folders of /srv/node; in production each is a file system
    replicas: PositiveInt | None = None  # None: 3, or the number of devices if there are fewer


@dataclass(frozen=True, kw_only=True)
class CinderSettings:
    """Volumes for instances: the key `cinder` of hosts of the role `storage`."""

    key: ClassVar[str] = "cinder"

    volume_group: Text | None = None  # such as cinder-volumes; None: the host exports no volumes
    backend: Literal["lvm", "fake"] = "lvm"  # fake: volumes exist in the database only, for hosts without a device mapper


@dataclass(frozen=True, kw_only=True)
class HttpsCertificate:
    """Your own certificate for HTTPS, as files on the controller. `certificate` also has the certificates between it and its CA."""

    certificate: AbsolutePath
    key: AbsolutePath


@dataclass(frozen=True, kw_only=True)
class OpenStackSettings:
    """A host of the cloud: the key `openstack` of the roles controller, network, compute and storage.

    The repairs of a cloud that others installed need none of these settings. All passwords of services are derived from `secret`.
    """

    key: ClassVar[str] = "openstack"

    address: Address | None = None  # where other hosts reach this one; None: its hostname
    network: Text | None = None  # the inventory's network that must contain the address
    dns_name: Domain | None = None  # only for a cloud that others installed: the name in the URLs of its consoles
    # The certificate of the dashboard, the public endpoints and the consoles. true: the library creates it.
    https: HttpsCertificate | bool = True
    secret: Secret | None = None
    admin_password: Secret | None = None
    region: Text = "RegionOne"
    listener: Text = "writes"  # the load balancer's listener for the databases
    workers: PositiveInt | None = None  # processes of each API; None: the packages' default
    compute_driver: Literal["kvm", "qemu", "fake"] = "kvm"
    telemetry: bool = False  # install Gnocchi and Ceilometer
    # openvswitch uses Neutron's agents. An existing cloud cannot change its driver.
    network_driver: Literal["openvswitch", "ovn"] = "ovn"
    balancer_driver: Literal["ovn", "fake"] | None = None  # install Octavia; fake: load balancers exist in the database only
    keymap: Keymap | None = None  # of SPICE consoles; None: QEMU's default
    console_certificate: AbsolutePath | None = None  # for a cloud that others installed: on the controller, readable for nova
    console_key: AbsolutePath | None = None
    # Physical network to Open vSwitch bridge. `neutron.bridge_mappings` writes them for the host's agent.
    bridge_mappings: Mapping[PhysicalNetwork, Device] = field(default_factory=dict)
    # On a compute node: physical network to its NIC or Linux bridge. By default the NIC of the network nodes, if it is free here.
    provider_nics: Mapping[PhysicalNetwork, Device] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if len({*self.bridge_mappings.values()}) < len(self.bridge_mappings):
            raise ValueError("bridge_mappings: two physical networks have the same bridge. Give each its own.")
        if (self.console_certificate is None) != (self.console_key is None):
            raise ValueError("console_certificate and console_key: set both, or none")
        if self.balancer_driver == "ovn" and self.network_driver != "ovn":
            raise ValueError("balancer_driver: 'ovn' needs a cloud with network_driver 'ovn'")

    from_host = staticmethod(address_from_hostname)

    def addresses(self) -> Iterator[AddressClaim]:
        if self.address is not None and self.network is not None:
            yield AddressClaim("address", self.address, self.network)

    @staticmethod
    def check(mine: Mapping[str, OpenStackSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Name a cloud without virtual IPs, and the addresses that two hosts have.

        Hostnames, and addresses with a network, are compared elsewhere.
        """
        for name, own in mine.items():
            if own.secret and _lacks_virtual_ips(inventory.hosts[name]):
                text = f"the library deploys a cloud only behind virtual IPs, and this controller does not have them. {CONVERT}"
                yield SettingsProblem(name, "secret", text, warning=True)
            if own.address is None or own.network or str(own.address) == inventory.hosts[name].hostname:
                continue
            if others := [other for other in mine if other != name and mine[other].address == own.address]:
                yield SettingsProblem(name, "address", f"{own.address} is also the address of {others[0]}")


def _lacks_virtual_ips(host: Host) -> bool:
    """Tell whether a controller has no `loadbalancer: public`, although packstack does not install it."""
    if not host.has_parent_group("controller") or host.get("packstack") is not None:
        return False
    balancer = raw_settings(host, LoadBalancer)
    return isinstance(balancer, Mapping) and not balancer.get("public")
