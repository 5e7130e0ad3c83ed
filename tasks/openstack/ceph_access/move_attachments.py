"""Cinder and Nova store the user of Ceph with each attached volume. Nova takes it from there for each start of the instance.

`nova-manage volume_attachment refresh` needs a stopped instance, so this module changes the two values in the databases.
"""

from nornir.core.task import Task

from nornir_stack import Node
from nornir_stack.tasks.openstack.ceph.user_names import current_user, libvirt_secret
from nornir_stack.tasks.openstack.mariadb.databases import change_as_service, query_as_service
from nornir_stack.tasks.openstack.topology import get_topology

# The database, its table, and the place of the values in the JSON. Cinder is first, because Nova copies from there.
_PLACES = (("cinder", "volume_attachment", "$"), ("nova", "block_device_mapping", "$.data"))
_LIST = """SELECT DISTINCT JSON_VALUE(connection_info, '{place}.auth_username'), JSON_VALUE(connection_info, '{place}.secret_uuid')
FROM {table} WHERE deleted = 0"""
_UPDATE = """UPDATE {table}
SET connection_info = JSON_SET(connection_info, '{place}.auth_username', %s, '{place}.secret_uuid', %s)
WHERE deleted = 0 AND JSON_VALUE(connection_info, '{place}.secret_uuid') = %s"""


def move_attachments(task: Task) -> None:
    """Give all attached volumes the current user of Cinder. Run this on a controller, when all compute nodes have its key."""
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory)
    new = current_user(inventory, "cinder")
    for database, table, place in _PLACES:
        for user, secret in query_as_service(node, topology, database, _LIST.format(table=table, place=place)):
            if user != new and secret == libvirt_secret(inventory, user):  # a volume in another Ceph has another secret
                update = _UPDATE.format(table=table, place=place)
                values = (new, libvirt_secret(inventory, new), secret)
                description = f"move the volumes in the database {database} from {user} to {new}"
                change_as_service(node, topology, database, update, values=values, description=description)
