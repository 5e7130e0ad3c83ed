"""The shape of a cloud: its network driver, its storage and its virtual IPs. The first deployment fixes them."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Selector
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.existing.network_driver import require_server_driver
from nornir_stack.tasks.openstack.security.install_certificates import PROXY_CERTIFICATE
from nornir_stack.tasks.openstack.services import glance
from nornir_stack.tasks.openstack.topology import CONTROLLER, Topology, get_topology

PROXY_CONFIG = "/etc/haproxy/openstack.cfg"
_TOKEN_KEY = "/etc/keystone/fernet-keys/0"  # noqa: S105  a path


def refuse_other_shape(run: Run, controllers: Selector = CONTROLLER) -> None:
    """Refuse if a controller that answers has a cloud of another shape. Others may be down."""
    get_topology(run.inventory)
    shapes = run.read(check_shape, controllers, name="shape", allow_missing=True)
    run.refuse(shapes.describe_missing(host) for host in shapes.missing if host in shapes.failed)


def check_shape(task: Task) -> Result[None]:
    """Check that the cloud of this controller has the declared shape."""
    node = Node(task)
    require_same_shape(node, get_topology(task.nornir.inventory))
    return node.result()


def require_same_shape(node: Node, topology: Topology) -> None:
    """Raise RefusedError if an existing cloud has another shape. It would lose its networks, images, disks or queues."""
    require_virtual_ips(node)
    if topology.runs_instances:
        require_server_driver(node, topology.network_driver)
    backends = get_values(node.read_file(glance.GLANCE_CONF) or "", "DEFAULT", "enabled_backends")
    if topology.ceph and glance.FILE_BACKEND in backends:
        raise RefusedError(f"{node.name}: this cloud has its data in files, and cannot move to Ceph. Remove the role ceph.")
    if not topology.ceph and glance.CEPH_BACKEND in backends:
        raise RefusedError(f"{node.name}: this cloud has its data in Ceph. Declare the hosts of the role ceph again.")


def require_virtual_ips(node: Node) -> None:
    """Raise RefusedError if this controller has a cloud that does not run behind the virtual IPs, with TLS."""
    proxy_config = node.read_file(PROXY_CONFIG)
    if proxy_config is None and node.file_state(_TOKEN_KEY):
        raise RefusedError(
            f"{node.name}: this cloud was built without virtual IPs. Run site.convert_cloud.", run="site.convert_cloud"
        )
    if proxy_config and PROXY_CERTIFICATE not in proxy_config:
        raise RefusedError(
            f"{node.name}: this cloud was built without TLS between its services. Build it again on empty hosts."
        )
