"""The cloud that the inventory declares: which host has which service, the databases' address and all passwords."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Secret, UsageError, role, settings_of
from nornir_stack.tasks.ceph.parts.identity import derive_uuid
from nornir_stack.tasks.ceph.settings import CEPH, count_copies
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer
from nornir_stack.tasks.openstack.cloud import CLOUD_BALANCERS, CLOUD_DB, INSTANCES
from nornir_stack.tasks.openstack.services.common_options import DATABASE_AUTHORITY, LOOPBACK
from nornir_stack.tasks.openstack.services.nova import ConsoleProxy
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.service import Service
from nornir_stack.tasks.openstack.settings import CinderSettings, HttpsCertificate, OpenStackSettings, SwiftSettings
from nornir_stack.tasks.system.master_secret import derive, derive_lasting
from nornir_stack.text import did_you_mean

CONTROLLER, STORAGE = role("controller"), role("storage")
NETWORK, COMPUTE = role("network"), role("compute")
CLOUD_CEPH = CEPH - INSTANCES
DATABASE_PORT, MEMCACHED_PORT = 3306, 11211
RABBITMQ_TLS_PORT = 5671
_CLOUD_WIDE = ("secret", "admin_password", "region", "https", "network_driver", "balancer_driver", "listener")
CONVERT = "For a cloud that runs without virtual IPs, run site.convert_cloud."
_WITHOUT_VIRTUAL_IPS = """\
{controller}: a cloud needs two virtual IPs. Give this host the roles db and loadbalancer, and these keys, with free addresses:
  loadbalancer:
    virtual_address: ADDRESS
    name: services.cloud.internal
    public: {{name: {name}, address: ADDRESS}}
    listeners:
      {listener}: {{port: 3306, mode: single-writer}}
{convert}"""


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
        secrets: The UUID under which libvirt has the key of the user `nova`, and that of `cinder`.
        copies: Of all data.
        compute_nodes: Their number. Each reports the whole Ceph as its own disk.
    """

    secrets: Mapping[str, str]
    copies: int
    compute_nodes: int


@dataclass(frozen=True, kw_only=True)
class Topology:
    """A cloud, as one of its controllers sees it.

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

    def on(self, host: str) -> Topology:
        """Return the cloud as a host sees it. Other hosts than controllers see it as the first controller does."""
        return replace(self, controller=host, address=self.controllers[host]) if host in self.controllers else self

    @property
    def is_redundant(self) -> bool:
        """Whether the cloud has several controllers."""
        return len(self.controllers) > 1

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses of all controllers."""
        return tuple(self.controllers.values()) or (self.address,)

    def hosts_of(self, service: Service) -> dict[str, str]:
        """Return the name and the address of each controller that runs a service."""
        controllers = list(self.controllers.items()) or [(self.controller, self.address)]
        return dict(controllers if service.is_redundant else controllers[:1])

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
        """Host and port of memcached. With a cache for each controller, a revoked token would stay valid on the others."""
        return f"{self.internal_host}:{MEMCACHED_PORT}"

    @property
    def has_volumes(self) -> bool:
        return bool(self.volume_nodes or self.ceph)

    @property
    def has_backups(self) -> bool:
        """Whether users can back up volumes. Swift stores the backups, and a fake volume has no data."""
        has_data = bool(self.ceph) or any(node.backend == "lvm" for node in self.volume_nodes.values())
        return self.has_swift and has_data

    @property
    def services(self) -> tuple[Service, ...]:
        """The services of the controllers."""
        return tuple(service for service in SERVICES.values() if service.needed(self))

    @property
    def own_services(self) -> tuple[Service, ...]:
        """The services that run on `controller`."""
        return tuple(service for service in self.services if self.controller in self.hosts_of(service))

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
        password = self.password("messages").reveal()
        return Secret(literal=f"rabbit://openstack:{password}@{self.internal_host}:{RABBITMQ_TLS_PORT}/")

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
    return Secret(literal=derive(secret, purpose).hex()[:32])


def lasting_password(secret: Secret, purpose: str) -> Secret:
    """Return the password for a purpose, which is the same for all successors of the secret."""
    return Secret(literal=derive_lasting(secret, purpose).hex()[:32])


def cloud_secret(inventory: Inventory) -> Secret:
    """Return `Topology.secret`, also for a cloud that others installed. Raise UsageError without `openstack: secret`."""
    secret = controller_settings(inventory).secret
    if secret is None:
        raise UsageError("openstack.secret is missing. Add it to the inventory.")
    return secret


