"""`openstack.deploy`: install a cloud from Debian's packages, for labs and small clouds."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from nornir_stack import Chain, Check, Node, Plan, RefusedError, Stage, bind, hosts
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import duplicate_initiator_problems, initiator_name
from nornir_stack.tasks.openstack.cinder.volume_node import service_status as cinder_status
from nornir_stack.tasks.openstack.cinder.volume_node import volume_node, volume_service_problems
from nornir_stack.tasks.openstack.cloud import CLOUD, CLOUD_DB, cloud_settings
from nornir_stack.tasks.openstack.databases import databases, local_database
from nornir_stack.tasks.openstack.deployment.https import (
    SITE,
    MovedEndpoint,
    check_client,
    https_site,
    moved_endpoints,
    public_endpoints,
)
from nornir_stack.tasks.openstack.deployment.node_packages import node_packages
from nornir_stack.tasks.openstack.deployment.rabbitmq import rabbitmq
from nornir_stack.tasks.openstack.deployment.register import register_services
from nornir_stack.tasks.openstack.deployment.service import deploy_service
from nornir_stack.tasks.openstack.horizon.deploy import deploy_horizon
from nornir_stack.tasks.openstack.http_probe import BaseUrl, http_get
from nornir_stack.tasks.openstack.keystone.endpoint_check import KINDS
from nornir_stack.tasks.openstack.keystone.endpoints import check_endpoints
from nornir_stack.tasks.openstack.neutron.agents import agent_problems, agent_status, expected_agents, network_node
from nornir_stack.tasks.openstack.neutron.driver import require_server_driver
from nornir_stack.tasks.openstack.neutron.ovn import ovn_databases
from nornir_stack.tasks.openstack.neutron.settings import NeutronSettings
from nornir_stack.tasks.openstack.nova.compute_node import compute_node, discover_hosts
from nornir_stack.tasks.openstack.service_probe import service_status, services_not_answering
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.swift.endpoint import proxy_problems
from nornir_stack.tasks.openstack.swift.rings import RingState, SwiftLayout, get_layout, plan_rings, ring_status
from nornir_stack.tasks.openstack.swift.storage import prepare_storage, storage_node
from nornir_stack.tasks.openstack.systems import OPENSTACK_HOSTS, check_systems, read_system
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE, get_topology

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result, Survey
    from nornir_stack.tasks.galera.planning.member import Member
    from nornir_stack.tasks.openstack.service_probe import HostServices

_LOGIN_PAGE = "/horizon/auth/login/"
_OK = 200
_TRUST = "{file} on {host}. Import it in your browser, and name it in clouds.yaml (cacert) or OS_CACERT"


@dataclass(frozen=True)
class Deployment:
    """The declared cloud, as far as the order of the stages depends on it.

    Attributes:
        database_members: Members of the Galera cluster that has the databases.
        agents: Host and program of each agent.
        services: Name and type of the controller's services. The type is empty for a service without an API.
        layout: Swift's devices.
        volume_nodes: Hosts that export volumes.
        uses_iscsi: Compute nodes reach volumes by iSCSI.
        ovn: The network driver is OVN.
        https: Users reach the cloud by HTTPS.
        moved_endpoints: The public endpoints, if the cloud has or had HTTPS.
        nodes: The network, compute and storage nodes, except the controller.
    """

    database_members: tuple[str, ...]
    agents: tuple[tuple[str, str], ...]
    services: tuple[tuple[str, str], ...]
    layout: SwiftLayout
    volume_nodes: tuple[str, ...] = ()
    uses_iscsi: bool = False
    ovn: bool = False
    https: bool = False
    moved_endpoints: tuple[MovedEndpoint, ...] = ()
    nodes: tuple[str, ...] = ()


@dataclass(frozen=True)
class AccessInfo:
    """Where people and programs log in, which setting has the password, and which CA they must trust."""

    dashboard: str
    keystone: str
    user: str = "admin"
    password: str = "the inventory's openstack.admin_password"  # noqa: S105  the name of the setting
    authority: str = "none"


def deploy(*, horizon: bool = True, timeout: float = 180.0) -> Chain:
    """Install OpenStack on the hosts of the inventory, or complete it.

    The chain installs Keystone, Glance, Placement, Nova, Neutron and Swift, each on the hosts of its role. It adds Cinder if a host
    has `cinder: volume_group`, Gnocchi and Ceilometer with `openstack: telemetry`, and Octavia with `openstack: balancer_driver`.
    Without hosts of the roles network and compute, the chain installs Keystone and Swift only. The databases are on the
    inventory's Galera cluster, behind its load balancer. Without a cluster they are on the controller. The hosts need Debian 13.

    Args:
        horizon: Install the dashboard too.
        timeout: Seconds until services answer and agents report, after their start.
    """
    plan = partial(_plan_stages, horizon=horizon, timeout=timeout)
    return Chain(
        "openstack.deploy",
        Plan("systems", read_system, check_systems, OPENSTACK_HOSTS),
        Plan("inventory", read_deployment, plan, CONTROLLER),
    )


def read_deployment(task: Task) -> Result[Deployment]:
    """Read the declared cloud.

    Raises:
        UsageError: The inventory does not have exactly one controller and one host of the role cloud.
        RefusedError: The cloud has another network driver than the inventory.
    """
    inventory = task.nornir.inventory
    cloud_settings(inventory, NeutronSettings)
    topology = get_topology(inventory)
    types = {service.name: service.catalog_entry.type if service.catalog_entry else "" for service in topology.services}
    node = Node(task)
    if topology.runs_instances:
        require_server_driver(node, topology.network_driver)
    https = bool(topology.https)
    deployment = Deployment(
        database_members=topology.database_members,
        agents=expected_agents(inventory),
        services=tuple((name, KINDS.get(type_, type_)) for name, type_ in types.items()),
        layout=get_layout(inventory),
        volume_nodes=tuple(topology.volume_nodes),
        uses_iscsi=topology.uses_iscsi,
        ovn=topology.runs_instances and topology.network_driver == "ovn",
        https=https,
        moved_endpoints=moved_endpoints(inventory) if https or node.file_state(SITE) else (),
        nodes=((NETWORK | COMPUTE | STORAGE) - CONTROLLER).resolve(inventory),
    )
    return node.result(deployment)


def access_info(task: Task, *, horizon: bool) -> Result[AccessInfo]:
    """Show where to log in."""
    topology = get_topology(task.nornir.inventory)
    dashboard = f"{'https' if topology.https else 'http'}://{topology.url_host}/horizon/" if horizon else "none"
    access = AccessInfo(dashboard, f"{topology.keystone_url}/v3")
    if topology.https:
        access = replace(access, keystone=f"https://{topology.url_host}/identity/v3")
    if topology.https is True:
        access = replace(access, authority=_TRUST.format(file=AUTHORITY, host=topology.controller))
    return Node(task).result(access)


def login_page_status(task: Task) -> Result[int]:
    """Request Horizon's login page from the controller, and return the HTTP status. 0 means no answer."""
    node = Node(task)
    topology = get_topology(task.nornir.inventory)
    base = BaseUrl("https", topology.address, 443) if topology.https else BaseUrl("http", topology.address, 80)
    return node.result(http_get(node, base, _LOGIN_PAGE).status)


