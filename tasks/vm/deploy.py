"""Create all declared VMs on their hypervisors, and prepare the disks and bridges inside them."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Duration, LibvirtClient, Node, Result, Run, Selector, Survey, bind, chain, role, settings_of
from nornir_stack.tasks.storage.door import nfs_exports, volume_groups
from nornir_stack.tasks.system.door import boot_seconds
from nornir_stack.tasks.vm.create import create
from nornir_stack.tasks.vm.guest.new_nics import configure_new_nics
from nornir_stack.tasks.vm.guest.ovs_bridges import ovs_bridges
from nornir_stack.tasks.vm.guest.ssh_check import ssh_check
from nornir_stack.tasks.vm.hypervisor.install import libvirt
from nornir_stack.tasks.vm.images import image
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState
from nornir_stack.tasks.vm.lifecycle import status
from nornir_stack.tasks.vm.migration.location import list_domains, misplaced_vms
from nornir_stack.tasks.vm.networks import networks
from nornir_stack.tasks.vm.pools import pools
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS, HypervisorSettings


@chain("vm.deploy", hosts=HYPERVISORS, needs=[LibvirtClient])
def deploy(run: Run, *, restart: Sequence[str] = (), timeout: Duration = 600.0) -> None:
    """Create the declared networks, pools, images and VMs, and what belongs inside the VMs.

    A hypervisor without libvirt gets it first. Existing VMs are adopted. A second run changes nothing.

    Args:
        restart: Networks that may restart while VMs use them. These VMs lose their connection for a moment.
        timeout: Seconds for new VMs to answer by SSH, unless their `system: boot_timeout` is longer.
    """
    run.stage("hypervisors", [libvirt, bind(networks, restart=restart), pools, create_images], HYPERVISORS)
    hypervisors = run.read(list_domains, HYPERVISORS, name="vms", allow_missing=True)
    run.refuse(misplaced_vms(hypervisors))
    if not run.dry_run:  # which has not installed libvirt
        run.warn([hypervisors.describe_missing(host, "It may have these VMs too.") for host in hypervisors.unreachable])
    timeout = boot_seconds(run.inventory, VMS.resolve(run.inventory), timeout)
    run.stage("create", [create], HYPERVISORS, after=ssh_check(VMS, timeout=timeout))

    # In a dry run, new VMs do not run yet.
    domains = run.read(status, HYPERVISORS, name="guests", allow_missing=True)
    if not run.dry_run:
        run.warn([domains.describe_missing(host, "Its VMs were not configured.") for host in domains.unreachable])
    running = _running_vms(domains)
    run.explain([f"running VMs: {', '.join(sorted(running)) or 'none'}"])
    guests = VMS & Selector("running", lambda host: host.name in running)
    run.stage("nics", [configure_new_nics], guests)
    run.stage("storage", [volume_groups, nfs_exports], role("storage") & guests)
    run.stage("network", [ovs_bridges], role("network") & guests)


def create_images(task: Task) -> Result[tuple[str, ...]]:
    """Build or fetch all declared images of a hypervisor."""
    node = Node(task)
    found = [node.run_task(image, image=name) for name in settings_of(task.host, HypervisorSettings).images]
    return node.result(tuple(each.disk for each in found if each))


def _running_vms(survey: Survey[dict[str, DomainState]]) -> set[str]:
    running: set[str] = set()
    for domains in survey.values():
        running |= {name for name, domain in domains.items() if domain.running}
    return running
