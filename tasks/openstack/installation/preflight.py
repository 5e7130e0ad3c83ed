"""The checks of a cloud before its installation: its settings, whether it can grow, and what its hosts have already."""

from ipaddress import ip_address

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, bind, hosts, join_words, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.keys.door import SECRET_RECORD, require_strong_secret
from nornir_stack.tasks.loadbalancer.door import require_vrrp_secrets
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import require_distinct_initiators
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings, skipped_cloud_blockers
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.existing.shape import refuse_other_shape
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS, SUITE, require_systems
from nornir_stack.tasks.openstack.installation.machine_requirements import check_machines
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, Topology, get_topology
from nornir_stack.tasks.vm.door import HYPERVISORS, VMS, HypervisorSettings, VmSettings, machine_of, tied_network_blockers


def check_cloud(run: Run) -> list[str]:
    """Refuse machines and settings that would stop the installation. Return the machines that cannot try KVM yet."""
    # The VMs may not exist yet. `openstack.deploy` checks them later.
    require_systems(run, (HYPERVISORS | OPENSTACK_HOSTS) - VMS)
    untried_kvm = check_machines(run)
    inventory = run.inventory
    cloud_settings(inventory, NeutronSettings)  # wrong settings raise here, before the first change
    topology = get_topology(inventory)
    require_strong_secret(topology.secret)
    require_vrrp_secrets(inventory)
    get_layout(inventory)
    run.refuse(skipped_cloud_blockers(inventory))
    run.refuse(suite_blockers(inventory))
    run.refuse(growth_blockers(inventory, topology))
    refuse_other_shape(run, CONTROLLER - _new_control_vms(run))
    if topology.uses_iscsi:
        require_distinct_initiators(run, COMPUTE - VMS)
    return untried_kvm


def suite_blockers(inventory: Inventory) -> list[str]:
    """Name the VMs that would not get Debian 13. The release of a finished image is unknown until its VM runs."""
    wrong = []
    for name in (OPENSTACK_HOSTS & VMS).resolve(inventory):
        vm = settings_of(inventory.hosts[name], VmSettings)
        image = settings_of(inventory.hosts[vm.hypervisor], HypervisorSettings).images.get(vm.image)
        if image and not image.source and image.suite != SUITE:
            wrong.append(f"{name} has an image of {image.suite}")
    if not wrong:
        return []
    remedy = f"Set 'suite: {SUITE}' in 'hypervisor: images'."
    return [f"{', '.join(wrong)}. This library installs OpenStack only on Debian 13. {remedy}"]


def _new_control_vms(run: Run) -> Selector:
    """Select the control VMs that no machine has yet. A connection to one would wait in vain, or reach a host of others."""
    new = []
    for vm in (CONTROLLER & VMS).resolve(run.inventory):
        is_defined = bind(has_file, path=f"/etc/libvirt/qemu/{vm}.xml")
        machines = run.read(is_defined, HYPERVISORS - VMS, name=f"place of {vm}", allow_missing=True)
        if not any(machines.values()):
            new.append(vm)
    return hosts(*new)


def growth_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name what ties a cloud with several controllers to one machine."""
    if not topology.is_redundant:
        return []
    blockers = _shared_machine_blockers(inventory, topology)
    is_spread = len({machine_of(inventory, name) for name in topology.controllers}) > 1
    blockers += tied_network_blockers(inventory, topology.controllers if is_spread else {})
    return [*blockers, *_distant_controller_blockers(inventory, topology)]


def _shared_machine_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name the control VMs that share a machine while another has none. A copied entry inherits the first one from its group."""
    machines = {name: machine_of(inventory, name) for name in topology.controllers}
    free = [machine for machine in HYPERVISORS.resolve(inventory) if machine not in machines.values()]
    first_on: dict[str, str] = {}
    blockers = []
    for name, machine in machines.items():
        first = first_on.setdefault(machine, name)
        if first != name and free:
            remedy = f"Set 'hypervisor: {free.pop(0)}' under its 'vm'."
            blockers.append(f"{name} would stop together with {first}, because both are on {machine}. {remedy}")
    return blockers


def _distant_controller_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name the controllers outside of the first one's network. Clients know the CA for that network only."""
    first = ip_address(topology.address)
    cidr = next((network.cidr for network in networks_of(inventory.defaults).values() if first in network.cidr), None)
    return [
        f"{name}: its address {address} is not in {cidr}, where the other services of the cloud are. Set openstack.address."
        for name, address in topology.controllers.items()
        if cidr and ip_address(address) not in cidr
    ]


def refuse_lost_controllers(run: Run) -> None:
    """Refuse if all controllers are empty, although compute nodes have been part of a cloud that `site.restore` can rebuild.

    A deployment would start an empty cloud on top of the old disks.
    """
    topology = get_topology(run.inventory)
    if not topology.ceph:
        return
    controllers = run.read(bind(has_file, path=SECRET_RECORD), CONTROLLER, name="earlier cloud", allow_missing=True)
    if controllers.missing or any(controllers.values()):
        return
    nodes = run.read(bind(has_file, path=COMPUTE_ID), COMPUTE, name="earlier compute nodes", allow_missing=True)
    if survivors := [host for host, has_id in nodes.items() if has_id]:
        blocker = (
            f"The cloud has lost its data on {join_words(list(controllers))}, but not on {join_words(survivors)}. Run site.restore."
            " To begin a new cloud without the old instances and volumes, install all machines again."
        )
        run.refuse([blocker], run="site.restore")
    run.refuse([nodes.describe_missing(host, "It may have the instances of an earlier cloud.") for host in nodes.unreachable])


def has_file(task: Task, *, path: str) -> Result[bool]:
    """Show whether a file exists."""
    node = Node(task)
    return node.result(node.file_state(path) is not None)
