"""What OpenStack needs before and after its data return from a backup."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Self

from nornir_stack import Node, Run, bind, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.backups.compare_disks import check_restored_disks
from nornir_stack.tasks.openstack.backups.guests import Guest
from nornir_stack.tasks.openstack.backups.reconcile import bind_ports, count_resources, read_guests, reconcile_databases
from nornir_stack.tasks.openstack.ceph.pools import ceph_pools, ceph_users
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, cloud_settings
from nornir_stack.tasks.openstack.existing.network_driver import ml2_driver, require_same_driver
from nornir_stack.tasks.openstack.keystone.settings import KeystoneSettings
from nornir_stack.tasks.openstack.neutron.ovn_sync import forget_old_databases
from nornir_stack.tasks.openstack.nova.nodes.node_uuid import restore_identity
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, NETWORK, get_topology
from nornir_stack.tasks.openstack.upkeep.stop_and_start_instances import reboot_failed_instances


@dataclass(frozen=True, kw_only=True)
class CloudRestore:
    """OpenStack's steps between those that return the data, in their order.

    Attributes:
        survivors: The compute nodes that still have their data.
        guests: Their guests, before the first change.
    """

    survivors: Sequence[str]
    guests: Sequence[Guest]

    @classmethod
    def read(cls, run: Run, survivors: Sequence[str]) -> Self:
        """Read what has survived. Once nova-compute has stopped, an idle libvirtd ends, and forgets why a guest is off."""
        return cls(survivors=survivors, guests=read_guests(run, survivors))

    def create_pools(self, run: Run) -> None:
        """Create the pools and the users of the services in Ceph, so that it can take their disks."""
        run.stage("pools", [ceph_pools, ceph_users], hosts(CLOUD_CEPH.resolve(run.inventory)[0]))

    def restore_identity(self, run: Run, host: str, uuid: str) -> None:
        """Give an empty compute node the UUID under which Nova knows it."""
        run.stage(f"identity of {host}", [bind(restore_identity, uuid=uuid)], hosts(host))

    def reset_clients(self, run: Run) -> None:
        """Let the nodes forget the lost control plane."""
        # A surviving nova-compute has tokens of the lost Keystone. And only at its start does it start the instances that should run.
        if self.survivors:
            # The guard takes a stopped unit that is enabled for a failed node, and would refuse the next one. The deployment enables it.
            stop = bind(system.service, unit="nova-compute.service", state="stopped", enabled=False)
            run.stage("stop nova-compute", [stop], hosts(*self.survivors))
        run.stage("OVN's clients", [forget_old_databases], NETWORK | COMPUTE)

    def reconcile(self, run: Run, controller: str) -> None:
        """Let the restored databases agree with the guests. `controller` is one that has its files back."""
        reconcile_databases(run, controller, self.guests, self.survivors)


def finish_restore(run: Run, *, ceph_host: str) -> dict[str, str]:
    """Do what needs the running services, and say what is left. Return the compute node of each instance that should run."""
    controller = get_topology(run.inventory).controller
    run.stage("ports and resources", [bind_ports, count_resources], hosts(controller))
    expected = check_restored_disks(run, controller=controller, ceph_host=ceph_host)
    if expected:
        run.stage("start instances", [bind(reboot_failed_instances, ids=list(expected))], CLOUD)
    if cloud_settings(run.inventory, KeystoneSettings).ldap_domains:
        run.warn(["The dashboard does not ask for a domain yet. Run keystone.deploy_ldap."])
    return expected


def require_saved_driver(node: Node, read_saved: Callable[[str], str]) -> None:
    """Raise RefusedError if a backup is from a cloud with another network driver. `read_saved` returns a file of its controller."""
    declared = get_topology(node.inventory).network_driver
    require_same_driver(node, declared, ml2_driver(read_saved(ML2_CONF)))
