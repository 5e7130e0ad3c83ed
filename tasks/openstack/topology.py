"""The cloud that the inventory declares: read it, check it, and tell which host has which service."""

from dataclasses import dataclass, replace

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Secret, UsageError, role, settings_of
from nornir_stack.tasks.ceph.door import CEPH, count_ceph_copies
from nornir_stack.tasks.loadbalancer.door import LoadBalancer
from nornir_stack.tasks.openstack.ceph.user_names import LIBVIRT_SERVICES, SERVICES_IN_CEPH, current_user, libvirt_secret
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_BALANCERS, CLOUD_DB, INSTANCES
from nornir_stack.tasks.openstack.services.account_names import node_account
from nornir_stack.tasks.openstack.services.common_options import LOOPBACK
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.service_definition import Service
from nornir_stack.tasks.openstack.services.topology_values import (
    CephStorage,
    ConsoleProxy,
    TopologyValues,
    VirtualIps,
    derive_password,
)
from nornir_stack.tasks.openstack.settings import CONVERT, CinderSettings, OpenStackSettings, SwiftSettings
from nornir_stack.text import did_you_mean

CONTROLLER, STORAGE = role("controller"), role("storage")
NETWORK, COMPUTE = role("network"), role("compute")
LIMITED_NODES = (
    COMPUTE - CONTROLLER
)  # they have their own accounts. On a controller, nova-compute shares nova.conf with the API
CLOUD_CEPH = CEPH - INSTANCES
_CLOUD_WIDE = ("secret", "admin_password", "region", "https", "network_driver", "balancer_driver", "listener")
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
class Topology(TopologyValues):
    """A cloud, as one of its controllers sees it: its values, and the services that follow from them."""

    def on(self, host: str) -> Topology:
        """Return the cloud as a host sees it. Other hosts than controllers see it as the first controller does."""
        return replace(self, controller=host, address=self.controllers[host]) if host in self.controllers else self

    def for_compute_node(self, host: str) -> Topology:
        """Return the cloud with the logins of a compute node."""
        return self if host in self.controllers else replace(self, node_account=node_account(host))

    def hosts_of(self, service: Service) -> dict[str, str]:
        """Return the name and the address of each controller that runs a service."""
        controllers = list(self.controllers.items()) or [(self.controller, self.address)]
        return dict(controllers if service.is_redundant else controllers[:1])

    @property
    def services(self) -> tuple[Service, ...]:
        """The services of the controllers."""
        return tuple(service for service in SERVICES.values() if service.needed(self))

    @property
    def own_services(self) -> tuple[Service, ...]:
        """The services that run on `controller`."""
        return tuple(service for service in self.services if self.controller in self.hosts_of(service))


def cloud_secret(inventory: Inventory) -> Secret:
    """Return `Topology.secret`, also for a cloud that others installed. Raise UsageError without `openstack: secret`."""
    secret = controller_settings(inventory).secret
    if secret is None:
        raise UsageError("openstack.secret is missing. Add it to the inventory.")
    return secret


def cloud_password(inventory: Inventory, purpose: str) -> Secret:
    """Return what `Topology.password` does, also for a cloud that others installed."""
    return derive_password(cloud_secret(inventory), purpose)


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
        has_swift=_has_swift(inventory),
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


def _has_swift(inventory: Inventory) -> bool:
    """Tell whether a storage node has devices. Raise UsageError for a declared password, which the deployment would ignore."""
    nodes = {name: settings_of(inventory.hosts[name], SwiftSettings) for name in STORAGE.resolve(inventory)}
    for name, swift in nodes.items():
        if swift.password is not None:
            raise UsageError(f"{name}: the password of Swift's user derives from openstack.secret. Remove swift.password.")
    return any(swift.devices for swift in nodes.values())


def _ceph_storage(inventory: Inventory) -> CephStorage | None:
    compute_nodes = COMPUTE.resolve(inventory)
    if not (compute_nodes and CLOUD_CEPH.resolve(inventory)):
        return None
    users = {service: current_user(inventory, service) for service in SERVICES_IN_CEPH}
    secrets = {service: libvirt_secret(inventory, users[service]) for service in LIBVIRT_SERVICES}
    return CephStorage(users=users, secrets=secrets, copies=count_ceph_copies(inventory), compute_nodes=len(compute_nodes))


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
