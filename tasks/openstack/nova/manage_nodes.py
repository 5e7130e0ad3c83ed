"""Add, drain, evacuate, remove and replace compute nodes."""

from collections.abc import Sequence
from functools import partial

from nornir_stack import Check, OpenStackClient, Run, Survey, UsageError, bind, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.ceph_access.old_users import require_current_users, share_keys
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import require_distinct_initiators
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.existing.network_driver import agent_driver_blockers
from nornir_stack.tasks.openstack.firewall.deploy import deploy_firewall
from nornir_stack.tasks.openstack.hosts.systems import SYSTEM, read_system, system_blockers
from nornir_stack.tasks.openstack.neutron.agents import agent_problems, agent_status, network_node
from nornir_stack.tasks.openstack.neutron.compute_bridges import compute_bridges
from nornir_stack.tasks.openstack.neutron.tunnel_encryption import encrypt_tunnels
from nornir_stack.tasks.openstack.nova.nodes.compute_node import compute_node, discover_hosts
from nornir_stack.tasks.openstack.nova.nodes.deregister import COMPUTE_UNITS, deregister_node, stop_compute_services
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import (
    EvacuationApproval,
    controller_probe_blockers,
    describe_migrations,
    describe_rebuilds,
    drain_blockers,
    enable_blockers,
    evacuation_blockers,
    local_disk_blockers,
    own_probe_blockers,
    remaining_instance_problems,
    removal_blockers,
    require_compute_nodes,
    role_blockers,
    select_instances,
    unknown_node_blockers,
)
from nornir_stack.tasks.openstack.nova.nodes.migration_access import migration_access
from nornir_stack.tasks.openstack.nova.nodes.move_instances import (
    clear_forced_down,
    disable_node,
    enable_node,
    evacuate_instances,
    migrate_instances,
    probe_ssh,
    undo_disable,
)
from nornir_stack.tasks.openstack.nova.nodes.node_accounts import give_accounts, revoke_accounts
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, join_names, list_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes.node_uuid import describe_stranded, restore_identity, was_reinstalled
from nornir_stack.tasks.openstack.nova.nodes.probe_connections import probe_migration
from nornir_stack.tasks.openstack.security.file_permissions import protect_files
from nornir_stack.tasks.openstack.security.install_certificates import trust_authority
from nornir_stack.tasks.openstack.security.secret_record import check_secret
from nornir_stack.tasks.openstack.services.nova import NOVA_CONF
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, CONTROLLER, NETWORK, get_topology

_AGENT_SECONDS = 180.0


@chain("nova.add_node", hosts=CLOUD, needs=[OpenStackClient])
def add_node(run: Run, *, node: str) -> None:
    """Install a compute node and enable it, or return a drained or evacuated one to service, even after a new installation.

    A new node and the controller need Debian 13. A node of an older cloud returns to service with the packages that it has.

    Args:
        node: A host with the role `compute`.
    """
    nodes = _read_nodes(run)
    run.refuse(role_blockers(nodes, node))
    run.refuse(agent_driver_blockers(nodes.switch_agent, {binary for _, _, binary in nodes.agents}))
    known = nodes.find(node)
    if known:
        run.refuse(enable_blockers(known))

    systems = run.read(read_system, hosts(node) | CONTROLLER, name="systems", allow_missing=True)
    dead = _dead_controllers(systems, node) if known else []  # their firewalls would deny a new node after their return
    run.refuse(systems.describe_missing(host) for host in systems.missing if host not in dead)
    controllers = CONTROLLER - hosts(*dead)
    if known and SYSTEM not in systems.values():
        run.explain([f"{node} belongs to an older cloud, and keeps its packages and files."])
    else:
        run.refuse(system_blockers(systems))
        topology = get_topology(run.inventory)
        if topology.uses_iscsi:
            require_distinct_initiators(run, COMPUTE)
        run.read(check_secret, controllers, name="secret").require_all()
        require_current_users(run)
        lost = known if known and was_reinstalled(run, known) else None
        if lost and lost.instances:
            remedy = "Turn it off and run nova.evacuate_node. In a cloud of three machines, run site.replace_machine instead."
            run.refuse([f"{describe_stranded(lost)} {remedy}"])
        others = [other.host for other in nodes.nodes if other.up and other.host != node and other.host in nodes.declared]
        down = [host for host in nodes.declared if host not in (node, *others)]
        run.include(deploy_firewall(lost=[*down, *dead]))
        give_accounts(run, controllers, node)
        run.stage("names", [system.hosts_file], hosts(node))  # it reaches the services by the name of the virtual IP
        run.stage("CA", [trust_authority], hosts(node))
        encrypt_tunnels(run, lost=[*down, *dead])
        run.stage("network", [network_node], hosts(node))
        if node not in NETWORK.resolve(run.inventory):
            run.stage("bridges", [compute_bridges], hosts(node))
        if lost:
            run.stage("identity", [bind(restore_identity, uuid=lost.provider)], hosts(node))
        run.stage("compute", [compute_node, protect_files], hosts(node))
        share_keys(run, hosts(node))
        if others:
            run.stage("migration", [migration_access], hosts(*others))

    if known and known.forced_down:
        # After a restart, nova-compute deletes its copies of the evacuated instances.
        run.stage("restart nova-compute", [bind(system.restart_service, unit=COMPUTE_UNITS[0])], hosts(node))
        run.stage("accept reports", [bind(clear_forced_down, node=node)], CLOUD)

    agents = ((node, nodes.switch_agent), (node, "nova-compute"))
    agents_report = Check(agent_status, partial(agent_problems, expected=agents), CLOUD, timeout=_AGENT_SECONDS)
    run.stage("agents", [agent_status], CLOUD, after=agents_report)
    run.stage("cell", [discover_hosts], controllers, serial=1)
    run.stage("enable", [bind(enable_node, node=node)], CLOUD)
    run.conclude(f"{node} is enabled, and takes new instances.")


