"""Settings of Nova: the key `nova` of the host with the role `cloud`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import Annotated, ClassVar, Literal

from nornir.core.inventory import Inventory

from nornir_stack import InventoryError, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.settings import (
    Address,
    AddressClaim,
    Gibibytes,
    GibibytesOrZero,
    LocalPath,
    Mebibytes,
    PositiveInt,
    Route,
    SettingsProblem,
    Text,
    matching,
)
from nornir_stack.tasks.keys.door import PublicKey as AuthorizedKey
from nornir_stack.text import did_you_mean, join_words

Sha256 = Annotated[str, matching(r"[0-9a-f]{64}", "a checksum as sha256sum prints it: 64 hexadecimal digits")]
PublicKey = Annotated[
    AuthorizedKey,
    matching(r"(ssh|ecdsa|sk)-\S+ [A-Za-z0-9+/=]+( .*)?", "a public key, as in an authorized_keys file"),
]
HttpUrl = Annotated[str, matching(r"https?://[^\s@]+", "a URL that begins with https:// or http://, without a password")]
BOOT_VOLUME = "disk"


@dataclass(frozen=True, kw_only=True)
class GlanceImage:
    """An image that is uploaded from a file of this machine. Images never change: use a new name for new content."""

    file: LocalPath
    source: HttpUrl | None = None  # downloaded to `file`, if that is missing
    format: Literal["qcow2", "raw"] = "qcow2"
    sha256: Sha256 | None = None  # checked before the upload
    kernel: LocalPath | None = None  # for images without a boot loader
    initrd: LocalPath | None = None
    kernel_cmdline: Text | None = None
    properties: Mapping[Text, Text] = field(default_factory=dict)  # Glance's, such as hw_vif_model

    def __post_init__(self) -> None:
        if (self.initrd or self.kernel_cmdline) and not self.kernel:
            raise ValueError("initrd and kernel_cmdline need a kernel. Set kernel, too")

    @property
    def local_files(self) -> list[str]:
        """The files that this machine must have, because no run downloads them."""
        files = [self.kernel, self.initrd] if self.source else [self.file, self.kernel, self.initrd]
        return [path for path in files if path]


@dataclass(frozen=True, kw_only=True)
class Flavor:
    """The size of an instance."""

    vcpus: PositiveInt
    ram: Mebibytes  # MiB
    disk: GibibytesOrZero = 0  # GiB; 0: as large as the image


@dataclass(frozen=True, kw_only=True)
class Instance:
    """An instance of a project."""

    project: Text
    image: Text
    flavor: Text
    keypair: Text | None = None
    network: Text | None = None  # of the project; by default the network with the project's name
    address: Address | None = None  # by default any address of the network
    floating_ip_network: Text | None = None  # the provider network of its floating IP
    floating_ip: Address | None = None  # by default any address of this network
    virtual_ip: Address | None = None  # an address that moves between instances; by default that of the host's load balancer
    virtual_floating_ip: Address | None = None  # the floating IP of virtual_ip
    config_drive: bool = True  # false: cloud-init reads the metadata service
    disk: Gibibytes | None = None  # GiB of a Cinder volume to boot from; by default a disk on the compute node
    volumes: Mapping[Text, Gibibytes] = field(default_factory=dict)  # name to GiB; Cinder's name is INSTANCE-NAME
    check_ssh_from: Text | None = None  # a host of the inventory from which the instance must answer by SSH

    def __post_init__(self) -> None:
        if BOOT_VOLUME in self.volumes:
            size = self.volumes[BOOT_VOLUME]
            raise ValueError(f"volumes.{BOOT_VOLUME}: this is the name of the boot volume. Write `disk: {size}` instead")

    @property
    def network_name(self) -> tuple[str, str]:
        """The project, and the name of its network."""
        return self.project, self.network or self.project

    @property
    def volume_sizes(self) -> Mapping[str, int]:
        """All volumes, with the boot volume: name to GiB."""
        return {**({BOOT_VOLUME: self.disk} if self.disk else {}), **self.volumes}


@dataclass(frozen=True, kw_only=True)
class InstanceSettings(Instance):
    """An instance that is a host of the inventory, as a VM is one.

    Other hosts reach it at `address`. This machine connects to `floating_ip`, or through another instance of the same network that
    has one. `hostname` is not needed.
    """

    key: ClassVar[str] = "instance"

    address: Address | None = None  # in the lower half of its project's network: Neutron assigns the others

    def __post_init__(self) -> None:
        Instance.__post_init__(self)
        if self.floating_ip_network and not self.floating_ip:
            raise ValueError("floating_ip_network: a host needs an address that is known. Set floating_ip, too")

    def login_addresses(self) -> tuple[str, str]:
        return str(self.address or self.floating_ip or ""), str(self.floating_ip or self.address or "")

    def addresses(self) -> Iterator[AddressClaim]:
        if self.address:
            yield AddressClaim("address", self.address)
        if self.floating_ip:
            yield AddressClaim("floating_ip", self.floating_ip)
        if self.virtual_floating_ip:
            yield AddressClaim("virtual_floating_ip", self.virtual_floating_ip, shared=True)

    @staticmethod
    def jump_routes(mine: Mapping[str, InstanceSettings], inventory: Inventory) -> Iterator[Route]:
        """Yield the networks of projects, each with the first instance that has a floating IP."""
        declared = networks_of(inventory.defaults).values()
        for instance in mine.values():
            same = [name for name, other in mine.items() if other.floating_ip and other.network_name == instance.network_name]
            if same and instance.address and not instance.floating_ip:
                known = (network.cidr for network in declared if instance.address in network.cidr)
                yield Route(next(known, ip_network(instance.address)), same[0])

    @staticmethod
    def check(mine: Mapping[str, InstanceSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Find instances without a cloud, with an unknown key pair, or with the name of another instance."""
        clouds = [host for host in inventory.hosts.values() if host.has_parent_group("cloud")]
        for name, instance in mine.items():
            if not inventory.hosts[name].hostname:
                yield SettingsProblem(name, "address", "missing")
            if len(clouds) != 1:
                listed = join_words(cloud.name for cloud in clouds) or "none"
                yield SettingsProblem(name, "project", f"needs exactly one host of the role cloud. The inventory has {listed}")
                continue
            try:
                nova = settings_of(clouds[0], NovaSettings)
            except InventoryError:  # reported elsewhere
                return
            if name in nova.instances:
                yield SettingsProblem(name, "project", f"nova.instances of {clouds[0].name} has an instance of this name, too")
            if problem := _keypair_problem(instance, nova.keypairs):
                yield SettingsProblem(name, "keypair", problem)


def _keypair_problem(instance: Instance, known: Mapping[str, str]) -> str:
    if instance.keypair is None or instance.keypair in known:
        return ""
    hint = did_you_mean(instance.keypair, known) or f". Declared: {', '.join(known) or 'none'}"
    return f"unknown key pair {instance.keypair!r}{hint}"


@dataclass(frozen=True, kw_only=True)
class NovaSettings:
    """Images, flavors, key pairs and instances, by name. Instances may also use images and flavors that the cloud has."""

    key: ClassVar[str] = "nova"

    images: Mapping[Text, GlanceImage] = field(default_factory=dict)
    flavors: Mapping[Text, Flavor] = field(default_factory=dict)
    keypairs: Mapping[Text, PublicKey] = field(default_factory=dict)
    instances: Mapping[Text, Instance] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for name, instance in self.instances.items():
            if problem := _keypair_problem(instance, self.keypairs):
                raise ValueError(f"instances.{name}.keypair: {problem}")
