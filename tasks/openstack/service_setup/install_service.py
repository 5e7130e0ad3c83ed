"""Install one of the controller's services."""

from nornir.core.task import Task

from nornir_stack import Node, UsageError, read_text, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.host_name import with_host_name
from nornir_stack.tasks.openstack.config.operator_options import with_declared, with_defaults, with_options
from nornir_stack.tasks.openstack.existing.network_driver import require_server_driver
from nornir_stack.tasks.openstack.hosts.keep_running import keep_running
from nornir_stack.tasks.openstack.hosts.systems import require_debian_13
from nornir_stack.tasks.openstack.mariadb.databases import migrate
from nornir_stack.tasks.openstack.neutron.ml2_config import allow_provider_networks
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN_CLIENTS, write_client_certificate
from nornir_stack.tasks.openstack.neutron.ovn_sync import rebuild_networks
from nornir_stack.tasks.openstack.proxies.haproxy import START_OPTIONS
from nornir_stack.tasks.openstack.security.node_policies import write_policy
from nornir_stack.tasks.openstack.service_setup.first_start import PREPARE
from nornir_stack.tasks.openstack.service_setup.standby import follow_virtual_ip
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.service_definition import Service
from nornir_stack.tasks.openstack.topology import Topology, local_topology
from nornir_stack.tasks.system.door import one_uptime_check
from nornir_stack.text import did_you_mean


def deploy_service(task: Task, *, service: str) -> None:
    """Install, configure, migrate and start one of the controller's services.

    Args:
        task: Nornir's task.
        service: The service's name, such as `glance`.

    Raises:
        UsageError: The service is unknown, or not a service of the controller.
    """
    wanted = SERVICES.get(service)
    if wanted is None or wanted.configuration is None:
        known = [name for name, one in SERVICES.items() if one.configuration]
        raise UsageError(f"Unknown service {service!r}{did_you_mean(service, known)}")
    node, topology = Node(task), local_topology(task)
    require_debian_13(node)
    if service == "neutron":
        require_server_driver(node, topology.network_driver)
    # With the options of its package, a service fails again and again. This keeps the host busy, and delays its restart.
    system.packages(task, present=(*wanted.packages, *wanted.driver_packages(topology)), no_start=True)
    for path, content in wanted.own_files.items():  # first, because options may name them
        node.make_directory(path.rpartition("/")[0])
        write_own_file(node, path, content)
    write_policy(node, service)
    configuration = with_defaults(node, with_host_name(node, wanted.configuration(topology)), wanted.defaults)
    for path, sections in configuration.items():
        edit_config(node, path, sections, own_files=wanted.own_files)
    if service == "neutron" and node.gate.changes:  # the server starts anyway, and a later restart can take a minute
        allow_provider_networks(node)
    _size_uwsgi(node, topology, wanted)
    migrate(node, topology, wanted)
    if service in PREPARE:
        PREPARE[service](node, topology)
    files = [*configuration, *wanted.own_files, *wanted.uwsgi, START_OPTIONS]
    if topology.network_driver == "ovn" and service in OVN_CLIENTS:
        files.append(write_client_certificate(node, service))
    if service == "neutron" and topology.network_driver == "ovn":
        rebuild_networks(node, topology)
    with one_uptime_check(node):
        for unit in (*wanted.units, *wanted.driver_units(topology)):
            own_files = follow_virtual_ip(node, topology, unit) if topology.is_redundant and unit in wanted.single_units else []
            keep_running(node, unit, [*files, *own_files])


def _size_uwsgi(node: Node, topology: Topology, service: Service) -> None:
    if topology.workers or service.threads == 1:
        processes = {"processes": str(max(topology.workers, service.min_processes))} if topology.workers else {}
        for path in service.uwsgi:
            sections = with_declared(node.host, path, {"uwsgi": {**processes, "threads": str(service.threads)}})
            write_own_file(node, path, with_options(path, read_text(node, path), sections))
