"""`openstack.deploy`: install a cloud from Debian's packages, for labs and small clouds."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Duration, Node, OpenStackClient, RefusedError, Result, Run, Survey, bind, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import member_status
from nornir_stack.tasks.keys.door import require_strong_secret
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, http_get
from nornir_stack.tasks.openstack.ceph.pools import ceph_pools, ceph_users
from nornir_stack.tasks.openstack.ceph_access.old_users import move_volumes, refuse_partial_move, retire_old_users, share_keys
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import require_distinct_initiators
from nornir_stack.tasks.openstack.cinder.volume_node import service_status as cinder_status
from nornir_stack.tasks.openstack.cinder.volume_node import volume_node, volume_service_problems
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, CLOUD_DB, cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.firewall.deploy import deploy_firewall
from nornir_stack.tasks.openstack.horizon.deploy import deploy_horizon
from nornir_stack.tasks.openstack.hosts.restart_in_turn import restart_stale_members, take_turns
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS, require_systems
from nornir_stack.tasks.openstack.keystone.endpoint_check import KINDS
from nornir_stack.tasks.openstack.keystone.endpoints import check_endpoints
from nornir_stack.tasks.openstack.keystone.fernet_keys import give_keys, read_fernet_keys
from nornir_stack.tasks.openstack.keystone.node_users import register_nodes
from nornir_stack.tasks.openstack.keystone.register import register_services
from nornir_stack.tasks.openstack.mariadb.databases import databases, read_database_authority, trust_database
from nornir_stack.tasks.openstack.mariadb.keepalive import set_tcp_keepalive
from nornir_stack.tasks.openstack.neutron.agents import agent_problems, agent_status, expected_agents, network_node
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN, OVN_UNIT, open_ovn_databases, prepare_ovn
from nornir_stack.tasks.openstack.neutron.ovn_sync import finish_ovn_rebuild
from nornir_stack.tasks.openstack.neutron.tunnel_encryption import encrypt_tunnels
from nornir_stack.tasks.openstack.nova.nodes.compute_node import compute_node, discover_hosts
from nornir_stack.tasks.openstack.nova.nodes.node_accounts import refuse_missing_accounts
from nornir_stack.tasks.openstack.proxies.access_files import write_access_files
from nornir_stack.tasks.openstack.proxies.haproxy import api_proxy
from nornir_stack.tasks.openstack.proxies.https import (
    SiteNames,
    check_client,
    https_site,
    move_public_endpoints,
    renamed_endpoints,
    require_internal_client,
)
from nornir_stack.tasks.openstack.proxies.memcached_tls import require_cache_tls
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ, RABBITMQ_UNIT, prepare_rabbitmq
from nornir_stack.tasks.openstack.rabbitmq.replace_ca import replace_authority
from nornir_stack.tasks.openstack.rabbitmq.user import rabbitmq
from nornir_stack.tasks.openstack.security.file_permissions import protect_files
from nornir_stack.tasks.openstack.security.install_certificates import trust_authority
from nornir_stack.tasks.openstack.security.node_policies import node_policies
from nornir_stack.tasks.openstack.security.secret_record import record_secret, record_secret_time, refuse_doubtful_new_secret
from nornir_stack.tasks.openstack.service_probe import HostServices, service_status, services_not_answering
from nornir_stack.tasks.openstack.service_setup.inspect_controller import inspect_controller
from nornir_stack.tasks.openstack.service_setup.install_service import deploy_service
from nornir_stack.tasks.openstack.service_setup.node_packages import node_packages
from nornir_stack.tasks.openstack.services import cinder
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.swift.endpoint import proxy_problems
from nornir_stack.tasks.openstack.swift.rings import SwiftLayout, create_rings, get_layout, grow_rings
from nornir_stack.tasks.openstack.swift.storage import prepare_storage, storage_node
from nornir_stack.tasks.openstack.topology import (
    CLOUD_CEPH,
    COMPUTE,
    CONTROLLER,
    NETWORK,
    STORAGE,
    Topology,
    get_topology,
    local_topology,
)

_LOGIN_PAGE = "/horizon/auth/login/"
_OK = 200
_TRUST = "{file} on {host}. Import it in your browser, and name it in clouds.yaml (cacert) or OS_CACERT"


@dataclass(frozen=True)
class AccessInfo:
    """Where people and programs log in, which setting has the password, and which CA they must trust."""

    dashboard: str
    keystone: str
    user: str = "admin"
    password: str = "the inventory's openstack.admin_password"  # noqa: S105  the name of the setting
    authority: str = "none"


@chain("openstack.deploy", hosts=OPENSTACK_HOSTS, needs=[OpenStackClient])
def deploy(run: Run, *, horizon: bool = True, timeout: Duration = 180.0) -> None:
    """Install OpenStack on the hosts of the inventory, or complete it.

    The chain installs Keystone, Glance, Placement, Nova, Neutron and Swift, each on the hosts of its role. It adds Cinder if a host
    has `cinder: volume_group`, Gnocchi and Ceilometer with `openstack: telemetry`, and Octavia with `openstack: balancer_driver`.
    Without hosts of the roles network and compute, the chain installs Keystone and Swift only. The hosts need Debian 13.

    All clients use TLS, and the two virtual IPs of the controller's load balancer. The databases are on the inventory's Galera cluster.
    So run `galera.deploy` and `loadbalancer.deploy` first, or `site.deploy_cloud`, which includes all three.

    If the inventory has hosts of the role ceph, images, volumes and the disks of instances are in Ceph. An existing cloud cannot change
    this, nor its network driver. With Ceph and OVN, a cloud can have three controllers, from the start or later.

    Each host gets the rules of `openstack.deploy_firewall` before its services start. WireGuard encrypts the tunnels between machines.

    Args:
        horizon: Install the dashboard too.
        timeout: Seconds until services answer and agents report, after their start.
    """
    require_systems(run, OPENSTACK_HOSTS)

    # Wrong settings raise here, before the first change.
    inventory = run.inventory
    cloud_settings(inventory, NeutronSettings)  # raises unless the inventory has exactly one cloud
    topology = get_topology(inventory)
    require_strong_secret(topology.secret)
    refuse_doubtful_new_secret(run)
    get_layout(inventory)
    expected_agents(inventory)
    if topology.uses_iscsi:
        require_distinct_initiators(run, COMPUTE)
    controllers = run.read(inspect_controller, CONTROLLER, name="controller").require_all()
    old_site = next(filter(None, controllers.values()), None)
    refuse_partial_move(run)
    refuse_missing_accounts(run)

    if not (run.dry_run and run.has_included(deploy_firewall())):  # it would show the same changes again
        run.include(deploy_firewall())
    run.stage("secret", [record_secret], CONTROLLER)
    _deploy_foundation(run, topology)
    order = _deploy_keystone(run, topology, timeout)
    _deploy_https(run, topology, old_site)
    if _has_more_apis(topology):
        run.stage("rabbitmq", [rabbitmq], hosts(topology.controller), background=True)
    run.stage("register services", [check_client, register_services, register_nodes], CLOUD)
    _deploy_services(run, topology, order, timeout)
    if horizon:
        page_answers = Check(login_page_status, login_page_problems, CONTROLLER, timeout=120)
        take_turns(run, "horizon", deploy_horizon, order, after=page_answers)
    run.stage("cache", [bind(require_cache_tls, horizon=horizon)], CONTROLLER)
    run.stage("permissions", [protect_files], OPENSTACK_HOSTS)
    run.include(check_endpoints())
    retire_old_users(run)
    run.stage("time of the secret", [record_secret_time], CONTROLLER)
    run.stage("access", [bind(access_info, horizon=horizon)], hosts(topology.controller))


def access_info(task: Task, *, horizon: bool) -> Result[AccessInfo]:
    """Show where to log in."""
    topology = get_topology(task.nornir.inventory)
    dashboard = f"https://{topology.public_host}/horizon/" if horizon else "none"
    access = AccessInfo(dashboard, topology.public_keystone_url)
    if topology.https is True:
        access = replace(access, authority=_TRUST.format(file=AUTHORITY, host=topology.controller))
    return Node(task).result(access)


def login_page_status(task: Task) -> Result[int]:
    """Request Horizon's login page from the controller, and return the HTTP status. 0 means no answer."""
    node, topology = Node(task), local_topology(task)
    base = BaseUrl("https", topology.address, 443)
    return node.result(http_get(node, base, _LOGIN_PAGE).status)


