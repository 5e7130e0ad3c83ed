"""Rebuild OVN's databases from those of Neutron, after they were lost. Neutron itself would only log the difference."""

from __future__ import annotations

from nornir.core.task import Task

from nornir_stack import Node, Result, sh
from nornir_stack.tasks.openstack.databases import query_as_service
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF, OVN_CONTROLLER, OVN_METADATA_AGENT
from nornir_stack.tasks.openstack.topology import get_topology

_UNFINISHED = "/var/lib/ovn/nornir-stack-rebuild"
_SWITCHES = "ovn-nbctl --timeout=60 --no-leader-only --bare --columns=name list Logical_Switch"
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


def rebuild_ovn(task: Task) -> Result[None]:
    """Create the networks, routers and load balancers in OVN, if Neutron has networks and OVN has none."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    if node.file_state(_UNFINISHED, ignore_pending=True) is None:
        if not query_as_service(node, topology, "neutron", "SELECT 1 FROM networks LIMIT 1"):
            return node.result()
        if node.read(sh(_SWITCHES, label="list the networks in OVN"), ignore_pending=True).text:
            return node.result()
        node.write_file(_UNFINISHED, "")
    description = "create Neutron's networks in OVN"
    node.change("runuser", "-u", "neutron", "--", *_SYNC, description=description, timeout=_SYNC_SECONDS, idempotent=True)
    if topology.balancer_driver == "ovn":
        balancers = query_as_service(node, topology, "octavia", _BALANCERS)
        script = sh(_SYNC_BALANCERS, str(len(balancers)))
        node.change(script, description="create Octavia's load balancers in OVN", timeout=_SYNC_SECONDS, idempotent=True)
    node.remove_file(_UNFINISHED)
    return node.result()


def forget_old_databases(task: Task) -> Result[None]:
    """Let this chassis accept new databases. It would take them for an outdated copy of the old ones, and never connect."""
    node = Node(task)
    if _is_active(node, OVN_CONTROLLER):
        node.change("ovn-appctl", "-t", OVN_CONTROLLER, "sb-cluster-state-reset", idempotent=True, keeps_connection=True)
    if _is_active(node, OVN_METADATA_AGENT):
        node.change("systemctl", "stop", OVN_METADATA_AGENT, idempotent=True)  # `openstack.deploy` starts it again
    return node.result()


def _is_active(node: Node, unit: str) -> bool:
    return node.read("systemctl", "is-active", "--quiet", unit, exit_codes=None, ignore_pending=True).ok
