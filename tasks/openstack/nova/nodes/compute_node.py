"""Install compute nodes, and add them to Nova's cell."""

from collections.abc import Mapping
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, read_script, read_text, settings_of, sh
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.ceph.door import derive_ceph_key, install_ceph_client
from nornir_stack.tasks.openstack.ceph_access.libvirt_keys import set_libvirt_keys
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import initiator
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.host_name import with_host_name
from nornir_stack.tasks.openstack.config.operator_options import with_declared_text
from nornir_stack.tasks.openstack.existing.network_driver import require_node_driver
from nornir_stack.tasks.openstack.hosts.keep_running import keep_running
from nornir_stack.tasks.openstack.hosts.systems import require_debian_13
from nornir_stack.tasks.openstack.mariadb.databases import query_as_service
from nornir_stack.tasks.openstack.nova.nodes.guest_volumes import ignore_guest_volumes
from nornir_stack.tasks.openstack.nova.nodes.migration_access import migration_access
from nornir_stack.tasks.openstack.nova.nodes.reserved_memory import memory_to_reserve
from nornir_stack.tasks.openstack.nova.nodes.wait_for_volumes import wait_for_volumes_at_boot
from nornir_stack.tasks.openstack.security.install_certificates import write_qemu_certificates
from nornir_stack.tasks.openstack.services import ceilometer, neutron, nova
from nornir_stack.tasks.openstack.services.service_definition import Files
from nornir_stack.tasks.openstack.services.topology_values import CephStorage
from nornir_stack.tasks.openstack.topology import address_of, get_topology
from nornir_stack.tasks.vm.door import ASK_LIBVIRT, HypervisorSettings

# Nova counts a service as up for one minute after its last report (service_down_time).
_SERVICES = """SELECT host, COALESCE(last_seen_up, created_at) > UTC_TIMESTAMP() - INTERVAL 60 SECOND FROM services
WHERE `binary` = 'nova-compute' AND deleted = 0"""
_REPORTED = "SELECT host FROM compute_nodes WHERE deleted = 0"
_MAPPED = "SELECT host FROM host_mappings"
_DISCOVER = ("runuser", "-u", "nova", "--", "nova-manage", "cell_v2", "discover_hosts")
# 2: nova-scheduler added the same host at the same moment. It does so every minute (nova/cmd/manage.py, HostMappingExists).
_DISCOVERED = (0, 2)
_OWNERS = ASK_LIBVIRT + read_script("read_vm_owners.sh")
_VISIBLE = read_script("visible_folders.sh")
_REGISTER = read_script("register_compute.sh")
_REPORT_SECONDS, _PAUSE = 60.0, 1.0


@dataclass(frozen=True)
class ComputeHosts:
    """Compute nodes in Nova's databases.

    Attributes:
        services: Host to whether its nova-compute is up.
        reported: Hosts that have reported their resources.
        mapped: Hosts that belong to the cell.
    """

    services: Mapping[str, bool]
    reported: frozenset[str]
    mapped: frozenset[str]

    @property
    def new(self) -> tuple[str, ...]:
        """Hosts that nova-manage can add to the cell."""
        return tuple(host for host in self._unmapped if host in self.reported)

    @property
    def unreported(self) -> tuple[str, ...]:
        """Running hosts that nova-manage would ignore, because Nova does not know their resources yet."""
        return tuple(host for host in self._unmapped if host not in self.reported)

    @property
    def _unmapped(self) -> tuple[str, ...]:
        return tuple(sorted(host for host, up in self.services.items() if up and host not in self.mapped))


def compute_node(task: Task) -> None:
    """Install Nova on a compute node, with Ceilometer's agent if the cloud has telemetry.

    Nova keeps the memory of the declared VMs and of Ceph free, unless nova.conf sets this memory already.
    """
    node = Node(task)
    require_debian_13(node)
    topology = get_topology(task.nornir.inventory).for_compute_node(node.name)
    require_node_driver(node, topology.network_driver)
    # With the options of its package, nova-compute would wait for a RabbitMQ on this host until systemd ends it.
    system.packages(task, present=(*nova.COMPUTE_PACKAGES, *neutron.COMPUTE_PACKAGES[topology.network_driver]), no_start=True)
    if topology.uses_iscsi:
        node.run_task(initiator)
        ignore_guest_volumes(node)
        wait_for_volumes_at_boot(node)
    present = read_text(node, nova.NOVA_CONF)
    has_reserve = get_values(with_declared_text(task.host, nova.NOVA_CONF, present), "DEFAULT", "reserved_host_memory_mb")
    reserved = 0 if has_reserve else memory_to_reserve(node)
    resume = not get_values(present, "DEFAULT", nova.RESUME)
    migration = not any(get_values(present, "libvirt", key) for key in ("live_migration_scheme", "live_migration_uri"))
    configuration = nova.compute_configuration(
        topology, address_of(task.host), reserved_memory=reserved, resume=resume, migration=migration
    )
    _edit_files(node, with_host_name(node, configuration))
    if topology.compute_driver != "fake":
        node.run_task(system.service, unit="libvirtd.service", state="started", enabled=True)
        if topology.ceph:
            _give_access_to_ceph(node, topology.ceph)
        if task.host.has_parent_group("hypervisor"):
            _hide_pools(node)
        node.run_task(migration_access)
        write_qemu_certificates(node)
        _register_next_to_vms(node)
    keep_running(node, "nova-compute", list(configuration))
    if topology.measures_instances:
        system.packages(task, present=(ceilometer.COMPUTE_AGENT,))
        configuration = ceilometer.ceilometer_configuration(topology)
        _edit_files(node, configuration)
        keep_running(node, ceilometer.COMPUTE_AGENT, list(configuration))