@chain("databases", hosts=CLOUD_DB)
def databases_in_cluster(run: Run) -> None:
    """Create the databases on one member. The others get them by replication.

    As a separate chain, it lets a dry run continue while the cluster does not exist yet.
    """
    members = run.read(member_status, CLOUD_DB, name="members", allow_missing=True)
    synced = [host for host, member in members.items() if member.synced]
    if not synced:
        raise RefusedError(
            "No member of the Galera cluster is Synced. Run galera.status, then galera.deploy or galera.recover.",
            run="galera.status",
        )
    topology = get_topology(run.inventory)
    clients = CONTROLLER | hosts(*topology.volume_nodes)
    authorities = run.read(read_database_authority, hosts(synced[0]), name="TLS").require_all()
    run.stage("trust", [bind(trust_database, authority=authorities[synced[0]])], clients)
    run.stage("create databases", [databases], hosts(synced[0]))
    run.stage("keepalive", [set_tcp_keepalive], clients)


def _deploy_foundation(run: Run, topology: Topology) -> None:
    """Create what the services need before their first start: databases, pools, and the clusters behind the virtual IPs."""
    run.stage("names", [system.hosts_file], OPENSTACK_HOSTS)  # the hosts reach the services by the name of the virtual IP
    run.stage("CA", [trust_authority], OPENSTACK_HOSTS)
    run.stage("files for clients", [write_access_files], CLOUD)
    run.include(databases_in_cluster())
    ceph_hosts = CLOUD_CEPH.resolve(run.inventory)
    if topology.ceph:  # Ceph takes seconds for each pool, but hardly any processor time
        run.stage("pools", [ceph_pools], hosts(ceph_hosts[0]), background=True)
    _deploy_clusters(run, topology)
    if topology.ceph:
        run.stage("users of Ceph", [ceph_users], hosts(ceph_hosts[0]))
        share_keys(run, COMPUTE)  # before Cinder gives its new user to an attachment
    if nodes := ((NETWORK | COMPUTE | STORAGE) - CONTROLLER).resolve(run.inventory):
        run.stage("node packages", [node_packages], hosts(*nodes), background=True)


