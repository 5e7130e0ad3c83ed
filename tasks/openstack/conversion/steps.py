"""The steps that the deployment does not have. Each looks at the host first, so an interrupted conversion can repeat them."""

from nornir.core.task import Task

from nornir_stack import Node, read_script, settings_of, sh
from nornir_stack.tasks.galera.door import (
    Galera,
    has_library_certificates,
    install_galera_packages,
    write_galera_certificates,
    write_galera_config,
)
from nornir_stack.tasks.keys.door import new_authority
from nornir_stack.tasks.openstack.conversion.old_cloud import MARIADB_CONF, SAVE
from nornir_stack.tasks.openstack.conversion.proposal import DATADIR
from nornir_stack.tasks.openstack.neutron.ovn_cluster import bootstrap_ovn, write_member_certificates
from nornir_stack.tasks.openstack.proxies.https import SITE, read_site_names
from nornir_stack.tasks.openstack.topology import CONTROLLER, STORAGE, get_topology

_STOP = 'systemctl list-units --all --state=loaded --plain --no-legend "$@" | cut -d " " -f 1 | xargs -r systemctl stop'
_ACT_ON_SAVED = read_script("act_on_saved_units.sh")
_EMPTY_RABBITMQ = read_script("empty_rabbitmq.sh")
CLOSE_OVN = read_script("close_ovn.sh")


def list_servers(node: Node) -> list[str]:
    """List the units of this host that have the ports of HAProxy, use the databases, or cache their rows. No instance needs them."""
    units = []
    if CONTROLLER.matches(node.host):
        topology = get_topology(node.inventory)
        units += ["apache2", "memcached"]
        for service in topology.services:
            units += [*service.units, *service.driver_units(topology)]
    if STORAGE.matches(node.host):
        units += ["swift-proxy", "cinder-volume", "cinder-backup"]
    return [f"{unit}.service" for unit in units]


def stop_servers(task: Task) -> None:
    """Stop the APIs and their workers. The agents of the nodes keep running."""
    node = Node(task)
    if units := list_servers(node):
        node.change(sh(_STOP, *units), description="stop the APIs and their workers", idempotent=True)


def start_units(task: Task) -> None:
    """Start the stopped units that the deployment has left out, such as an Apache that others use."""
    node = Node(task)
    if units := list_servers(node):
        act_on_saved_units(node, "start", units)


def act_on_saved_units(node: Node, verb: str, units: list[str]) -> None:
    """Start or restart those of these units that ran before the conversion."""
    node.change(sh(_ACT_ON_SAVED, SAVE, verb, *units), description=f"{verb} the services that ran before", idempotent=True)


def bootstrap_galera(task: Task) -> None:
    """Start the controller's MariaDB as a Galera cluster of one, with the data where they are.

    `galera.deploy` refuses data without a cluster UUID, because it cannot compare them. Here the only member has the only copy.
    """
    node = Node(task)
    if node.file_state(f"{DATADIR}/grastate.dat"):
        return
    install_galera_packages(task)
    node.change("systemctl", "stop", "mariadb.service", idempotent=True)
    node.remove_file(MARIADB_CONF)
    if has_library_certificates(settings_of(node.host, Galera)):
        write_galera_certificates(task, authority=new_authority())
    write_galera_config(task)
    node.change("galera_new_cluster")


def remove_old_site(task: Task) -> None:
    """Remove Apache's old site, whose names the deployment would want to keep."""
    node = Node(task)
    names = read_site_names(node)
    if names and names.internal != get_topology(task.nornir.inventory).internal_host:
        node.remove_file(SITE)


def empty_rabbitmq(task: Task) -> None:
    """Set the data of the old RabbitMQ aside. The services now declare quorum queues under the names of its classic queues."""
    Node(task).change(sh(_EMPTY_RABBITMQ), description="set the data of the old RabbitMQ aside", idempotent=True)


def cluster_ovn(task: Task) -> None:
    """Restart OVN's databases as clusters of one. ovn-ctl keeps their rows, and the chassis keep their flows meanwhile."""
    node = Node(task)
    old_listeners = ("ptcp:6641:127.0.0.1", "ptcp:6642:127.0.0.1", f"pssl:6642:{get_topology(task.nornir.inventory).address}")
    write_member_certificates(node)
    bootstrap_ovn(task)
    node.change(sh(CLOSE_OVN, *old_listeners), description="remove the old listeners of OVN", idempotent=True)
