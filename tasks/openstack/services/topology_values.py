"""The values of a cloud from which the services make their options: its addresses, its drivers and all passwords."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from nornir_stack import Secret
from nornir_stack.tasks.keys.door import derive_all, derive_from_secret, derive_lasting
from nornir_stack.tasks.openstack.services.account_names import MESSAGES_USER, PRIVATE_VHOST
from nornir_stack.tasks.openstack.settings import CinderSettings, HttpsCertificate

MEMCACHED_PORT, RABBITMQ_TLS_PORT = 11211, 5671
CACHE_PROXY_PORT = 11212  # HAProxy takes clear text for memcached at the loopback address, and TLS at the internal virtual IP
PROXIED_HTTPS_PORT = 8444  # there HAProxy tells Apache the address of each client, with the PROXY protocol
DATABASE_AUTHORITY = "/etc/nornir-stack/https/database-ca.pem"  # a copy of the CA of Galera's members
CONSOLE_PORT, CONSOLE_PAGE = 6082, "/spice_auto.html"
CONSOLE_PATH = "console"  # of the proxy behind Apache


@dataclass(frozen=True)
class ConsoleProxy:
    """The SPICE proxy of the cloud. `certificate` and `key` are files on its host. Without them the proxy uses plain HTTP."""

    address: str
    certificate: str | None = None
    key: str | None = None
    keymap: str | None = None
    dns_name: str | None = None  # in the URL, instead of the address
    behind_https: bool = False  # users reach the proxy through Apache

    @property
    def scheme(self) -> str:
        """The protocol of the proxy itself."""
        return "https" if self.certificate else "http"

    @property
    def url(self) -> str:
        """The URL of the page for users."""
        if self.behind_https:
            return f"https://{self.dns_name or self.address}/{CONSOLE_PATH}{CONSOLE_PAGE}"
        return f"{self.scheme}://{self.dns_name or self.address}:{CONSOLE_PORT}{CONSOLE_PAGE}"


@dataclass(frozen=True, kw_only=True)
class VirtualIps:
    """The two addresses at which services and users reach a cloud, whichever controller answers."""

    internal_address: str
    internal_name: str
    public_address: str
    public_name: str


@dataclass(frozen=True, kw_only=True)
class CephStorage:
    """The Ceph that has the images, the volumes and the disks of instances.

    Attributes:
        users: The user of `glance`, `nova` and `cinder` in Ceph.
        secrets: The UUID under which libvirt has the key of `nova`, and that of `cinder`.
        copies: Of all data.
        compute_nodes: Their number. Each reports the whole Ceph as its own disk.
    """

    users: Mapping[str, str]
    secrets: Mapping[str, str]
    copies: int
    compute_nodes: int


@dataclass(frozen=True, kw_only=True)
class TopologyValues:
    """The values of a cloud, as one of its controllers sees them.

    Attributes:
        controller: Name of that controller. From `get_topology`, it is the first one.
        address: Address of that controller.
        controllers: Name and address of all controllers, in declared order. Empty means only `controller`.
        https: The operator's certificate for the public endpoints. True: the library creates it.
        region: Keystone's region.
        database: Address and port at which services reach their databases.
        secret: The secret from which all passwords of services are derived.
        admin_password: Password of Keystone's user `admin`.
        workers: Processes of each API. None: the packages' default.
        compute_driver: `kvm`, `qemu` or `fake`.
        runs_instances: The inventory has compute or network nodes. Otherwise the cloud has Keystone and Swift only.
        console: The proxy for SPICE consoles.
        volume_nodes: Storage nodes with a volume group for Cinder, and their settings.
        telemetry: The cloud has Gnocchi and Ceilometer.
        network_driver: `openvswitch` or `ovn`.
        balancer_driver: `ovn` or `fake`. None: the cloud does not have Octavia.
        virtual_ips: Where clients reach the services. The APIs themselves listen at the loopback address, behind HAProxy.
        ceph: None: images and the disks of instances are files, and volumes are on the volume nodes.
        has_swift: A storage node has devices for Swift.
        node_account: The user of a compute node, which takes the place of all users of services. Empty on a controller.
    """

    controller: str
    address: str
    region: str
    database: tuple[str, int]
    secret: Secret
    admin_password: Secret
    workers: int | None
    compute_driver: str
    runs_instances: bool
    console: ConsoleProxy
    virtual_ips: VirtualIps
    volume_nodes: Mapping[str, CinderSettings] = field(default_factory=dict)
    telemetry: bool = False
    network_driver: str = "ovn"
    balancer_driver: str | None = None
    https: HttpsCertificate | Literal[True] = True
    ceph: CephStorage | None = None
    has_swift: bool = False
    controllers: Mapping[str, str] = field(default_factory=dict)
    node_account: str = ""

    @property
    def is_redundant(self) -> bool:
        """Whether the cloud has several controllers."""
        return len(self.controllers) > 1

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses of all controllers."""
        return tuple(self.controllers.values()) or (self.address,)

    @property
    def internal_host(self) -> str:
        """The name in internal URLs."""
        return self.virtual_ips.internal_name

    @property
    def public_host(self) -> str:
        """The name in the URLs for users."""
        return self.virtual_ips.public_name

    @property
    def memcached(self) -> str:
        """Where a controller reaches the one memcached of the cloud. With a cache for each, a revoked token would stay valid."""
        return f"127.0.0.1:{CACHE_PROXY_PORT}"

    @property
    def has_volumes(self) -> bool:
        return bool(self.volume_nodes or self.ceph)

    @property
    def has_backups(self) -> bool:
        """Whether users can back up volumes. Swift stores the backups, and a fake volume has no data."""
        has_data = bool(self.ceph) or any(node.backend == "lvm" for node in self.volume_nodes.values())
        return self.has_swift and has_data

    @property
    def uses_iscsi(self) -> bool:
        """Whether compute nodes reach volumes by iSCSI."""
        return bool(self.volume_nodes) and self.compute_driver != "fake"

    @property
    def measures_instances(self) -> bool:
        """Whether compute nodes measure what instances use. This needs libvirt."""
        return self.telemetry and self.compute_driver != "fake"

    @property
    def keystone_url(self) -> str:
        return f"https://{self.internal_host}:5000"

    @property
    def public_keystone_url(self) -> str:
        """Where users log in."""
        return f"https://{self.public_host}/identity/v3"

    @property
    def transport_url(self) -> Secret:
        """The URL of RabbitMQ with its password."""
        user = self.node_account or MESSAGES_USER
        password = self.messages_password(user).reveal()
        return Secret(literal=f"rabbit://{user}:{password}@{self.internal_host}:{RABBITMQ_TLS_PORT}/")

    @property
    def private_transport_url(self) -> Secret:
        """The same for the virtual host that compute nodes cannot open."""
        return Secret(literal=self.transport_url.reveal() + PRIVATE_VHOST)

    def messages_password(self, user: str) -> Secret:
        """Return the password of a user of RabbitMQ."""
        return self.password("messages" if user == MESSAGES_USER else f"messages {user}")

    def password(self, purpose: str) -> Secret:
        """Return the password for a purpose, such as `database nova`. The same purpose always gives the same password."""
        return derive_password(self.secret, purpose)

    def lasting_password(self, purpose: str) -> Secret:
        """Return a password on which stored data depend. Unlike `password`, it survives `site.change_secret`."""
        return lasting_password(self.secret, purpose)

    def database_url(self, database: str) -> Secret:
        """Return the URL of a database for oslo.db.

        The URL always has a port. Otherwise Nova's templates for cells would contain the port `None`.
        """
        host, port = self.database
        user = database_user(database)
        password = self.password(f"database {user}").reveal()
        # Any member may answer at the virtual IP, and a member's certificate has only its own address.
        tls = f"?ssl_ca={DATABASE_AUTHORITY}&ssl_check_hostname=false"
        return Secret(literal=f"mysql+pymysql://{user}:{password}@{host}:{port}/{database}{tls}")


def derive_password(secret: Secret, purpose: str) -> Secret:
    """Return the password for a purpose from the secret of a cloud."""
    return Secret(literal=derive_from_secret(secret, purpose).hex()[:32])


def earlier_passwords(secret: Secret, purpose: str) -> list[str]:
    """Return the passwords that the predecessors of the secret had for a purpose."""
    return [digest.hex()[:32] for digest in derive_all(secret, purpose)[:-1]]


def lasting_password(secret: Secret, purpose: str) -> Secret:
    """Return the password for a purpose, which is the same for all successors of the secret."""
    return Secret(literal=derive_lasting(secret, purpose).hex()[:32])


def database_user(database: str) -> str:
    """Return the user of a service's database. Nova's three databases have one user."""
    return database.partition("_")[0]
