"""What OpenStack does in `site.deploy_cloud`, in the order of that chain. Other domains work between these steps."""

from pathlib import Path

from nornir_stack import Check, Run, bind
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.declared.nova_settings import NovaSettings
from nornir_stack.tasks.openstack.deploy import deploy as deploy_openstack
from nornir_stack.tasks.openstack.firewall.deploy import update_firewall
from nornir_stack.tasks.openstack.installation.login_summary import describe_access, read_access
from nornir_stack.tasks.openstack.installation.public_address import (
    public_address_problems,
    reaches_public_address,
    select_neighbours,
)
from nornir_stack.tasks.openstack.neutron.deploy import deploy_networks, deploy_projects
from nornir_stack.tasks.openstack.nova.create_instances import deploy_instances
from nornir_stack.tasks.openstack.nova.instances.declared import declared_instances
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import download_image
from nornir_stack.tasks.openstack.security.secret_record import refuse_doubtful_new_secret
from nornir_stack.tasks.openstack.service_setup.inspect_controller import inspect_controller
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE
from nornir_stack.tasks.system.door import synchronize_clocks
from nornir_stack.tasks.vm.door import BRIDGE_PORT_SECONDS


def prepare_cloud(run: Run) -> None:
    """Check the secret and the instances of a new cloud, and download its images. A failed download then costs no time."""
    refuse_doubtful_new_secret(run)
    nova = cloud_settings(run.inventory, NovaSettings)
    declared_instances(run.inventory)  # raises for wrong settings
    run.refuse(image_file_blockers(nova))

    downloads = [bind(download_image, image=name) for name, image in nova.images.items() if image.source]
    if downloads:
        run.stage("images", downloads, CLOUD)


def prepare_hosts(run: Run) -> None:
    """Let the hosts know each other by name, admit each other, and agree on the time."""
    # An existing cloud of another shape is refused before its controller gets a database cluster.
    run.stage("controller", [inspect_controller], CONTROLLER)
    run.stage("names", [system.hosts_file], CONTROLLER | NETWORK | COMPUTE | STORAGE)
    update_firewall(run)  # in a provider network, the present rules keep a new host out of Ceph and Galera
    synchronize_clocks(run, CONTROLLER | NETWORK | COMPUTE | STORAGE)


def deploy_declared_services(run: Run) -> None:
    """Deploy OpenStack with S3, networks and projects, as far as they are declared. Then test that users reach it."""
    neutron = cloud_settings(run.inventory, NeutronSettings)
    run.include(deploy_openstack())
    if get_layout(run.inventory).devices:
        run.include(deploy_s3())
    if neutron.provider_networks:
        run.include(deploy_networks())
    if neutron.projects:
        run.include(deploy_projects())
    neighbours = select_neighbours(run.inventory)
    if neighbours.resolve(run.inventory):
        answers = Check(reaches_public_address, public_address_problems, neighbours, timeout=BRIDGE_PORT_SECONDS)
        run.stage("public address", [], neighbours, after=answers)


def finish_cloud(run: Run) -> None:
    """Create the declared instances, and tell the operator where to log in."""
    if declared_instances(run.inventory):
        run.include(deploy_instances())
    clouds = run.read(read_access, CLOUD, name="result", allow_missing=True)
    if not run.dry_run:
        clouds.require_all()
    for access in clouds.values():
        run.conclude(describe_access(access))


def image_file_blockers(nova: NovaSettings) -> list[str]:
    """Name the files of images that this machine does not have. Otherwise the run would fail at its end."""
    missing = []
    for image in nova.images.values():
        missing += [path for path in image.local_files if not Path(path).is_file()]
    if not missing:
        return []
    return [f"This machine does not have {', '.join(missing)}. Download it, or correct nova: images."]
