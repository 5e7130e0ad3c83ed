"""`site.deploy_cloud`: from the hypervisors to an instance, in one run with one report."""

from pathlib import Path

from nornir.core.inventory import Inventory

from nornir_stack import (
    Check,
    DeviceClient,
    LibvirtClient,
    OpenStackClient,
    Run,
    Selector,
    bind,
    chain,
    hosts,
    settings_of,
)
from nornir_stack.tasks.ceph.deploy import check_disks as check_ceph_disks
from nornir_stack.tasks.ceph.deploy import deploy as deploy_ceph
from nornir_stack.tasks.galera.deploy import deploy as deploy_galera
from nornir_stack.tasks.loadbalancer.deploy import deploy as deploy_loadbalancer
from nornir_stack.tasks.loadbalancer.keepalived_config import require_vrrp_secrets
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import require_distinct_initiators
from nornir_stack.tasks.openstack.cloud import CLOUD, CLOUD_DB, cloud_settings, skipped_cloud_blockers
from nornir_stack.tasks.openstack.deploy import deploy as deploy_openstack
from nornir_stack.tasks.openstack.deployment.existing_cloud import inspect_controller
from nornir_stack.tasks.openstack.neutron.deploy import deploy_networks, deploy_projects
from nornir_stack.tasks.openstack.neutron.settings import NeutronSettings
from nornir_stack.tasks.openstack.nova.declared import declared_instances
from nornir_stack.tasks.openstack.nova.images_flavors_keypairs import download_image
from nornir_stack.tasks.openstack.nova.instances import deploy_instances
from nornir_stack.tasks.openstack.nova.settings import NovaSettings
from nornir_stack.tasks.openstack.secret_record import refuse_doubtful_new_secret
from nornir_stack.tasks.openstack.shape import refuse_other_shape
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3
from nornir_stack.tasks.openstack.systems import OPENSTACK_HOSTS, SUITE, read_system, system_blockers
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, CONTROLLER, NETWORK, STORAGE, get_topology
from nornir_stack.tasks.site.deployment.access import describe_access, read_access
from nornir_stack.tasks.site.deployment.lost_controller import has_file, refuse_lost_controllers
from nornir_stack.tasks.site.machines.growth import growth_blockers
from nornir_stack.tasks.site.machines.public_address import public_address_problems, reaches_public_address, select_neighbours
from nornir_stack.tasks.site.machines.requirements import check_machines
from nornir_stack.tasks.system.hostnames import hosts_file
from nornir_stack.tasks.system.master_secret import require_strong
from nornir_stack.tasks.vm.hypervisor.cloud_machines import PORT_SECONDS, deploy_machines
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS, HypervisorSettings, VmSettings

SITE_HOSTS = ((HYPERVISORS | OPENSTACK_HOSTS | CLOUD_CEPH) - VMS) | CLOUD  # the VMs may not exist yet


@chain("site.deploy_cloud", hosts=SITE_HOSTS, needs=[DeviceClient, LibvirtClient, OpenStackClient])
def deploy_cloud(run: Run, *, confirm: str = "") -> None:
    """Deploy a cloud, from the hypervisors to an instance with a floating IP.

    The chain runs `vm.deploy`, `vm.deploy_uplinks`, `ceph.deploy`, `galera.deploy`, `loadbalancer.deploy`, `openstack.deploy`,
    `swift.deploy_s3`, `neutron.deploy_networks`, `neutron.deploy_projects` and `nova.deploy_instances`, each if the inventory declares
    something for it. You can run each of them alone. After a failure, run the chain again: it continues where it ended.

    Args:
        confirm: The token that a refusal printed. Necessary if a new disk of Ceph is not empty: all its data are deleted.
    """
    untried_kvm = check_site(run, confirm)
    refuse_doubtful_new_secret(run)
    nova = cloud_settings(run.inventory, NovaSettings)
    instances = declared_instances(run.inventory)
    run.refuse(image_file_blockers(nova))

    downloads = [bind(download_image, image=name) for name, image in nova.images.items() if image.source]
    if downloads:
        run.stage("images", downloads, CLOUD)
    deploy_machines(run, untried_kvm)
    refuse_lost_controllers(run)  # a new VM answers only now
    deploy_storage(run, confirm)
    deploy_services(run)
    if instances:
        run.include(deploy_instances())
    clouds = run.read(read_access, CLOUD, name="result", allow_missing=True)
    if not run.dry_run:
        clouds.require_all()
    for access in clouds.values():
        run.conclude(describe_access(access))