@chain("nova.drain_node", hosts=CLOUD, needs=[OpenStackClient])
def drain_node(run: Run, *, node: str) -> None:
    """Disable a compute node, and migrate its instances to the others. A dry run lists them.

    The chain stops before any change if the node is down, an instance cannot migrate, or the others lack free resources. It also
    tries the connections to the other nodes first. If Nova still moves no instance, the chain enables the node again.

    Args:
        node: The compute node.
    """
    nodes = _read_nodes(run)
    run.refuse(drain_blockers(nodes, node))
    source = nodes.find(node)
    if source is None or not (source.enabled or source.instances or source.unconfirmed):
        run.explain([f"{node} is already disabled and has no instances."])
        return
    run.explain(describe_migrations(source) or [f"{node} has no instances."])
    if source.instances:
        _check_migration(run, nodes, source)

    is_empty = Check(list_compute_nodes, partial(remaining_instance_problems, node=node), CLOUD, timeout=10.0)
    run.stage("disable", [bind(disable_node, node=node)], CLOUD)
    try:
        run.stage("migrate", [bind(migrate_instances, node=node)], CLOUD, after=is_empty)
    finally:
        if source.enabled and source.instances:
            run.stage("undo", [bind(undo_disable, before=source)], CLOUD, always=True)
    run.conclude(f"{node} is disabled and has no instances. To return it to service, run nova.add_node node={node}.")


@chain("nova.evacuate_node", hosts=CLOUD, needs=[OpenStackClient])
def evacuate_node(run: Run, *, node: str, fenced: str = "", instances: Sequence[str] = ()) -> None:
    """Rebuild the instances of a dead compute node on others. A dry run lists them.

    The chain refuses if the node is up in Nova, or answers this machine or the controller. An instance that runs twice would
    damage its disks.

    Args:
        node: The compute node.
        fenced: The compute node again. This confirms that you cut its power and checked that it is off.
        instances: Names or IDs of instances. By default, all. Necessary if an instance would lose its local disk.
    """
    _check_fenced(fenced, node, "node")
    nodes = _read_nodes(run)
    run.refuse(unknown_node_blockers(nodes, node))
    selected = select_instances(nodes, node, instances)
    run.refuse(evacuation_blockers(nodes, node, fenced=fenced, instances=selected))
    source = nodes.find(node)
    if source is None or (source.forced_down and not source.enabled and not selected):
        run.explain([f"{node} is already disabled and has no instances."])
        return
    has_ceph = bool(CLOUD_CEPH.resolve(run.inventory))
    run.explain(describe_rebuilds(source, selected, has_ceph=has_ceph))

    own_probe = bind(system.service_status, unit=COMPUTE_UNITS[0])
    run.refuse(own_probe_blockers(run.read(own_probe, hosts(node), name="probe from this machine", allow_missing=True), node))
    controller_probe = bind(probe_ssh, node=node)
    run.refuse(
        controller_probe_blockers(
            run.read(controller_probe, CONTROLLER, name="probe from the controller", allow_missing=True), node
        )
    )
    if not instances and not has_ceph:
        run.refuse(local_disk_blockers(node, selected))

    ids = tuple(instance.id for instance in selected)
    have_moved = Check(list_compute_nodes, partial(remaining_instance_problems, node=node, instances=ids), CLOUD)
    rebuild = bind(evacuate_instances, approval=EvacuationApproval(node, ids))
    run.stage("rebuild", [rebuild], CLOUD, after=have_moved if ids else None)
    moved = f"Now on other compute nodes: {join_names(selected)}. " if selected else ""
    run.conclude(f"{moved}{node} gets no instances. When it returns, run nova.add_node node={node}.")


