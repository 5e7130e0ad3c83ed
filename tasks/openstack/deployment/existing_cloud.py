"""What an earlier deployment has fixed, and the inventory can no longer change."""

from __future__ import annotations

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.certificates import PROXY_CERTIFICATE
from nornir_stack.tasks.openstack.deployment.api_proxy import CONFIG as PROXY_CONFIG
from nornir_stack.tasks.openstack.deployment.https import SiteNames, read_site_names, require_certificate
from nornir_stack.tasks.openstack.neutron.driver import require_server_driver
from nornir_stack.tasks.openstack.secret_record import require_same_secret
from nornir_stack.tasks.openstack.services import glance
from nornir_stack.tasks.openstack.settings import HttpsCertificate
from nornir_stack.tasks.openstack.topology import Topology, get_topology


def inspect_controller(task: Task) -> Result[SiteNames | None]:
    """Show the names in the HTTPS site of an earlier deployment, if the controller has one.

    Raises:
        RefusedError: The cloud has another network driver, another storage, another shape or another secret than the inventory.
            Or it cannot get the declared names.
    """
    node = Node(task)
    topology = get_topology(task.nornir.inventory)
    if topology.runs_instances:
        require_server_driver(node, topology.network_driver)
    _require_same_shape(node, topology)
    require_same_secret(node, topology.secret)
    old_site = read_site_names(node)
    if old_site:
        _check_new_names(node, topology, old_site)
    return node.result(old_site)


def _check_new_names(node: Node, topology: Topology, old_site: SiteNames) -> None:
    """Refuse a new internal name, which running services would not learn, and a public name without its certificate."""
    if topology.virtual_ips and old_site.internal not in {"", topology.internal_host}:
        raise RefusedError(
            f"{node.name}: the services of this cloud know each other as {old_site.internal}, and that name cannot change."
            " Set it again under 'loadbalancer: name'. Users see only the name under 'public'."
        )
    if isinstance(topology.https, HttpsCertificate) and old_site.public != topology.public_host:
        require_certificate(node, topology.https, topology.public_host)


def _require_same_shape(node: Node, topology: Topology) -> None:
    """Refuse to give an existing cloud Ceph or virtual IPs, or to take them away. It would lose its images, disks or queues."""
    backends = get_values(node.read_file(glance.GLANCE_CONF) or "", "DEFAULT", "enabled_backends")
    if topology.ceph and glance.FILE_BACKEND in backends:
        raise RefusedError(f"{node.name}: this cloud has its data in files, and cannot move to Ceph. Remove the role ceph.")
    if not topology.ceph and glance.CEPH_BACKEND in backends:
        raise RefusedError(f"{node.name}: this cloud has its data in Ceph. Declare the hosts of the role ceph again.")
    proxy_config = node.read_file(PROXY_CONFIG)
    has_proxy = proxy_config is not None
    if has_proxy and not topology.virtual_ips:
        raise RefusedError(f"{node.name}: this cloud is behind virtual IPs. Declare 'loadbalancer: public' again.")
    if proxy_config and PROXY_CERTIFICATE not in proxy_config:
        raise RefusedError(
            f"{node.name}: this cloud was built without TLS between its services. Build it again on empty hosts."
        )
    if topology.virtual_ips and not has_proxy and node.file_state("/etc/keystone/fernet-keys/0"):
        raise RefusedError(f"{node.name}: this cloud was built without virtual IPs. Remove 'loadbalancer: public'.")
