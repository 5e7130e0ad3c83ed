"""The clusters that the controllers of a cloud form, apart from Galera."""

from nornir.core.inventory import Inventory

from nornir_stack import Cluster
from nornir_stack.tasks.openstack.deployment.rabbitmq_cluster import RABBITMQ
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN
from nornir_stack.tasks.openstack.topology import CONTROLLER, get_topology, get_virtual_ips


def cloud_clusters(inventory: Inventory) -> list[Cluster]:
    """Return the clusters that must be complete before a controller stops. A cloud of others, or with one controller, has none."""
    controllers = CONTROLLER.resolve(inventory)
    if len(controllers) <= 1 or get_virtual_ips(inventory.hosts[controllers[0]]) is None:
        return []
    return [RABBITMQ, OVN] if get_topology(inventory).runs_instances else [RABBITMQ]
