"""What an earlier deployment has fixed, and the inventory can no longer change."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result
from nornir_stack.tasks.openstack.existing.shape import require_same_shape
from nornir_stack.tasks.openstack.proxies.https import SiteNames, read_site_names, require_certificate
from nornir_stack.tasks.openstack.security.secret_record import require_same_secret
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
    require_same_shape(node, topology)
    require_same_secret(node, topology.secret)
    old_site = read_site_names(node)
    if old_site:
        _check_new_names(node, topology, old_site)
    return node.result(old_site)


def _check_new_names(node: Node, topology: Topology, old_site: SiteNames) -> None:
    """Refuse a new internal name, which running services would not learn, and a public name without its certificate."""
    if old_site.internal not in {"", topology.internal_host}:
        raise RefusedError(
            f"{node.name}: the services of this cloud know each other as {old_site.internal}, and that name cannot change."
            " Set it again under 'loadbalancer: name'. Users see only the name under 'public'."
        )
    if isinstance(topology.https, HttpsCertificate) and old_site.public != topology.public_host:
        require_certificate(node, topology.https, topology.public_host)
