"""Rebuild OVN's databases from those of Neutron, after they were lost. Neutron itself would only log the difference."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, has_file, is_active, observe, sh, write_own_file
from nornir_stack.tasks.openstack.mariadb.databases import query_as_service
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF, OVN_CONTROLLER, OVN_METADATA_AGENT
from nornir_stack.tasks.openstack.topology import Topology, get_topology
from nornir_stack.text import shorten_list

_UNFINISHED = "/var/lib/ovn/nornir-stack-rebuild"
_SWITCHES = "ovn-nbctl --timeout=60 --no-leader-only --bare --columns=name list Logical_Switch"
_PORTS = "ovn-nbctl --timeout=60 --no-leader-only --bare --columns=name list Logical_Switch_Port"
_INSTANCE_PORTS = "SELECT id FROM ports WHERE LEFT(device_owner, 8) = 'compute:'"
_SYNC = (
    "neutron-ovn-db-sync-util",
    f"--config-file={NEUTRON_CONF}",
    f"--config-file={ML2_CONF}",
    "--ovn-neutron_sync_mode=repair",
)
_BALANCERS = "SELECT id FROM load_balancer WHERE provisioning_status <> 'DELETED'"
# The program of release 8.0.0 crashes after each load balancer that it creates (driver.py, `_ensure_loadbalancer`). Its next run
# completes that one, and continues.
_SYNC_BALANCERS = """
for _ in $(seq 0 "$1"); do runuser -u octavia -- octavia-ovn-db-sync-util --config-file=/etc/octavia/octavia.conf && exit; done
"""
_SYNC_SECONDS = 3600.0


def rebuild_networks(node: Node, topology: Topology) -> None:
    """Create the networks and routers in OVN, if Neutron has networks and OVN has none.

    Call this before Neutron starts. Within seconds, its maintenance worker creates those networks and routers that changed shortly
    before the backup, but not their ports. That hides the loss, and Neutron's program does not connect such a router to its gateway.

    Raises:
        RefusedError: The port of an instance is still missing afterwards. The next run tries again.
    """
    if not has_file(node, _UNFINISHED):
        if not _are_networks_lost(node, topology):
            return
        write_own_file(node, _UNFINISHED, "")
    description = "create Neutron's networks in OVN"
    node.change("runuser", "-u", "neutron", "--", *_SYNC, description=description, timeout=_SYNC_SECONDS, idempotent=True)
    if not node.dry_run:
        _require_ports(node, topology)


def finish_ovn_rebuild(task: Task) -> None:
    """Create the load balancers in OVN, if this controller has rebuilt the networks. That needs Neutron's API."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    if not has_file(node, _UNFINISHED):
        return
    if topology.balancer_driver == "ovn":
        balancers = query_as_service(node, topology, "octavia", _BALANCERS)
        script = sh(_SYNC_BALANCERS, str(len(balancers)))
        node.change(script, description="create Octavia's load balancers in OVN", timeout=_SYNC_SECONDS, idempotent=True)
    node.remove_file(_UNFINISHED)


def _are_networks_lost(node: Node, topology: Topology) -> bool:
    if not query_as_service(node, topology, "neutron", "SELECT 1 FROM networks LIMIT 1"):
        return False
    switches = observe(node, sh(_SWITCHES, label="list the networks in OVN"), exit_codes=None)
    if node.dry_run and not switches.ok:  # a new controller does not have OVN yet
        return False
    return not switches.check().text


def _require_ports(node: Node, topology: Topology) -> None:
    """Check the ports of the instances. Neutron's program only logs a port that it cannot create."""
    expected = {port for (port,) in query_as_service(node, topology, "neutron", _INSTANCE_PORTS)}
    present = node.read(sh(_PORTS, label="list the ports in OVN")).text.split()
    if missing := sorted(expected.difference(present)):
        raise RefusedError(
            f"{node.name}: instances have no network, because OVN does not have their ports {shorten_list(missing)}."
            " Run the command again, which repeats neutron-ovn-db-sync-util."
        )


def forget_old_databases(task: Task) -> None:
    """Let this chassis accept new databases. It would take them for an outdated copy of the old ones, and never connect."""
    node = Node(task)
    if is_active(node, OVN_CONTROLLER):
        node.change("ovn-appctl", "-t", OVN_CONTROLLER, "sb-cluster-state-reset", idempotent=True, keeps_connection=True)
    if is_active(node, OVN_METADATA_AGENT):
        node.change("systemctl", "stop", OVN_METADATA_AGENT, idempotent=True)  # `openstack.deploy` starts it again