@chain("nova.remove_node", hosts=CLOUD, needs=[OpenStackClient])
def remove_node(run: Run, *, node: str, fenced: str = "") -> None:
    """Stop the services of a drained or evacuated compute node, and delete its accounts and its records in Nova, Placement and Neutron.

    Args:
        node: The compute node.
        fenced: The compute node again, if its power is off for good.
    """
    _check_fenced(fenced, node, "node")
    run.refuse(removal_blockers(_read_nodes(run), node, fenced=bool(fenced)))
    if not fenced:
        run.stage("stop services", [stop_compute_services], hosts(node))
    run.stage("delete records", [bind(deregister_node, node=node)], CLOUD)
    revoke_accounts(run, node)


@chain("nova.replace_node", hosts=CLOUD, needs=[OpenStackClient])
def replace_node(run: Run, *, old: str, new: str, fenced: str = "") -> None:
    """Add a compute node, then drain or evacuate another one and remove it.

    Args:
        old: The compute node to remove.
        new: The compute node to add.
        fenced: The old compute node again, if it is dead and its power is off.
    """
    if old == new:
        raise UsageError(f"{old} cannot replace itself. Run nova.drain_node, reinstall the host, and run nova.add_node.")
    _check_fenced(fenced, old, "old")
    run.include(add_node(node=new))
    if unknown := unknown_node_blockers(_read_nodes(run), old):
        run.explain(unknown)  # an earlier run has removed it
    elif fenced:
        run.include(evacuate_node(node=old, fenced=fenced))
    else:
        run.include(drain_node(node=old))
    run.include(remove_node(node=old, fenced=fenced))


def _dead_controllers(systems: Survey[tuple[str, str]], node: str) -> list[str]:
    """Return the controllers that are down, if another one answers. `systems` has them and the compute node."""
    if not set(systems) - {node}:
        return []
    return [host for host in systems.missing if host != node and host not in systems.failed]


def _check_migration(run: Run, nodes: ComputeNodes, source: ComputeNode) -> None:
    """Refuse if the compute node cannot connect to one of the others. Nova's scheduler may choose any of them."""
    statuses = {instance.status for instance in source.instances}
    targets = {target.host: target.address for target in nodes.targets(source.host)}
    probe = bind(probe_migration, targets=targets, live=bool(statuses - {"SHUTOFF"}), cold="SHUTOFF" in statuses)
    probes = (
        run.read(probe, hosts(source.host), name="connections", allow_missing=True) if source.host in nodes.declared else {}
    )
    problems = probes.get(source.host)
    if problems is None:
        # A failed migration loses nothing, and a node that refuses logins may be the one that must be emptied.
        run.warn([f"Cannot read {NOVA_CONF} of {source.host}, so its connections to the other compute nodes were not tried."])
    elif problems:
        remedy = "Run openstack.deploy, which sets up migration. Or disable the nodes that must get no instances."
        run.refuse([*problems, remedy])


def _check_fenced(fenced: str, node: str, parameter: str) -> None:
    if fenced and fenced != node:
        raise UsageError(f"fenced={fenced} must name the same compute node as {parameter}={node}.")


def _read_nodes(run: Run) -> ComputeNodes:
    return require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="compute nodes"))
