"""`site.deploy_cloud`: from the hypervisors to an instance, in one run with one report."""

from nornir_stack import DeviceClient, LibvirtClient, OpenStackClient, Run, chain
from nornir_stack.tasks.ceph.door import check_ceph_disks, deploy_ceph
from nornir_stack.tasks.galera.door import deploy_galera
from nornir_stack.tasks.loadbalancer.door import deploy_loadbalancer
from nornir_stack.tasks.openstack.door import (
    CLOUD,
    CLOUD_CEPH,
    OPENSTACK_HOSTS,
    check_cloud,
    deploy_declared_services,
    finish_cloud,
    prepare_cloud,
    prepare_cloud_hosts,
    refuse_lost_controllers,
    remove_old_passwords,
)
from nornir_stack.tasks.site.backups.files import OLD_SYSTEM
from nornir_stack.tasks.site.backups.store_access import renew_store_access
from nornir_stack.tasks.vm.door import HYPERVISORS, VMS, deploy_machines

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
    prepare_cloud(run)
    deploy_machines(run, untried_kvm)
    refuse_lost_controllers(run)  # a new VM answers only now
    deploy_storage(run, confirm)
    deploy_services(run)
    renew_store_access(run)
    remove_old_passwords(run, OLD_SYSTEM)
    finish_cloud(run)


def check_site(run: Run, confirm: str) -> list[str]:
    """Refuse hosts and settings that would stop the deployment. Return the machines that cannot try KVM yet."""
    untried_kvm = check_cloud(run)
    if CLOUD_CEPH.resolve(run.inventory) and not (CLOUD_CEPH & VMS).resolve(run.inventory):
        check_ceph_disks(run, confirm)
    return untried_kvm


def deploy_storage(run: Run, confirm: str) -> None:
    """Deploy the names of the hosts, and Ceph."""
    prepare_cloud_hosts(run)
    if CLOUD_CEPH.resolve(run.inventory):
        run.include(deploy_ceph(confirm=confirm))


def deploy_services(run: Run) -> None:
    """Deploy the databases, OpenStack, and the declared networks and projects."""
    deploy_databases(run)
    deploy_declared_services(run)


def deploy_databases(run: Run) -> None:
    """Deploy the database cluster with its load balancer."""
    run.include(deploy_galera())
    run.include(deploy_loadbalancer())
