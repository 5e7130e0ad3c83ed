"""What `maintenance` must know about a cloud: its logs, its clusters, and which hosts it cannot do without."""

from collections.abc import Collection, Sequence

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Check, settings_of
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.security.install_certificates import FOLDER as HTTPS_FOLDER
from nornir_stack.tasks.openstack.security.install_certificates import QEMU_FOLDER
from nornir_stack.tasks.openstack.services.neutron import OVN_FOLDER
from nornir_stack.tasks.openstack.services.octavia import CERTIFICATES as OCTAVIA_FOLDER
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.settings import CinderSettings, HttpsCertificate, OpenStackSettings
from nornir_stack.tasks.openstack.status.clusters import cloud_clusters
from nornir_stack.tasks.openstack.status.redundancy import HostParts, full_redundancy, redundant_machines
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE
from nornir_stack.tasks.system.door import RoleState, Upkeep

_SWITCH = ("openvswitch*", "ovs*", "ovn-controller", "ovn-host", "neutron-*-agent")
_BELOW_THE_APIS = ("apache2", "haproxy", "keepalived", "mariadb", "memcached", "ovn*", "rabbitmq-server", "tgt")


def has_no_substitute(host: Host, inventory: Inventory) -> bool:
    """Tell whether the APIs, the routers or the objects stop with this host. The volumes in a volume group exist only once."""
    if STORAGE.matches(host) and settings_of(host, CinderSettings).volume_group:
        return True
    return any(members.resolve(inventory) == (host.name,) for members in (CONTROLLER, NETWORK, STORAGE))


def _read_role(task: Task, _: Sequence[str]) -> RoleState:
    host, inventory = task.host, task.nornir.inventory
    is_alone = has_no_substitute(host, inventory)
    vital: dict[str, str] = {}
    if is_alone:
        vital |= dict.fromkeys([*_BELOW_THE_APIS, *(f"{name}*" for name in SERVICES)], "the services of the cloud")
    if COMPUTE.matches(host) or NETWORK.resolve(inventory) == (host.name,):
        vital |= dict.fromkeys(_SWITCH, "the network of instances")
    return RoleState(has_no_substitute=is_alone, vital_services=vital)


def list_certificates(host: Host) -> list[str]:
    """Return the patterns of the cloud's certificates. Nothing renews that of the operator."""
    patterns = [f"{folder}/*.pem" for folder in (HTTPS_FOLDER, OVN_FOLDER)]
    patterns += [f"{QEMU_FOLDER}/*-cert.pem", f"{OCTAVIA_FOLDER}/*.crt"]
    https = settings_of(host, OpenStackSettings).https
    if isinstance(https, HttpsCertificate):
        patterns.append(https.certificate)
    return patterns


def _redundancy_before(inventory: Inventory, host: str, answering: Collection[str]) -> Check[HostParts] | None:
    """Let a host of a redundant cloud wait until the others could do without it. A control VM also reboots without its machine.

    If the operator has accepted a silent host, full redundancy cannot come. Then only the guards of the clusters decide.
    """
    cloud_hosts = CLOUD_HOSTS.resolve(inventory) if redundant_machines(inventory) else ()
    if host in cloud_hosts and all(name in answering for name in cloud_hosts):
        return full_redundancy(inventory)
    return None


CLOUD_UPKEEP = Upkeep(
    logs=[service.logs for service in SERVICES.values()],
    certificates=list_certificates,
    read=_read_role,
    clusters=cloud_clusters,
    redundancy=_redundancy_before,
)