def _plan_stages(deployments: Survey[Deployment], *, horizon: bool, timeout: float) -> Chain:
    deployments.require_all()
    if len(deployments) != 1:
        raise RefusedError(f"The inventory has {len(deployments)} hosts of the role controller. Declare exactly one.")
    ((_, wanted),) = deployments.items()
    https_stage = Stage("https", [https_site], CONTROLLER)
    page = Check(login_page_status, login_page_problems, CONTROLLER, timeout=120)
    return Chain(
        "in order",
        _databases(wanted.database_members),
        *([Stage("node packages", [node_packages], hosts(*wanted.nodes), background=True)] if wanted.nodes else []),
        Stage(
            "keystone",
            [bind(deploy_service, service="keystone")],
            CONTROLLER,
            after=_check_services(("identity",), timeout),
        ),
        *([https_stage] if wanted.https else []),
        Stage("register services", [*([check_client] if wanted.moved_endpoints else []), register_services], CLOUD),
        *([Stage("ovn", [ovn_databases], CONTROLLER)] if wanted.ovn else []),
        *_controller_services(wanted.services, timeout),
        *_object_storage(wanted.layout, timeout),
        *_volumes(wanted.volume_nodes, timeout),
        *_network_and_compute(wanted, timeout),
        *(
            Stage(name, [bind(deploy_service, service=name)], CONTROLLER)
            for name, type_ in wanted.services
            if not type_  # It needs the APIs of the others.
        ),
        # Users always have endpoints that answer: HTTPS starts before this, and ends after it.
        *([public_endpoints(wanted.moved_endpoints)] if wanted.moved_endpoints else []),
        *([https_stage] if wanted.moved_endpoints and not wanted.https else []),
        *([Stage("horizon", [deploy_horizon], CONTROLLER, after=page)] if horizon else []),
        check_endpoints(),
        Stage("access", [bind(access_info, horizon=horizon)], CONTROLLER),
    )


