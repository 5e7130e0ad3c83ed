"""The pools and the users that the services have in Ceph."""

from nornir.core.task import Task

from nornir_stack import Node, Result
from nornir_stack.tasks.ceph.parts.clients import ceph_user
from nornir_stack.tasks.ceph.pools import pool
from nornir_stack.tasks.openstack.topology import get_topology


def ceph_pools(task: Task) -> Result[None]:
    """Create the pools of Glance, Cinder and Nova. Run this on Ceph's first host."""
    node = Node(task)
    services = get_topology(task.nornir.inventory).services
    for name in dict.fromkeys(name for service in services for name in service.ceph_pools):
        node.run_task(pool, pool=name)
    return node.result()


def ceph_users(task: Task) -> Result[None]:
    """Create a user for each of Glance, Cinder and Nova, which reaches only its pools. Run this on a host of Ceph."""
    node = Node(task)
    services = [service for service in get_topology(task.nornir.inventory).services if service.ceph_pools]
    for service in services:
        pools = ", ".join(f"{profile} pool={name}" for name, profile in service.ceph_pools.items())
        node.run_task(
            ceph_user, entity=f"client.{service.name}", caps={"mon": "profile rbd", "mgr": "profile rbd", "osd": pools}
        )
    return node.result()