def cloud_password(inventory: Inventory, purpose: str) -> Secret:
    """Return what `Topology.password` does, also for a cloud that others installed."""
    return derive_password(cloud_secret(inventory), purpose)


def database_user(database: str) -> str:
    """Return the user of a service's database. Nova's three databases have one user."""
    return database.partition("_")[0]


def get_topology(inventory: Inventory) -> Topology:
    """Return the cloud that the inventory declares.

    Raises:
        UsageError: The inventory lacks a controller, virtual IPs or a setting, or several controllers cannot work together.
    """
    controllers = CONTROLLER.resolve(inventory)
    if not controllers:
        raise UsageError("The cloud needs a host of the role controller. Add one to the inventory.")
    host = inventory.hosts[controllers[0]]
    own = settings_of(host, OpenStackSettings)
    if own.secret is None or own.admin_password is None:
        raise UsageError(f"{host.name}: openstack.secret or openstack.admin_password is missing. Add both to the inventory.")
    address = address_of(host)
    storage = {name: settings_of(inventory.hosts[name], CinderSettings) for name in STORAGE.resolve(inventory)}
    volume_nodes = {name: settings for name, settings in storage.items() if settings.volume_group}
    ceph = _ceph_storage(inventory)
    if ceph and volume_nodes:
        raise UsageError(f"{next(iter(volume_nodes))}: the cloud has its volumes in Ceph. Remove cinder.volume_group.")
    virtual_ips = get_virtual_ips(host)
    if virtual_ips is None:
        name = own.dns_name or "cloud.internal"
        raise UsageError(_WITHOUT_VIRTUAL_IPS.format(controller=host.name, name=name, listener=own.listener, convert=CONVERT))
    if not CLOUD_DB.resolve(inventory):
        raise UsageError(f"{host.name}: a cloud has its databases in Galera. Give this host the role db. {CONVERT}")
    if own.https is False:
        raise UsageError(f"{host.name}: the public virtual IP has only HTTPS. Remove 'openstack: https: false'. {CONVERT}")
    if own.dns_name:
        raise UsageError(f"{host.name}: the virtual IPs have the names of the cloud. Remove openstack.dns_name. {CONVERT}")
    if own.console_certificate:
        raise UsageError(
            f"{host.name}: the consoles have the certificate of openstack.https. Remove openstack.console_certificate and"
            f" openstack.console_key. {CONVERT}"
        )
    topology = Topology(
        controller=host.name,
        address=address,
        region=own.region,
        database=listener_address(inventory, own.listener),
        secret=own.secret,
        admin_password=own.admin_password,
        workers=own.workers,
        compute_driver=own.compute_driver,
        runs_instances=bool((NETWORK | COMPUTE).resolve(inventory)),
        console=console_proxy(host),
        volume_nodes=volume_nodes,
        telemetry=own.telemetry,
        network_driver=own.network_driver,
        balancer_driver=own.balancer_driver,
        https=own.https,
        virtual_ips=virtual_ips,
        ceph=ceph,
        has_swift=any(settings_of(inventory.hosts[name], SwiftSettings).devices for name in storage),
        controllers={name: address_of(inventory.hosts[name]) for name in controllers},
    )
    if topology.is_redundant and (problems := redundancy_problems(inventory, topology)):
        raise UsageError("\n".join(problems))
    return topology


def local_topology(task: Task) -> Topology:
    """Return the cloud as the host of a task sees it."""
    return get_topology(task.nornir.inventory).on(task.host.name)


def redundancy_problems(inventory: Inventory, topology: Topology) -> list[str]:
    """List why the controllers of a cloud could not replace each other."""
    names = list(topology.controllers)
    problems = []
    if len(names) % 2 == 0:
        problems.append(
            f"The cloud has {len(names)} controllers, and stops unless more than half of them run. Add one, or remove one."
        )
    if topology.runs_instances and topology.network_driver != "ovn":
        problems.append("Several controllers need 'network_driver: ovn', and an existing cloud cannot change it.")
    if topology.runs_instances and not topology.ceph:
        problems.append("Several controllers need Ceph for images. Add hosts of the role ceph.")
    first = settings_of(inventory.hosts[names[0]], OpenStackSettings)
    for name in names:
        host = inventory.hosts[name]
        if get_virtual_ips(host) != topology.virtual_ips:
            problems.append(f"{name}: give it the role loadbalancer, with the virtual IPs and their names of {names[0]}.")
        elif settings_of(host, LoadBalancer).keepalived is None:
            problems.append(f"{name}: set 'loadbalancer: keepalived', which moves the virtual IPs between the controllers.")
        own = settings_of(host, OpenStackSettings)
        different = [key for key in _CLOUD_WIDE if getattr(own, key) != getattr(first, key)]
        problems += [f"{name}: openstack.{key} differs from {names[0]}. Set it once, in defaults.yaml." for key in different]
    return problems


