"""Add, drain, evacuate, remove and replace compute nodes."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from nornir_stack import Chain, Check, Plan, RefusedError, Stage, UsageError, bind, hosts
from nornir_stack.tasks.openstack.cloud import CLOUD
from nornir_stack.tasks.openstack.neutron.agents import agent_problems, agent_status, network_node
from nornir_stack.tasks.openstack.nova.compute_node import compute_node, discover_hosts
from nornir_stack.tasks.openstack.nova.deregister import COMPUTE_UNITS, deregister_node, stop_compute_services
from nornir_stack.tasks.openstack.nova.migrate import (
    clear_forced_down,
    disable_node,
    enable_node,
    evacuate_instances,
    migrate_instances,
    probe_ssh,
)
from nornir_stack.tasks.openstack.nova.node_rules import (
    EvacuationApproval,
    describe_migrations,
    describe_rebuilds,
    drain_blockers,
    enable_blockers,
    evacuation_blockers,
    remaining_instance_problems,
    removal_blockers,
    require_compute_nodes,
    select_instances,
    unknown_node_blockers,
)
from nornir_stack.tasks.openstack.nova.node_status import list_compute_nodes
from nornir_stack.tasks.openstack.systems import SYSTEM, check_systems, read_system
from nornir_stack.tasks.openstack.topology import CONTROLLER
from nornir_stack.tasks.system.services import restart_service, service_status

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_stack import Survey
    from nornir_stack.tasks.openstack.nova.node_status import ComputeNodes, NodeInstance
    from nornir_stack.tasks.system.services import UnitState

_AGENT_SECONDS = 180.0


def add_node(*, node: str) -> Chain:
    """Install a compute node and enable it, or return a drained or evacuated one to service.

    A new node and the controller need Debian 13. A node of an older cloud returns to service with the packages that it has.

    Args:
        node: A host with the role `compute`.
    """
    return Chain("nova.add_node", Plan("compute nodes", list_compute_nodes, partial(_plan_add, node=node), CLOUD))


def drain_node(*, node: str) -> Chain:
    """Disable a compute node, and migrate its instances to the others. A dry run lists them.

    The chain stops before any change if the node is down, an instance cannot migrate, or the others lack free resources.

    Args:
        node: The compute node.
    """
    return Chain("nova.drain_node", Plan("compute nodes", list_compute_nodes, partial(_plan_drain, node=node), CLOUD))


def evacuate_node(*, node: str, fenced: str = "", instances: Sequence[str] = ()) -> Chain:
    """Rebuild the instances of a dead compute node on others. A dry run lists them.

    The chain refuses if the node is up in Nova, or answers this machine or the controller. An instance that runs twice would
    damage its disks.

    Args:
        node: The compute node.
        fenced: The compute node again. This confirms that you cut its power and checked that it is off.
        instances: Names or IDs of instances. By default, all.
    """
    _check_fenced(fenced, node, "node")
    decide = partial(_plan_evacuation, node=node, fenced=fenced, names=tuple(instances))
    return Chain("nova.evacuate_node", Plan("compute nodes", list_compute_nodes, decide, CLOUD))


def remove_node(*, node: str, fenced: str = "") -> Chain:
    """Stop the services of a drained or evacuated compute node, and delete its records in Nova, Placement and Neutron.

    Args:
        node: The compute node.
        fenced: The compute node again, if its power is off for good.
    """
    _check_fenced(fenced, node, "node")
    decide = partial(_plan_removal, node=node, fenced=bool(fenced))
    return Chain("nova.remove_node", Plan("compute nodes", list_compute_nodes, decide, CLOUD))


def replace_node(*, old: str, new: str, fenced: str = "") -> Chain:
    """Add a compute node, then drain or evacuate another one and remove it.

    Args:
        old: The compute node to remove.
        new: The compute node to add.
        fenced: The old compute node again, if it is dead and its power is off.
    """
    if old == new:
        raise UsageError(f"{old} cannot replace itself. Run nova.drain_node, reinstall the host, and run nova.add_node.")
    _check_fenced(fenced, old, "old")
    leave = Plan("leave", list_compute_nodes, partial(_plan_leave, node=old, fenced=fenced), CLOUD)
    return Chain("nova.replace_node", add_node(node=new), leave, remove_node(node=old, fenced=fenced))


def _check_fenced(fenced: str, node: str, parameter: str) -> None:
    if fenced and fenced != node:
        raise UsageError(f"fenced={fenced} must name the same compute node as {parameter}={node}.")


def _plan_add(survey: Survey[ComputeNodes], *, node: str) -> Chain:
    nodes = require_compute_nodes(survey)
    if node not in nodes.declared:
        raise RefusedError(
            f"{node} does not have the role compute. Hosts with this role: {', '.join(nodes.declared) or 'none'}."
        )
    found = nodes.find(node)
    if found and (blockers := enable_blockers(found)):
        raise RefusedError("\n".join(blockers))
    # After a restart, nova-compute deletes its copies of the evacuated instances.
    after_evacuation = [
        Stage("restart nova-compute", [bind(restart_service, unit=COMPUTE_UNITS[0])], hosts(node)),
        Stage("accept reports", [bind(clear_forced_down, node=node)], CLOUD),
    ]
    find_problems = partial(agent_problems, expected=((node, nodes.switch_agent), (node, "nova-compute")))
    return Chain(
        "add",
        Plan("install", read_system, partial(_plan_install, node=node, known=bool(found)), hosts(node) | CONTROLLER),
        *(after_evacuation if found and found.forced_down else ()),
        Stage("agents", [agent_status], CLOUD, after=Check(agent_status, find_problems, CLOUD, timeout=_AGENT_SECONDS)),
        Stage("cell", [discover_hosts], CONTROLLER),
        Stage("enable", [bind(enable_node, node=node)], CLOUD),
    )


def _plan_install(systems: Survey[tuple[str, str]], *, node: str, known: bool) -> Chain:
    systems.require_all()
    if known and SYSTEM not in systems.values():
        return Chain("install", reasons=(f"{node} belongs to an older cloud, and keeps its packages and files.",))
    check_systems(systems)
    return Chain("install", Stage("network", [network_node], hosts(node)), Stage("compute", [compute_node], hosts(node)))


def _plan_drain(survey: Survey[ComputeNodes], *, node: str) -> Chain:
    nodes = require_compute_nodes(survey)
    if blockers := drain_blockers(nodes, node):
        raise RefusedError("\n".join(blockers))
    found = nodes.find(node)
    if found is None or not (found.enabled or found.instances or found.unconfirmed):
        return Chain("drained", reasons=[f"{node} is already disabled and has no instances."])
    empty = Check(list_compute_nodes, partial(remaining_instance_problems, node=node), CLOUD, timeout=10.0)
    return Chain(
        "drain",
        Stage("disable", [bind(disable_node, node=node)], CLOUD),
        Stage("migrate", [bind(migrate_instances, node=node)], CLOUD, after=empty),
        reasons=describe_migrations(found) or [f"{node} has no instances."],
    )


def _plan_evacuation(survey: Survey[ComputeNodes], *, node: str, fenced: str, names: tuple[str, ...]) -> Chain:
    nodes = require_compute_nodes(survey)
    found = nodes.find(node)
    instances = select_instances(nodes, node, names) if found else ()
    if blockers := evacuation_blockers(nodes, node, fenced=fenced, instances=instances):
        raise RefusedError("\n".join(blockers))
    if found and found.forced_down and not found.enabled and not instances:
        return Chain("evacuated", reasons=[f"{node} is already disabled and has no instances."])
    reasons = describe_rebuilds(found, instances) if found else []
    decide = partial(_plan_after_host_probe, node=node, instances=instances)
    probe = Plan("probe from this machine", bind(service_status, unit=COMPUTE_UNITS[0]), decide, hosts(node))
    return Chain("evacuate", probe, reasons=reasons)


def _plan_after_host_probe(survey: Survey[UnitState], *, node: str, instances: tuple[NodeInstance, ...]) -> Chain:
    if node in survey:
        raise RefusedError(f"{node} answers, so its instances may run. Cut its power before an evacuation.")
    decide = partial(_plan_after_controller_probe, node=node, instances=instances)
    return Chain("evacuate", Plan("probe from the controller", bind(probe_ssh, node=node), decide, CONTROLLER))


def _plan_after_controller_probe(survey: Survey[str], *, node: str, instances: tuple[NodeInstance, ...]) -> Chain:
    survey.require_all()
    if not len(survey):
        raise RefusedError(f"The inventory has no host with the role controller, which must check whether {node} answers.")
    for host, answer in survey.items():
        if answer:
            raise RefusedError(f"{node} answers {host}: {answer}. Cut its power before an evacuation.")
    ids = tuple(instance.id for instance in instances)
    approval = EvacuationApproval(node, ids)
    moved = Check(list_compute_nodes, partial(remaining_instance_problems, node=node, instances=ids), CLOUD) if ids else None
    return Chain("evacuate", Stage("rebuild", [bind(evacuate_instances, approval=approval)], CLOUD, after=moved))


def _plan_leave(survey: Survey[ComputeNodes], *, node: str, fenced: str) -> Chain:
    """Plan how the instances leave a node that is replaced. An earlier run may have removed the node already."""
    if unknown := unknown_node_blockers(require_compute_nodes(survey), node):
        return Chain("removed", reasons=unknown)
    if fenced:
        return _plan_evacuation(survey, node=node, fenced=fenced, names=())
    return _plan_drain(survey, node=node)


def _plan_removal(survey: Survey[ComputeNodes], *, node: str, fenced: bool) -> Chain:
    if blockers := removal_blockers(require_compute_nodes(survey), node, fenced=fenced):
        raise RefusedError("\n".join(blockers))
    stop = [] if fenced else [Stage("stop services", [stop_compute_services], hosts(node))]
    return Chain("remove", *stop, Stage("delete records", [bind(deregister_node, node=node)], CLOUD))