def _deploy_clusters(run: Run, topology: Topology) -> None:
    """Start HAProxy for the services, and RabbitMQ and OVN as clusters. The units of the services would start RabbitMQ alone."""
    run.stage("HAProxy", [api_proxy], CONTROLLER | hosts(*get_layout(run.inventory).nodes), serial=1)
    replace_authority(run)
    run.stage("prepare rabbitmq", [prepare_rabbitmq], CONTROLLER)
    run.include(RABBITMQ.form())
    if topology.is_redundant:
        run.include(restart_stale_members(cluster=RABBITMQ, unit=RABBITMQ_UNIT))
    if topology.runs_instances and topology.network_driver == "ovn":
        run.stage("prepare ovn", [prepare_ovn], CONTROLLER)
        run.include(OVN.form())
        run.stage("ovn", [open_ovn_databases], hosts(topology.controller))


def _deploy_https(run: Run, topology: Topology, old_site: SiteNames | None) -> None:
    """Write Apache's site. After a change of the name the endpoints move first, because only the old site knows the old name."""
    if old_site and old_site.public not in {"", topology.public_host}:
        run.explain([f"The cloud moves from {old_site.public} to {topology.public_host}. The old name stops working."])
        run.stage("client", [require_internal_client], CLOUD)
        run.include(move_public_endpoints(moved=renamed_endpoints(run.inventory, old_site.public)))
    run.stage("https", [https_site], CONTROLLER, serial=1)


def _deploy_keystone(run: Run, topology: Topology, timeout: float) -> list[str]:
    """Install Keystone. Return the controllers in the order for all services: new ones first, so that they serve while others restart.

    One controller follows the other, so the first migrates the databases, and the others find that done.
    """
    keystone = bind(deploy_service, service="keystone")

    def deploy_on(host: str) -> None:
        name = f"keystone on {host}" if topology.is_redundant else "keystone"
        run.stage(name, [keystone], hosts(host), after=_apis_answer(("identity",), host, timeout))

    order = list(topology.controllers)
    new: list[str] = []
    if topology.is_redundant:
        keys = run.read(read_fernet_keys, CONTROLLER, name="new controllers").require_all()
        new = [host for host in order if not keys[host].keys]
        order.sort(key=lambda host: host not in new)
    remaining = list(order)
    if new == order:  # the first one creates the keys
        deploy_on(remaining.pop(0))
        new = list(remaining)
    if new:
        give_keys(run, new)
    for host in remaining:
        deploy_on(host)
    return order