def check_site(run: Run, confirm: str) -> list[str]:
    """Refuse hosts and settings that would stop the deployment. Return the machines that cannot try KVM yet."""
    # The VMs may not exist yet. `openstack.deploy` checks them later.
    systems = run.read(read_system, (HYPERVISORS | OPENSTACK_HOSTS) - VMS, name="systems", allow_missing=True)
    run.refuse(system_blockers(systems))
    untried_kvm = check_machines(run)

    # Wrong settings raise here, before the first change.
    inventory = run.inventory
    cloud_settings(inventory, NeutronSettings)
    topology = get_topology(inventory)
    require_strong(topology.secret)
    require_vrrp_secrets(inventory)
    get_layout(inventory)
    run.refuse(skipped_cloud_blockers(inventory))
    run.refuse(suite_blockers(inventory))
    run.refuse(growth_blockers(inventory, topology))
    refuse_other_shape(run, CONTROLLER - _new_control_vms(run))
    if topology.uses_iscsi:
        require_distinct_initiators(run, COMPUTE - VMS)
    if CLOUD_CEPH.resolve(inventory) and not (CLOUD_CEPH & VMS).resolve(inventory):
        check_ceph_disks(run, confirm)

    return untried_kvm


def deploy_storage(run: Run, confirm: str) -> None:
    """Deploy the names of the hosts, and Ceph."""
    # An existing cloud of another shape is refused before its controller gets a database cluster.
    run.stage("controller", [inspect_controller], CONTROLLER)
    run.stage("names", [hosts_file], CONTROLLER | NETWORK | COMPUTE | STORAGE)
    if CLOUD_CEPH.resolve(run.inventory):
        run.include(deploy_ceph(confirm=confirm))


def deploy_services(run: Run) -> None:
    """Deploy the database cluster with its load balancer, OpenStack, and the declared networks and projects."""
    neutron = cloud_settings(run.inventory, NeutronSettings)
    if CLOUD_DB.resolve(run.inventory):
        run.include(deploy_galera())
        run.include(deploy_loadbalancer())
    run.include(deploy_openstack())
    if get_layout(run.inventory).devices:
        run.include(deploy_s3())
    if neutron.provider_networks:
        run.include(deploy_networks())
    if neutron.projects:
        run.include(deploy_projects())
    neighbours = select_neighbours(run.inventory)
    if neighbours.resolve(run.inventory):
        answers = Check(reaches_public_address, public_address_problems, neighbours, timeout=PORT_SECONDS)
        run.stage("public address", [], neighbours, after=answers)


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


def image_file_blockers(nova: NovaSettings) -> list[str]:
    """Name the files of images that this machine does not have. Otherwise the run would fail at its end."""
    missing = []
    for image in nova.images.values():
        missing += [path for path in image.local_files if not Path(path).is_file()]
    if not missing:
        return []
    return [f"This machine does not have {', '.join(missing)}. Download it, or correct nova: images."]


def _new_control_vms(run: Run) -> Selector:
    """Select the control VMs that no machine has yet. A connection to one would wait in vain, or reach a host of others."""
    new = []
    for vm in (CONTROLLER & VMS).resolve(run.inventory):
        is_defined = bind(has_file, path=f"/etc/libvirt/qemu/{vm}.xml")
        machines = run.read(is_defined, HYPERVISORS - VMS, name=f"place of {vm}", allow_missing=True)
        if not any(machines.values()):
            new.append(vm)
    return hosts(*new)