def _controller_services(services: tuple[tuple[str, str], ...], timeout: float) -> list[Stage]:
    """Install the controller's other APIs, and RabbitMQ for their messages."""
    others = [bind(deploy_service, service=name) for name, type_ in services if type_ and name != "keystone"]
    check = _check_services(tuple(type_ for _, type_ in services if type_), timeout)
    if not others:
        return []
    return [Stage("rabbitmq", [rabbitmq], CONTROLLER), Stage("services", others, CONTROLLER, after=check)]


def _object_storage(wanted: SwiftLayout, timeout: float) -> list[Stage | Plan[RingState]]:
    """Install Swift on the storage nodes that have devices. All nodes have the same rings."""
    if not wanted.devices:
        return []
    nodes = hosts(*wanted.nodes)
    return [
        Stage("prepare storage", [prepare_storage], nodes),
        Plan("rings", ring_status, partial(plan_rings, wanted=wanted), nodes),
        Stage(
            "object storage",
            [storage_node],
            nodes,
            after=Check(service_status, partial(proxy_problems, port=8080), nodes, timeout=timeout),
        ),
    ]


def _volumes(nodes: tuple[str, ...], timeout: float) -> list[Stage]:
    """Install Cinder on the storage nodes that have a volume group."""
    if not nodes:
        return []
    check = Check(cinder_status, partial(volume_service_problems, nodes=nodes), CLOUD, timeout=timeout)
    return [Stage("volumes", [volume_node], hosts(*nodes)), Stage("volume services", [], CLOUD, after=check)]


def _network_and_compute(wanted: Deployment, timeout: float) -> list[Stage]:
    if not wanted.agents:
        return []
    agents = Check(agent_status, partial(agent_problems, expected=wanted.agents), CLOUD, timeout=timeout)
    initiators = Check(initiator_name, duplicate_initiator_problems, COMPUTE) if wanted.uses_iscsi else None
    return [
        Stage("network", [network_node], NETWORK | COMPUTE),
        Stage("compute", [compute_node], COMPUTE, after=initiators),
        Stage("agents", [agent_status], CLOUD, after=agents),
        Stage("cell", [discover_hosts], CONTROLLER),
    ]


def _check_services(types: tuple[str, ...], timeout: float) -> Check[HostServices]:
    return Check(service_status, partial(services_not_answering, kinds=types), CONTROLLER, timeout=timeout)


def _databases(members: tuple[str, ...]) -> Chain | Stage:
    if not members:
        return Stage("databases", [local_database, databases], CONTROLLER)
    return Chain("databases", Plan("members", member_status, _on_synced_member, CLOUD_DB))


def _on_synced_member(members: Survey[Member]) -> Chain:
    """Create the databases on one member. The others get them by replication."""
    synced = [host for host, member in members.items() if member.synced]
    if not synced:
        raise RefusedError(
            "No member of the Galera cluster is Synced. Run galera.status, then galera.deploy or galera.recover.",
            run="galera.status",
        )
    return Chain("on one member", Stage("create databases", [databases], hosts(synced[0])))


def login_page_problems(statuses: Survey[int]) -> list[str]:
    """Return the controllers whose login page does not answer with HTTP 200."""
    problems = [f"{host}: {_LOGIN_PAGE} answers HTTP {status}" for host, status in statuses.items() if status != _OK]
    return statuses.missing_problems() + problems