def get_virtual_ips(controller: Host) -> VirtualIps | None:
    """Return the virtual IPs of a controller that is also a load balancer with a public address."""
    if not controller.has_parent_group("loadbalancer"):
        return None
    balancer = settings_of(controller, LoadBalancer)
    if balancer.public is None:
        return None
    return VirtualIps(
        internal_address=str(balancer.virtual_address),
        internal_name=str(balancer.name),
        public_address=str(balancer.public.address),
        public_name=balancer.public.name,
    )


def _ceph_storage(inventory: Inventory) -> CephStorage | None:
    compute_nodes = COMPUTE.resolve(inventory)
    if not (compute_nodes and CLOUD_CEPH.resolve(inventory)):
        return None
    secrets = {user: derive_uuid(inventory, f"libvirt {user}") for user in ("nova", "cinder")}
    return CephStorage(secrets=secrets, copies=count_copies(inventory), compute_nodes=len(compute_nodes))


def controller_settings(inventory: Inventory) -> OpenStackSettings:
    """Return the settings that apply to the whole cloud. Unlike `get_topology`, this works for a cloud that others installed."""
    names = CONTROLLER.resolve(inventory) or (NETWORK | COMPUTE).resolve(inventory)  # a repair may declare only nodes
    return settings_of(inventory.hosts[names[0]], OpenStackSettings) if names else OpenStackSettings()


def is_own_cloud(inventory: Inventory) -> bool:
    """Tell whether `openstack.deploy` builds the declared cloud. One that others installed does not have our virtual IPs."""
    controllers = CONTROLLER.resolve(inventory)
    return bool(controllers) and get_virtual_ips(inventory.hosts[controllers[0]]) is not None


def has_library_certificate(inventory: Inventory) -> bool:
    """Tell whether the CA of the library has signed the certificate of the public endpoints."""
    return is_own_cloud(inventory) and controller_settings(inventory).https is True


def address_of(host: Host) -> str:
    """Return the address at which other hosts reach this host.

    Raises:
        UsageError: Neither the settings nor the hostname have an address.
    """
    own = settings_of(host, OpenStackSettings).address
    if own is None:
        raise UsageError(f"{host.name}: the hostname {host.hostname!r} is not an address. Set openstack.address.")
    return str(own)


def console_proxy(host: Host) -> ConsoleProxy:
    """Return the SPICE proxy on this controller. In a cloud that others installed, users connect to the proxy itself."""
    own = settings_of(host, OpenStackSettings)
    if virtual_ips := get_virtual_ips(host):
        return ConsoleProxy(LOOPBACK, keymap=own.keymap, dns_name=virtual_ips.public_name, behind_https=True)
    return ConsoleProxy(
        address_of(host), certificate=own.console_certificate, key=own.console_key, keymap=own.keymap, dns_name=own.dns_name
    )


def listener_address(inventory: Inventory, name: str) -> tuple[str, int]:
    """Return the address and the port at which services reach the Galera cluster through this listener."""
    balancers = CLOUD_BALANCERS.resolve(inventory)
    if not balancers:
        raise UsageError(
            "The inventory has a Galera cluster but no load balancer. OpenStack needs one address for its databases."
            " Declare a host of the role loadbalancer."
        )
    balancer = settings_of(inventory.hosts[balancers[0]], LoadBalancer)
    if name not in balancer.listeners:
        hint = did_you_mean(name, balancer.listeners) or f". Declared: {', '.join(balancer.listeners)}"
        raise UsageError(f"openstack.listener: {balancers[0]} does not have the listener {name!r}{hint}")
    listener = balancer.listeners[name]
    if listener.mode != "single-writer":
        raise UsageError(
            f"openstack.listener: {name!r} of {balancers[0]} is {listener.mode}. OpenStack does not handle the conflicts of"
            " several writers. Set its mode to single-writer, or name a listener with this mode."
        )
    return balancer.name or str(balancer.virtual_address), listener.port