def _give_access_to_ceph(node: Node, ceph: CephStorage) -> None:
    """Give Nova its key, and libvirt the keys for disks and for volumes. Without Cinder's, an instance with a volume cannot reboot."""
    node.run_task(system.packages, present=("python3-rbd", "qemu-block-extra"))
    install_ceph_client(node, "nova")
    users = [ceph.users[name] for name in ceph.secrets]
    set_libvirt_keys(node, {user: derive_ceph_key(node.task.nornir.inventory, f"client.{user}") for user in users})


def _hide_pools(node: Node) -> None:
    """Keep Nova out of the folders with the disks of the VMs.

    Nova measures the disks of all VMs of libvirt. It skips a disk that it cannot find. But if it finds a disk and may not read it, it
    does not report this host at all (nova/virt/libvirt/driver.py, `_get_disk_over_committed_size_total`).
    """
    folders = [str(pool.path) for pool in settings_of(node.host, HypervisorSettings).pools.values() if pool.path]
    if visible := node.read(sh(_VISIBLE, *folders, label="look into the pools as nova")).lines:
        node.run_task(system.packages, present=("acl",))
        try:
            node.change("setfacl", "-m", "user:nova:---", "--", *visible, idempotent=True)
        except CommandError as error:
            raise RefusedError(f"{node.name}: {error}. Deny the user nova access to {', '.join(visible)} yourself.") from None


def _register_next_to_vms(node: Node) -> None:
    """Register nova-compute on a host with other VMs, such as those of the controller.

    Since 2023.1, a new nova-compute does not start if libvirt has any VM. Nova treats VMs as instances that its database has lost.
    This protection stays for a host that has an instance of Nova.
    """
    owners = node.read(sh(_OWNERS, label="list the VMs, if nova-compute does not run")).lines
    if set(owners) == {"other"}:
        node.change(sh(_REGISTER), description="register nova-compute next to other VMs", idempotent=True)


def _edit_files(node: Node, configuration: Files) -> None:
    for path, sections in configuration.items():
        edit_config(node, path, sections)


def discover_hosts(task: Task) -> Result[tuple[str, ...]]:
    """Add new compute nodes to Nova's cell, so that instances can start on them.

    The task waits for running nodes that have not reported their resources yet. nova-manage would ignore these nodes and still
    succeed.

    Returns:
        All compute nodes.

    Raises:
        RefusedError: A running node did not report, or is not in the cell afterwards.
    """
    node = Node(task)
    topology = get_topology(task.nornir.inventory)

    def read_hosts() -> ComputeHosts:
        return ComputeHosts(
            {str(host): bool(up) for host, up in query_as_service(node, topology, "nova", _SERVICES)},
            frozenset(str(row[0]) for row in query_as_service(node, topology, "nova", _REPORTED)),
            frozenset(str(row[0]) for row in query_as_service(node, topology, "nova_api", _MAPPED)),
        )

    found = node.wait_until(
        "all compute nodes have reported",
        read_hosts,
        lambda now: not now.unreported,
        timeout=_REPORT_SECONDS,
        pause=_PAUSE,
        check=False,
    )
    if new := (*found.new, *(found.unreported if node.dry_run else ())):
        node.change(*_DISCOVER, description=f"add {', '.join(new)} to Nova's cell", exit_codes=_DISCOVERED, idempotent=True)
        found = found if node.dry_run else read_hosts()
    if found.new and not node.dry_run:
        # Epoxy restores the old record of a removed node, which still says "mapped". So the command above skips the node.
        description = f"return {', '.join(found.new)} to Nova's cell"
        node.change(*_DISCOVER, "--by-service", description=description, exit_codes=_DISCOVERED, idempotent=True)
        found = read_hosts()
    if not node.dry_run and (outside := (*found.new, *found.unreported)):
        raise RefusedError(
            f"{', '.join(outside)}: not added to Nova's cell. Read {nova.NOVA.logs.replace('*', 'nova-compute')} on that host."
        )
    return node.result(tuple(sorted(found.services)))
