"""What `maintenance` must know about a cloud: its logs, its clusters, and which hosts it cannot do without."""

from collections.abc import Collection

from nornir.core.inventory import Host, Inventory

from nornir_stack import Check, settings_of
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.settings import CinderSettings
from nornir_stack.tasks.openstack.status.clusters import cloud_clusters
from nornir_stack.tasks.openstack.status.redundancy import HostParts, full_redundancy, redundant_machines
from nornir_stack.tasks.openstack.topology import CONTROLLER, NETWORK, STORAGE
from nornir_stack.tasks.system.door import RoleState, Upkeep


def has_no_substitute(host: Host, inventory: Inventory) -> bool:
    """Tell whether the APIs, the routers or the objects stop with this host. The volumes in a volume group exist only once."""
    if STORAGE.matches(host) and settings_of(host, CinderSettings).volume_group:
        return True
    return any(members.resolve(inventory) == (host.name,) for members in (CONTROLLER, NETWORK, STORAGE))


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
    read=lambda task, _: RoleState(has_no_substitute=has_no_substitute(task.host, task.nornir.inventory)),
    clusters=cloud_clusters,
    redundancy=_redundancy_before,
)
