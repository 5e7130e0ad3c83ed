"""The clusters that the controllers of a cloud form, apart from Galera."""

from nornir.core.inventory import Inventory

from nornir_stack import Cluster
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ
from nornir_stack.tasks.openstack.topology import CONTROLLER, get_topology, is_own_cloud


def cloud_clusters(inventory: Inventory) -> list[Cluster]:
    """Return the clusters that must be complete before a controller stops. A cloud of others, or with one controller, has none."""
    if len(CONTROLLER.resolve(inventory)) == 1 or not is_own_cloud(inventory):
        return []
    return [RABBITMQ, OVN] if get_topology(inventory).runs_instances else [RABBITMQ]
