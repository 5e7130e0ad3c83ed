"""`site.replace_machine`: let an empty machine take the place of one that is lost for good."""

from nornir_stack import Chain, DeviceClient, LibvirtClient, OpenStackClient, Run, chain, hosts
from nornir_stack.tasks.ceph.door import has_noout, replace_ceph_host
from nornir_stack.tasks.galera.door import return_member_to_service
from nornir_stack.tasks.openstack.door import CLOUD_CEPH, CLOUD_DB, full_redundancy, inspect_compute_node, require_new_machine
from nornir_stack.tasks.site.deploy_cloud import SITE_HOSTS, check_site, deploy_services, deploy_storage
from nornir_stack.tasks.vm.door import deploy_machines, machine_of


@chain("site.replace_machine", hosts=SITE_HOSTS, needs=[DeviceClient, LibvirtClient, OpenStackClient])
def replace_machine(run: Run, *, machine: str, fenced: str = "", confirm: str = "") -> None:
    """Rebuild one of three machines from the other two. The cloud goes on working meanwhile.

    First install Debian 13 on the new machine, with the name and the addresses of the lost one. It gets its control VM, and its copies
    of all disks, databases and objects. The instances that were not evacuated start on it again, with their data. The chain ends when
    the cloud would survive the loss of a machine again. After a failure, run it again: it continues where it ended.

    Args:
        machine: The name of the lost machine, and of the new one.
        fenced: The machine again. This confirms that the old one is off, and never boots from its disks again. Necessary if it
            still has instances.
        confirm: The token that a refusal printed. Necessary if a new disk of Ceph is not empty: all its data are deleted.
    """
    require_new_machine(run, machine, fenced)
    untried_kvm = check_site(run, confirm)
    compute = inspect_compute_node(run, machine, fenced)

    deploy_machines(run, untried_kvm)
    if machine in CLOUD_CEPH.resolve(run.inventory):
        run.include(replace_ceph_host(host=machine, confirm=confirm))
    if compute and compute.is_lost and run.dry_run:  # the deployment would still find the old members
        run.explain([f"Then {machine} gets the services of the cloud, and joins their clusters."])
        return
    deploy_storage(run, confirm)
    if compute:
        compute.restore_identity(run)
    deploy_services(run)
    if compute:
        compute.return_to_service(run)
    _end_maintenance(run, machine)
    if compute:
        compute.start_instances(run)
    run.stage("redundancy", [], hosts(machine), after=full_redundancy(run.inventory))
    run.conclude(f"{machine} is complete. The cloud would survive the loss of any machine.")


def _end_maintenance(run: Run, machine: str) -> None:
    """Undo what the others remember of a machine that did not return from a reboot or a repair. Its own note is lost."""
    inventory = run.inventory
    members = [name for name in CLOUD_DB.resolve(inventory) if machine_of(inventory, name) == machine]
    if members:
        run.include(Chain("return to service", *map(return_member_to_service, members)))
    flags = run.read(has_noout, hosts(machine) & CLOUD_CEPH, name="flags of Ceph", allow_missing=True)
    run.warn(flags.unreachable_problems())
    if any(flags.values()):
        run.warn(
            ["Ceph has the flag noout, so it never gives up a dead disk. Unless you need that, run `ceph osd unset noout`."]
        )
