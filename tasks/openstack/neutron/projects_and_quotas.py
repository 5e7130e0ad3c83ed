"""Projects of the cloud: network, router, quotas, users and the rules of the default security group."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, Result, UsageError, parses_arguments
from nornir_stack.tasks.openstack.api.lookups import find_project, find_provider_network, only_one
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings, Project
from nornir_stack.tasks.openstack.keystone.member_passwords import check_passwords, create_user, record_password
from nornir_stack.tasks.openstack.neutron.security_rules import (
    DECLARED,
    IngressRule,
    declared_traffic,
    missing_rules,
    parse_ingress_rules,
)
from nornir_stack.tasks.openstack.services.old_releases import MEMBER_ROLE
from nornir_stack.text import did_you_mean

MEMBER_ROLES = ("member", MEMBER_ROLE)
# The other quotas are Neutron's.
_COMPUTE_QUOTAS = frozenset({"instances", "cores", "ram"})


@dataclass(frozen=True)
class ProjectState:
    """A project in the cloud. IDs are empty if the object does not exist.

    Attributes:
        project: The project's ID.
        role: The ID of the role that members get.
        network: The network's ID.
        subnet: The subnet's ID.
        cidr: The subnet's addresses.
        dns: The subnet's name servers.
        router: The router's ID.
        external_network: The network of the router's external gateway.
        attached: The router has an interface on the subnet.
        users: Name to ID of all users of the domain `Default`.
        members: Names of the project's members.
        ingress_rules: What the default security group allows from IPv4 addresses.
        own_rules: Those of these rules that an earlier run has created, by their IDs.
        quotas: The quotas that the inventory declares.
    """

    project: str = ""
    role: str = ""
    network: str = ""
    subnet: str = ""
    cidr: str = ""
    dns: tuple[str, ...] = ()
    router: str = ""
    external_network: str = ""
    attached: bool = False
    users: Mapping[str, str] = field(default_factory=dict)
    members: frozenset[str] = frozenset()
    ingress_rules: frozenset[IngressRule] = frozenset()
    own_rules: Mapping[str, IngressRule] = field(default_factory=dict)
    quotas: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class ProjectResult:
    """The IDs of a project and its network, its members, and what its default security group allows."""

    project: str
    network: str
    subnet: str
    router: str
    external_network: str
    members: tuple[str, ...]
    ingress_rules: tuple[str, ...]


@parses_arguments
def project(task: Task, *, project: str) -> Result[ProjectResult]:
    """Create a project of the inventory, or add what it lacks. A port that it has opened is closed when it leaves the inventory.

    Existing objects keep their IDs, and existing users keep their passwords. So the task refuses a password that was edited in the
    inventory, until it is also set in Keystone.

    Args:
        task: Nornir's task.
        project: The project's name in the inventory.

    Raises:
        UsageError: The inventory does not declare the project, or declares two passwords for one of its users.
        RefusedError: The project has a different subnet, its provider network does not exist, or a rule of its security group is for
            some addresses only.
    """
    node = Node(task)
    declared = cloud_settings(task.nornir.inventory, NeutronSettings).projects
    if project not in declared:
        raise UsageError(f"Unknown project {project!r}{did_you_mean(project, declared)}")
    desired, cloud = declared[project], OpenStackClient(node)
    _require_one_password(project, declared)
    read_state = partial(read_project_state, name=project, desired=desired)
    current = cloud.read(f"the project {project}", read_state)
    require_possible(cloud, project, desired, current)
    for name in check_passwords(node, desired.users, current.users):
        record_password(cloud, name, current.users[name], desired.users[name])
    if not current.project:
        cloud.change(f"create the project {project}", lambda c: c.identity.create_project(name=project, domain_id="default"))
    _change_users(cloud, project, desired, current)
    _change_quotas(cloud, project, desired, current)
    _change_network(cloud, project, desired, current)
    _change_security_group(cloud, project, desired, current)
    return node.result(lambda: _project_result(cloud.read(f"the project {project}", read_state)))


def _require_one_password(project: str, declared: Mapping[str, Project]) -> None:
    for name, password in declared[project].users.items():
        for other, settings in declared.items():
            if name in settings.users and settings.users[name].reveal() != password.reveal():
                raise UsageError(
                    f"neutron.projects: {name} has different passwords in {project} and {other}. Declare the same."
                )


def require_possible(cloud: OpenStackClient, project: str, desired: Project, current: ProjectState) -> None:
    """Raise RefusedError if the project cannot become as declared without a decision of the operator."""
    if not current.role:
        raise RefusedError(f"Keystone does not have a role for members. Create the role {MEMBER_ROLES[0]!r}.")
    if current.subnet and current.cidr != str(desired.cidr):
        raise RefusedError(
            f"The subnet of the project {project} is {current.cidr}, not {desired.cidr}."
            " Correct the inventory, or delete the subnet."
        )
    for protocol, port in missing_rules(desired, current.ingress_rules):
        if narrow := sorted(str(rule) for rule in current.ingress_rules if rule.covers(protocol, port)):
            raise RefusedError(
                f"The default security group of {project} allows {', '.join(narrow)}. The inventory allows this traffic from all"
                " addresses. Set allow_ssh_and_icmp: false or correct allow_tcp, or delete the rule."
            )
    external = desired.provider_network
    if not external or current.external_network == external:
        return
    if cloud.read(f"the network {external}", lambda c: find_provider_network(c, external)) is None:
        raise RefusedError(f"The cloud does not have the network {external}.", run="neutron.deploy_networks")


def _project_result(state: ProjectState) -> ProjectResult:
    return ProjectResult(
        project=state.project,
        network=state.network,
        subnet=state.subnet,
        router=state.router,
        external_network=state.external_network,
        members=tuple(sorted(state.members)),
        ingress_rules=tuple(sorted(map(str, state.ingress_rules))),
    )


def _change_users(cloud: OpenStackClient, project: str, desired: Project, current: ProjectState) -> None:
    for name, password in desired.users.items():
        if name not in current.users:
            create_user(cloud, name, password)
        if name not in current.members:
            add = partial(_add_member, project=project, user=name, role=current.role)
            cloud.change(f"add the user {name} to the project {project}", add, idempotent=True)


def _add_member(cloud: Any, *, project: str, user: str, role: str) -> None:
    user_id = cloud.identity.find_user(user, domain_id="default")
    cloud.identity.assign_project_role_to_user(find_project(cloud, project), user_id, role)


def _change_quotas(cloud: OpenStackClient, project: str, desired: Project, current: ProjectState) -> None:
    new: dict[str, int] = {key: value for key, value in desired.quotas.items() if current.quotas.get(key) != value}
    if new:
        diff = "".join(f"-{key} {current.quotas.get(key, 'default')}\n+{key} {value}\n" for key, value in new.items())
        cloud.change(f"set the quotas of {project}", lambda c: _set_quotas(c, project, new), diff=diff, idempotent=True)


def _set_quotas(cloud: Any, project: str, quotas: Mapping[str, int]) -> None:
    project_id = find_project(cloud, project).id
    compute = {key: value for key, value in quotas.items() if key in _COMPUTE_QUOTAS}
    network = {key: value for key, value in quotas.items() if key not in _COMPUTE_QUOTAS}
    if compute:
        cloud.set_compute_quotas(project_id, **compute)
    if network:
        cloud.set_network_quotas(project_id, **network)


def _change_network(cloud: OpenStackClient, project: str, desired: Project, current: ProjectState) -> None:
    if not current.network:
        cloud.change(
            f"create the network {project}",
            lambda c: c.network.create_network(name=project, project_id=find_project(c, project).id),
        )
    if not current.subnet:
        cloud.change(f"create the subnet {desired.cidr} of {project}", lambda c: _create_subnet(c, project, desired))
    elif (dns := [str(address) for address in desired.dns]) and dns != list(current.dns):  # without `dns`, those of others stay
        cloud.change(
            f"set the name servers of the subnet of {project}",
            lambda c: c.network.update_subnet(current.subnet, dns_nameservers=dns),
            diff=f"-{', '.join(current.dns) or '(none)'}\n+{', '.join(dns)}\n",
            idempotent=True,
        )
    if not current.router:
        cloud.change(
            f"create the router {project}",
            lambda c: c.network.create_router(name=project, project_id=find_project(c, project).id),
        )
    external = desired.provider_network
    if external and current.external_network != external:
        cloud.change(
            f"set the external gateway of the router {project} to {external}",
            lambda c: _set_gateway(c, project, external),
            diff=f"-{current.external_network or '(none)'}\n+{external}\n",
            idempotent=True,
        )
    if not current.attached:
        cloud.change(f"attach the router {project} to its subnet", lambda c: _attach_router(c, project))


def _create_subnet(cloud: Any, project: str, desired: Project) -> None:
    project_id = find_project(cloud, project).id
    cloud.network.create_subnet(
        network_id=_find_owned(cloud, "networks", project_id, project).id,
        name=project,
        ip_version=4,
        cidr=str(desired.cidr),
        # Instances that are hosts declare addresses of the lower half. No other port may get one of them first.
        allocation_pools=[{"start": str(desired.cidr[desired.cidr.num_addresses // 2]), "end": str(desired.cidr[-2])}],
        dns_nameservers=[str(address) for address in desired.dns],
        project_id=project_id,
    )


def _set_gateway(cloud: Any, project: str, external: str) -> None:
    router = _find_owned(cloud, "routers", find_project(cloud, project).id, project)
    cloud.network.update_router(router, external_gateway_info={"network_id": find_provider_network(cloud, external).id})


def _attach_router(cloud: Any, project: str) -> None:
    project_id = find_project(cloud, project).id
    subnet = _find_owned(cloud, "subnets", project_id, project)
    cloud.network.add_interface_to_router(_find_owned(cloud, "routers", project_id, project), subnet_id=subnet.id)


def _change_security_group(cloud: OpenStackClient, project: str, desired: Project, current: ProjectState) -> None:
    for protocol, port in missing_rules(desired, current.ingress_rules):
        traffic = protocol if port is None else f"{protocol} port {port}"
        create = partial(_create_ingress_rule, project=project, protocol=protocol, port=port)
        cloud.change(f"allow {traffic} in the default security group of {project}", create)
    for rule_id, rule in current.own_rules.items():
        if (rule.protocol, rule.first) not in declared_traffic(desired):
            delete = partial(_delete_rule, rule_id=rule_id)
            cloud.change(f"no longer allow {rule} in the default security group of {project}", delete, idempotent=True)


def _delete_rule(cloud: Any, *, rule_id: str) -> None:
    cloud.network.delete_security_group_rule(rule_id)


def _create_ingress_rule(cloud: Any, *, project: str, protocol: str, port: int | None) -> None:
    project_id = find_project(cloud, project).id
    cloud.network.create_security_group_rule(
        security_group_id=_find_owned(cloud, "security_groups", project_id, "default").id,
        direction="ingress",
        ether_type="IPv4",
        protocol=protocol,
        description=DECLARED,
        project_id=project_id,
        **({} if port is None else {"port_range_min": port, "port_range_max": port}),
    )


def _find_owned(cloud: Any, kind: str, project_id: str, name: str) -> Any:
    """Return the object of this name that the project owns, or None. Other projects may use the same name."""
    return only_one(getattr(cloud.network, kind)(project_id=project_id, name=name), f"{kind} {name} in one project")


def read_project_state(cloud: Any, name: str, desired: Project) -> ProjectState:
    """Read a project and its objects from the cloud."""
    identity, network = cloud.identity, cloud.network
    role = next((found.id for one in MEMBER_ROLES if (found := identity.find_role(one))), "")
    # An LDAP domain may have a user of the same name.
    users = {user.name: user.id for user in identity.users() if user.domain_id == "default"}
    project = find_project(cloud, name)
    if project is None:
        return ProjectState(role=role, users=users)
    assignments = identity.role_assignments(scope_project_id=project.id, role_id=role)
    member_ids = {assignment.user["id"] for assignment in assignments if assignment.user}
    own_network, subnet, router = (_find_owned(cloud, kind, project.id, name) for kind in ("networks", "subnets", "routers"))
    group = _find_owned(cloud, "security_groups", project.id, "default")
    ports = list(network.ports(device_id=router.id)) if router else []
    external_id = (router.external_gateway_info or {}).get("network_id") if router else None
    rules = list(network.security_group_rules(security_group_id=group.id, direction="ingress")) if group else []
    return ProjectState(
        project=project.id,
        role=role,
        network=own_network.id if own_network else "",
        subnet=subnet.id if subnet else "",
        cidr=subnet.cidr if subnet else "",
        dns=tuple(subnet.dns_nameservers) if subnet else (),
        router=router.id if router else "",
        external_network=network.get_network(external_id).name if external_id else "",
        attached=bool(subnet) and any(ip["subnet_id"] == subnet.id for port in ports for ip in port.fixed_ips),
        users=users,
        members=frozenset(user for user, user_id in users.items() if user_id in member_ids),
        ingress_rules=parse_ingress_rules(rules),
        own_rules={rule.id: IngressRule(rule.protocol, rule.port_range_min) for rule in rules if rule.description == DECLARED},
        quotas=_read_quotas(cloud, project.id, frozenset(desired.quotas)),
    )


def _read_quotas(cloud: Any, project_id: str, names: frozenset[str]) -> dict[str, int]:
    quotas: dict[str, int] = {}
    if compute := names & _COMPUTE_QUOTAS:
        limits = cloud.get_compute_quotas(project_id)
        quotas |= {name: int(limits[name]) for name in compute}
    if network := names - _COMPUTE_QUOTAS:
        limits = cloud.get_network_quotas(project_id)
        quotas |= {name: int(limits[name]) for name in network}
    return quotas