def _deploy_services(run: Run, topology: Topology, order: Sequence[str], timeout: float) -> None:
    """Install all that follows Keystone. `order` has the controllers."""
    has_ovn = topology.runs_instances and topology.network_driver == "ovn"
    if _has_more_apis(topology):
        _deploy_apis(run, topology, order, timeout)
    if has_ovn:
        run.stage("complete ovn", [finish_ovn_rebuild], CONTROLLER, serial=1)
    _deploy_nodes(run, topology, timeout)
    if has_ovn and topology.is_redundant:
        # Only now do all clients know all members. After a restart another one leads, and Neutron writes only to the leader.
        run.include(restart_stale_members(cluster=OVN, unit=OVN_UNIT))
    for service in topology.services:
        if not service.catalog_entry:  # it needs the APIs of the others
            run.stage(service.name, [bind(deploy_service, service=service.name)], hosts(*topology.hosts_of(service)))


def _has_more_apis(topology: Topology) -> bool:
    """Tell whether the controllers have other APIs than Keystone."""
    return any(service.catalog_entry and service.name != "keystone" for service in topology.services)


def _deploy_apis(run: Run, topology: Topology, order: Sequence[str], timeout: float) -> None:
    """Install the controllers' APIs apart from Keystone."""
    if topology.is_redundant:
        # The first Neutron that restarts sends its events to any Nova. This stage also waits for the users of RabbitMQ.
        run.stage("policies", [node_policies], CONTROLLER)
    for host in order:
        apis = {service.name: service.catalog_entry.type for service in topology.on(host).own_services if service.catalog_entry}
        tasks = [bind(deploy_service, service=name) for name in apis if name != "keystone"]
        kinds = tuple(KINDS.get(type_, type_) for type_ in apis.values())
        name = f"services on {host}" if topology.is_redundant else "services"
        run.stage(name, tasks, hosts(host), after=_apis_answer(kinds, host, timeout))


def _deploy_nodes(run: Run, topology: Topology, timeout: float) -> None:
    """Install the network, compute and storage nodes. Storage is installed while the agents of the others start."""
    agents = expected_agents(run.inventory)
    if agents:
        encrypt_tunnels(run)
        run.stage("network", [network_node], NETWORK | COMPUTE)
        move_volumes(run)  # before nova-compute starts the instances of a restored cloud
        run.stage("compute", [compute_node], COMPUTE)
    _deploy_object_storage(run, get_layout(run.inventory), timeout)
    _deploy_volumes(run, topology, timeout)
    if agents:
        _wait_for_agents(run, agents, timeout)


def _deploy_object_storage(run: Run, layout: SwiftLayout, timeout: float) -> None:
    """Install Swift on the storage nodes that have devices. All nodes have the same rings."""
    if not layout.devices:
        return
    nodes = hosts(*layout.nodes)
    proxies_answer = Check(service_status, partial(proxy_problems, port=8080), nodes, timeout=timeout)
    run.stage("prepare storage", [prepare_storage], nodes)
    run.include(create_rings(layout=layout))
    take_turns(run, "object storage", storage_node, layout.nodes, after=proxies_answer)
    if get_topology(run.inventory).is_redundant:
        run.include(grow_rings(layout=layout))


def _deploy_volumes(run: Run, topology: Topology, timeout: float) -> None:
    """Install Cinder on the storage nodes that have a volume group, and wait until all backends report. Ceph's is on the controller."""
    nodes = tuple(topology.volume_nodes)
    if topology.ceph:
        problems = partial(volume_service_problems, nodes=(cinder.CEPH_BACKEND,), backend=cinder.CEPH_BACKEND)
    elif nodes:
        problems = partial(volume_service_problems, nodes=nodes)
        run.stage("volumes", [volume_node], hosts(*nodes))
    else:
        return
    run.stage("volume services", [], CLOUD, after=Check(cinder_status, problems, CLOUD, timeout=timeout))


def _wait_for_agents(run: Run, agents: tuple[tuple[str, str], ...], timeout: float) -> None:
    """Wait until the nodes can take instances. `agents` has the host and the program of each agent that must report."""
    problems = partial(agent_problems, expected=agents, allow_evacuated=True)
    agents_report = Check(agent_status, problems, CLOUD, timeout=timeout)
    run.stage("agents", [agent_status], CLOUD, after=agents_report)
    run.stage("cell", [discover_hosts], hosts(CONTROLLER.resolve(run.inventory)[0]))


def _apis_answer(kinds: tuple[str, ...], host: str, timeout: float) -> Check[HostServices]:
    return Check(bind(service_status, kinds=kinds), partial(services_not_answering, kinds=kinds), hosts(host), timeout=timeout)


def login_page_problems(statuses: Survey[int]) -> list[str]:
    """Return the controllers whose login page does not answer with HTTP 200."""
    problems = [f"{host}: {_LOGIN_PAGE} answers HTTP {status}" for host, status in statuses.items() if status != _OK]
    return statuses.missing_problems() + problems
